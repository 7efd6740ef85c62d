package founding

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/node/attest"
	"concordat/node/client"
)

const (
	// maxUnsignedBytes bounds the entries that wait in memory for their signature.
	maxUnsignedBytes = 64 << 20
	// entryCost is about the memory of a parsed entry, apart from its bytes.
	entryCost = 512
)

// source has the committed entries of a ledger, back to back. It is not trusted.
type source interface {
	Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error)
}

// reader audits a ledger from its first entry to the opening, and keeps the record of it. A
// recovered service has the same entries, so they prove the opening at any later time.
type reader struct {
	*record
	verifier, pastVerifier attest.Verifier
	// pinned is the id of the service's key, "" if no ledger has shown it yet.
	pinned string
	stream *audit.Stream
	signed ledger.Seqno // the newest verified signature
}

func newReader(c *Charter, a Actor, pinned string) *reader {
	return &reader{
		record: newRecord(c), verifier: a.Verifier, pastVerifier: a.PastVerifier, pinned: pinned,
		stream: audit.NewStream(nil),
	}
}

// read reads what is new at a source. An error that is not ErrMismatch leaves the reader usable.
func (r *reader) read(ctx context.Context, from source) error {
	var batch []ledger.Entry // begins with the newest verified signature, as the audit wants it
	size, next := 0, max(r.signed, 1)
	for !r.isOpen() {
		run, err := from.Entries(ctx, next, maxUnsignedBytes)
		if err != nil || len(run) == 0 {
			return err
		}
		for ; len(run) > 0 && !r.isOpen(); next++ {
			var e *ledger.Entry
			if e, run, err = cutEntry(run, next); err != nil {
				return err
			}
			if size += len(e.Raw) + entryCost; size > maxUnsignedBytes {
				return errors.New("it sends too many entries without a signature")
			}
			if batch = append(batch, *e); len(batch) == 1 || !receipt.IsSignature(e.Public.Writes) {
				continue
			}
			if err := r.verifyAndApply(batch); err != nil {
				return err
			}
			batch, size = []ledger.Entry{*e}, 0
		}
	}
	return nil
}

func cutEntry(run []byte, want ledger.Seqno) (e *ledger.Entry, rest []byte, err error) {
	raw, rest, err := ledger.Cut(run)
	if err == nil {
		e, err = ledger.ParseEntry(raw)
	}
	if err == nil && e.Seqno != want {
		err = fmt.Errorf("it sends %v when asked for entry %d", e.ID(), want)
	}
	return e, rest, err
}

// errOtherService is the remedy for a founder who began again.
var errOtherService = fmt.Errorf("%w: it has another key than the one that you joined. If the founder has begun again, stop your node, remove %s/ and %s, and join again",
	ErrMismatch, NodeDir, serviceCertFile)

// verifyAndApply takes the entries up to one signature.
func (r *reader) verifyAndApply(batch []ledger.Entry) error {
	point, err := r.stream.Next(batch)
	if err != nil {
		return mismatch("its ledger is not valid: %v", err)
	}
	first, rest := &batch[0], batch[1:]
	if r.signed == 0 {
		if err := r.applyFirst(first); err != nil {
			return err
		}
	}
	if err := point.Belongs([]byte(r.serviceCert), false); err != nil {
		return mismatch("its ledger is signed by another service: %v", err)
	}
	for i := 0; i < len(rest) && !r.isOpen(); i++ {
		if err := r.apply(rest[i].Public.Writes); err != nil {
			return err
		}
		if err := r.verifyJoiners(rest[i].Public.Writes); err != nil {
			return err
		}
	}
	r.signed = rest[len(rest)-1].Seqno
	return nil
}

// applyFirst reads the first entry, and pins its service.
func (r *reader) applyFirst(genesis *ledger.Entry) error {
	if err := r.apply(genesis.Public.Writes); err != nil {
		return err
	}
	switch id := keyID([]byte(r.serviceCert)); {
	case r.pinned == id:
		return nil // its evidence was verified then, and may have expired since
	case r.pinned != "":
		return errOtherService
	default:
		err := r.verifyOrigin(genesis.Public.Writes)
		if err == nil {
			r.pinned = id
		}
		return err
	}
}

// verifyOrigin demands that the charter's code made the service: the node of the first entry shows
// evidence of it, and signed that it made the service's key. The evidence of a connection is not
// enough, because an honest node also joins a forged service if its operator names one.
func (r *reader) verifyOrigin(genesis ledger.WriteSet) error {
	ids := slices.Collect(maps.Keys(r.nodes))
	if _, ok := r.nodeOf(r.charter.founder().Identity); !ok || len(ids) != 1 {
		return mismatch("the founder's node did not begin it")
	}
	n := r.nodes[ids[0]]
	key, err := keys.ParsePublicPEM([]byte(n.PublicKey))
	if err != nil {
		return mismatch("the key of its first node: %v", err)
	}
	spki, err := keys.MarshalSPKI(key)
	if err != nil {
		return mismatch("the key of its first node: %v", err)
	}
	q := n.QuoteInfo
	if err := r.charter.Code.verifyEvidence(r.verifier, &client.Evidence{
		Key: spki, NodeID: ids[0], Format: string(q.Format), Quote: q.Quote,
		Endorsements: q.Endorsements, UVMEndorsements: q.UVMEndorsements,
	}); err != nil {
		return err
	}
	seating, err := decodeCell(genesis, tables.Seating)
	digest := tables.FounderDigest(keyID([]byte(r.serviceCert)))
	if err != nil || !keys.VerifyDigestDER(key, digest, seating.FounderSignature) {
		return mismatch("its first node did not sign that it made the service's key")
	}
	return nil
}

// keyID returns "" for a text that is no certificate.
func keyID(certPEM []byte) string {
	cert, err := keys.ParseCertPEM(certPEM)
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}
