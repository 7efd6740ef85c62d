package public

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/receipt"
)

// sector is the unit in which a disk writes. A power cut can lose bytes that were not synced in two
// ways: whole sectors read as zeros, or the file ends early.
const sector = 512

// window is how many bytes are searched at once. overlap is how many of them the next search
// repeats. It is longer than the row of a signature, so that none is missed between two windows.
const (
	window  = 1 << 20
	overlap = 64 << 10
)

// fileTail is the part of the newest file after its last signature.
type fileTail struct {
	file   chunk.File
	size   int64
	signed int64 // where the last signature ends; without one, where the first entry begins
	bad    int64 // the first byte that is not part of a good entry
}

// isTornTail decides whether a bad offset is only the end of the ledger, because power was lost
// during a write, or damage to committed entries. It is damage if a signature by the service or its
// node follows. The exception is a hole before that signature, which shows that the disk never got
// all bytes. Then nothing is lost: clients are told that a transaction is committed only after its
// signature, and everything before that, is on the disk.
func (r *ledgerReplay) isTornTail(bad *chunk.Error) bool {
	list := r.dir.Chunks()
	tail := list[len(list)-1]
	if bad.File != tail.Path || tail.Committed || bad.Offset < 0 {
		return false
	}
	file, err := r.fileSystem().Open(tail.Path)
	if err != nil {
		return false
	}
	defer file.Close()
	x := fileTail{file: file, size: tail.Size, signed: fileHeader, bad: bad.Offset}
	if r.signedFile == tail.Path {
		x.signed = r.signedEnd
	}
	proof, err := r.findLaterSignature(&x)
	if err != nil {
		return false
	}
	if proof < 0 {
		return true
	}
	hole, err := x.hasHole(proof)
	return err == nil && hole
}

// fileHeader is the number of bytes before the entries of a file.
const fileHeader = 8

func (r *ledgerReplay) fileSystem() chunk.Source {
	if r.FS == nil {
		return chunk.OS
	}
	return r.FS
}

// readAt reads len(b) bytes from an offset on, fewer at the end of the file.
func (t *fileTail) readAt(b []byte, offset int64) ([]byte, error) {
	n, err := t.file.ReadAt(b[:min(int64(len(b)), max(0, t.size-offset))], offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

// hasHole reports whether the disk never got some bytes between the last signature and an offset. A
// hole is a whole sector of zeros, or zeros from the bad offset to the end of its sector.
func (t *fileTail) hasHole(to int64) (bool, error) {
	b := make([]byte, sector)
	for at := t.signed; at < to; {
		end := min(at-at%sector+sector, t.size)
		piece, err := t.readAt(b[:end-at], at)
		if err != nil {
			return false, err
		}
		zero := len(bytes.Trim(piece, "\x00")) == 0
		switch whole := at%sector == 0; {
		case zero && (whole || at == t.bad):
			return true, nil
		case at < t.bad && t.bad < end:
			at = t.bad // the sector is checked again, only from the bad offset on
		default:
			at = end
		}
	}
	return false, nil
}

// findLaterSignature finds the first proof that entries at or after the bad offset were signed. It
// returns where the proof ends, -1 if there is none.
func (r *ledgerReplay) findLaterSignature(x *fileTail) (int64, error) {
	b, err := x.readAt(make([]byte, overlap), x.bad)
	if err != nil {
		return 0, err
	}
	switch signs, cut := startsWithSignature(b, x.size-x.bad); {
	case cut:
		return -1, nil // it was never whole on the disk, so no client was told of its entries
	case signs:
		return x.size, nil
	}
	service, err := r.serviceCertificate()
	if err != nil {
		return -1, nil // the ledger ends before it names a service, so it has no signatures
	}
	b = make([]byte, window+overlap)
	for at := x.bad; at < x.size; at += window {
		piece, err := x.readAt(b, at)
		if err != nil {
			return 0, err
		}
		after := r.check.Mark().Last.Seqno
		end := findNodeSignature(piece, service, after)
		if end >= 0 {
			piece = piece[:end]
		}
		if proof, err := x.findServiceSignature(piece, at, service, after); err != nil ||
			proof >= 0 {
			return proof, err
		}
		if end >= 0 {
			return at + int64(end), nil
		}
	}
	return -1, nil
}

// serviceCertificate returns the certificate of the service, which verifies those of its nodes.
func (r *ledgerReplay) serviceCertificate() (*x509.Certificate, error) {
	if r.Service != nil {
		return r.Service, nil
	}
	return keys.ParseCertPEM([]byte(r.ServiceCert()))
}

// findNodeSignature finds a row with a node's signature over entries after a seqno. It returns
// where the row ends, -1 if there is none. It verifies the signature, because a user can write
// bytes that look like such a row.
func findNodeSignature(b []byte, service *x509.Certificate, after ledger.Seqno) int {
	name := lengthPrefixed(receipt.SignaturesTable)
	for from := 0; ; {
		i := bytes.Index(b[from:], name)
		if i < 0 {
			return -1
		}
		from += i + len(name)
		start := bytes.IndexByte(b[from:], '{')
		if start < 0 {
			return -1
		}
		end := bytes.IndexByte(b[from+start:], '}')
		if end >= 0 && isValidNodeSignature(b[from+start:from+start+end+1], service, after) {
			return from + start + end + 1
		}
	}
}

// findServiceSignature does the same for a signature transaction that only the service signed. Its
// root is in its tree, so the whole entry is read. b is the part of the file from an offset on, and
// the result is an offset in the file.
func (t *fileTail) findServiceSignature(b []byte, offset int64, service *x509.Certificate,
	after ledger.Seqno) (int64, error) {
	name := lengthPrefixed(receipt.COSESignaturesTable)
	for from := 0; ; from += len(name) {
		i := bytes.Index(b[from:], name)
		if i < 0 {
			return -1, nil
		}
		from += i
		start := from - firstTableOffsets[len(firstTableOffsets)-1]
		if start < 0 {
			continue // the window before had it
		}
		h, err := ledger.ParseHeader(b[start:])
		if err != nil || h.Total() > uint64(min(maxSignature, t.size-offset-int64(start))) {
			continue
		}
		raw, err := t.readAt(make([]byte, h.Total()), offset+int64(start))
		if err != nil {
			return 0, err
		}
		if isServiceOnlySignature(raw, service, after) {
			return offset + int64(start+len(raw)), nil
		}
	}
}

// maxSignature bounds a signature transaction that is searched for: one over two million entries.
const maxSignature = 64 << 20

func isServiceOnlySignature(raw []byte, service *x509.Certificate, after ledger.Seqno) bool {
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return false
	}
	c, err := receipt.ParseCovering(e.Public.Writes)
	if err != nil || !c.ServiceOnly || c.Node.TxID.Seqno <= after {
		return false
	}
	signature, err := cose.ParseRoot(c.COSE)
	key, notEC := keys.CertKey(service)
	return err == nil && notEC == nil && signature.Verify(key, c.Node.Root) == nil
}

func lengthPrefixed(name string) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, uint64(len(name))), name...)
}

func isValidNodeSignature(row []byte, service *x509.Certificate, after ledger.Seqno) bool {
	sig, err := receipt.ParseNodeSignature(row)
	if err != nil || sig.TxID.Seqno <= after || len(sig.Cert) > keys.MaxPEM {
		return false
	}
	cert, err := keys.ParseCertPEM([]byte(sig.Cert))
	if err != nil || cert.CheckSignatureFrom(service) != nil {
		return false
	}
	key, err := keys.CertKey(cert)
	return err == nil && keys.VerifyDigestDER(key, sig.Root[:], sig.Signature)
}

// firstTableOffsets has the offsets of the first table's name in entries of the types 0 and 1, 2
// and 3, and 4.
var firstTableOffsets = []int{entryFrame + 17, entryFrame + 49, entryFrame + 81}

const entryFrame = ledger.HeaderSize + ledger.TagSize + ledger.IVSize + 8

// startsWithSignature reports whether b begins with a signature transaction, even if one byte of
// the table's name has changed. It also reports whether the entry is only cut off by the end of the
// file: then the sizes in it still fit each other.
func startsWithSignature(b []byte, left int64) (signs, cut bool) {
	for _, at := range firstTableOffsets {
		for _, name := range []string{receipt.COSESignaturesTable, receipt.SignaturesTable} {
			want := lengthPrefixed(name)
			signs = signs || len(b) >= at+len(want) && countDifferingBytes(b[at:at+len(want)],
				want) <= 1
		}
	}
	if !signs {
		return false, false
	}
	h, err := ledger.ParseHeader(b)
	public := binary.LittleEndian.Uint64(b[entryFrame-8:])
	return true, err == nil && h.Total() > uint64(left) && h.Total() == entryFrame+public
}

func countDifferingBytes(a, b []byte) (n int) {
	for i := range a {
		if a[i] != b[i] {
			n++
		}
	}
	return n
}

// verifySignatureEntry checks the parts of a signature transaction that its own root does not
// cover: the signatures and the tree. This is only for a file that is still open. Complete files
// were on the disk before they got their names, and the last signature of the ledger is checked at
// the end.
func (r *ledgerReplay) verifySignatureEntry(e *ledger.Entry) error {
	writes := e.Public.Writes
	if !prefix.IsSignature(e) {
		for _, m := range writes {
			if m.Name == prefix.CoseSignaturesTable || m.Name == prefix.TreeTable {
				return fmt.Errorf("%v writes %s and is no signature", e.ID(), m.Name)
			}
		}
		return nil
	}
	// With a flipped bit in its name, a table would escape the checks below.
	for _, m := range writes {
		if m.Name != prefix.SignaturesTable && m.Name != prefix.CoseSignaturesTable &&
			m.Name != prefix.TreeTable {
			return fmt.Errorf("%v is a signature and writes %.64q", e.ID(), m.Name)
		}
	}
	_, root, err := receipt.SignedRoot(writes)
	if err != nil {
		return err
	}
	if row, ok := writes.Single(prefix.TreeTable); ok {
		tree, err := merkle.ParseTable(row)
		if err == nil && tree.Root() != root {
			err = fmt.Errorf("the tree at %v is not the one that is signed there", e.ID())
		}
		if err != nil {
			return err
		}
	}
	cert, err := keys.ParseCertPEM([]byte(r.ServiceCert()))
	if err != nil || r.Service == nil || keys.CertKeyID(cert) != keys.CertKeyID(r.Service) {
		return nil // verifyEnd returns a better error
	}
	return r.Verifier.VerifyPast(e.ID(), root, writes)
}
