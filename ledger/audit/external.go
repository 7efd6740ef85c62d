package audit

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"concordat/ledger"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// externalEvidence holds the auditor's receipts and snapshots, and what the ledger has about them.
// It is filled before the ledger is read, so that the audit keeps nothing else of a long ledger.
type externalEvidence struct {
	receipts  []externalReceipt
	snapshots []externalSnapshot
	roots     map[ledger.Digest]bool             // true once a signature over it was seen
	evidence  map[ledger.Digest]evidenceLocation // of snapshots, by their digest
	leaves    map[ledger.Seqno]signedLeaf        // of signature transactions
}

// externalReceipt is a receipt and the root it leads to, or the reason why it leads to none.
type externalReceipt struct {
	path, reason string
	content      []byte
	root         ledger.Digest
}

// maxReceiptFile bounds a file with a receipt, in bytes. It may be a whole response, for
// Options.UnpackReceipt. Below this bound, a receipt that is too long is a finding, not an error.
const maxReceiptFile = 64 << 20

func loadExternalEvidence(o Options) (*externalEvidence, error) {
	w := &externalEvidence{
		roots: map[ledger.Digest]bool{}, evidence: map[ledger.Digest]evidenceLocation{},
		leaves: map[ledger.Seqno]signedLeaf{},
	}
	if o.Floor != nil {
		w.roots[o.Floor.Root] = false
	}
	for _, path := range o.Receipts {
		b, err := textfile.ReadBounded(path, maxReceiptFile)
		if err != nil {
			return nil, fmt.Errorf("reading a receipt: %w", err)
		}
		if o.UnpackReceipt != nil {
			b, err = o.UnpackReceipt(b)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		r := externalReceipt{path: path, content: b}
		if r.root, err = receiptRoot(b); err != nil {
			r.reason = err.Error()
		} else {
			w.roots[r.root] = false
		}
		w.receipts = append(w.receipts, r)
	}
	for _, path := range o.Snapshots {
		if err := w.loadSnapshot(path); err != nil {
			return nil, err
		}
	}
	return w, nil
}

// markRootSigned notes that a signature covers a root.
func (w *externalEvidence) markRootSigned(root ledger.Digest) {
	if _, ok := w.roots[root]; ok {
		w.roots[root] = true
	}
}

// checkExternalEvidence compares the ledger with what the auditor knows from elsewhere. A ledger
// that was cut short, or that is one of two histories, agrees with itself. Only a receipt or a
// transaction id from outside shows the difference.
func (c *checker) checkExternalEvidence(o Options) {
	if id := o.AtLeast; !id.IsZero() {
		if reason := c.checkCommittedTx(id); reason != "" {
			c.report.addFinding(Finding{
				Severity: Invalid, Kind: Outside, File: c.pos.file.name, Text: reason,
			})
		}
	}
	for _, r := range c.external.receipts {
		if severity, reason := c.checkExternalReceipt(r); reason != "" {
			c.report.addFinding(Finding{
				Severity: severity, Kind: Outside, File: filepath.Base(r.path), Text: reason,
			})
			continue
		}
		c.report.Receipts++
	}
	c.checkFloor(o.Floor)
	c.recordCommit()
}

// checkFloor looks for the root of an earlier audit. Unlike a transaction id, a root also tells two
// histories with the same views apart.
func (c *checker) checkFloor(floor *Floor) {
	if floor == nil || c.external.roots[floor.Root] {
		return
	}
	severity, reason := Invalid, "this ledger has another history"
	switch {
	case floor.LastSigned.Seqno < c.report.First.Seqno:
		severity, reason = Unproven, "these files begin after it"
	case floor.LastSigned.Seqno > c.report.LastSigned.Seqno:
		reason = fmt.Sprintf("this ledger is signed up to %v only", c.report.LastSigned)
	}
	c.report.addFinding(Finding{
		Severity: severity, Kind: Outside, File: c.pos.file.name,
		Text: fmt.Sprintf("the earlier audit ended at %v with root %s, but %s", floor.LastSigned,
			floor.Root.Hex(), reason),
	})
}

// recordCommit finds the newest transaction that a receipt proves to be committed. The proof is its
// commit evidence, which nodes reveal only after the commit. The receipt's root proves no more,
// because anybody with the files can build a path to any later root.
func (c *checker) recordCommit() {
	if c.trusted == nil || !c.report.OK() {
		return
	}
	for _, r := range c.external.receipts {
		v, err := c.verifyReceiptIssuer(r.content)
		if err == nil && v.Proves == receipt.ProvesTransaction &&
			v.TxID.Seqno > c.report.Committed.Seqno && c.checkCommittedTx(v.TxID) == "" {
			c.report.Committed = v.TxID
		}
	}
}

// checkCommittedTx returns why a committed transaction is not in the ledger, or "".
func (c *checker) checkCommittedTx(id ledger.TxID) string {
	if id.Seqno > c.report.LastSigned.Seqno {
		return fmt.Sprintf("transaction %v is known to be committed, yet the ledger is signed up to %v only", id, c.report.LastSigned)
	}
	if view := c.viewAt(id.Seqno); view != id.View && view != 0 {
		return fmt.Sprintf("transaction %v is known to be committed, yet the ledger has %d.%d in its place", id, view, id.Seqno)
	}
	return ""
}

// viewAt returns the view of an entry, 0 for one before the audited files.
func (c *checker) viewAt(seqno ledger.Seqno) ledger.View {
	views := c.report.Views
	i := sort.Search(len(views), func(i int) bool { return views[i].First > seqno })
	if i == 0 {
		return 0
	}
	return views[i-1].View
}

// checkExternalReceipt returns why a receipt is not of this ledger, or "". A receipt that leads
// elsewhere shows another history only if a service of this ledger issued it, because anybody can
// make up receipts.
func (c *checker) checkExternalReceipt(r externalReceipt) (Severity, string) {
	if r.reason != "" {
		return Invalid, r.reason
	}
	if c.external.roots[r.root] {
		return Odd, ""
	}
	if _, err := c.verifyReceiptIssuer(r.content); err != nil {
		return Unproven,
			fmt.Sprintf("no service of this ledger gave this receipt, so it proves nothing about the ledger: %v", err)
	}
	return Invalid,
		fmt.Sprintf("it leads to root %s, which no signature in the ledger covers: it is of another history, or of a part that is missing", r.root.Hex())
}

// verifyReceiptIssuer returns an error unless a receipt verifies for the service that the auditor
// trusts, or for one before it. Without a trusted service the ledger itself may be made up.
func (c *checker) verifyReceiptIssuer(content []byte) (*receipt.Verdict, error) {
	if c.trusted == nil {
		return nil, nil
	}
	v, err := verifyReceipt(c.trusted, content)
	for i := 0; err != nil && i < len(c.signedServices); i++ {
		if v, err := verifyReceipt(c.signedServices[i], content); err == nil {
			return v, nil
		}
	}
	return v, err
}

// verifyReceipt refuses a transparent statement: the receipt inside it does not cover the proof
// that receiptRoot reads.
func verifyReceipt(service *x509.Certificate, content []byte) (*receipt.Verdict, error) {
	v, err := receipt.Verify(content, keys.CertPEM(service.Raw), receipt.Options{})
	if err == nil && v.Statement {
		return nil, errors.New("it is a transparent statement, with a proof that nothing signs")
	}
	return v, err
}

func receiptRoot(b []byte) (ledger.Digest, error) {
	r, err := receipt.ParseEither(b)
	if err != nil {
		return ledger.Digest{}, err
	}
	return r.Root(), nil
}

// evidenceLocation is the evidence transaction of a snapshot, and the snapshot's seqno in it.
type evidenceLocation struct {
	id      ledger.TxID
	version ledger.Seqno
}

// signedLeaf is the leaf of a signature transaction. A snapshot repeats it.
type signedLeaf struct {
	leaf  ledger.Digest
	views int // views begun so far
}

// checkSnapshotEvidence checks the evidence transaction of a snapshot. It also records the
// signature transactions, at which snapshots are taken.
func (c *checker) checkSnapshotEvidence(e *ledger.Entry) {
	if receipt.IsSignature(e.Public.Writes) {
		c.signatureSeqnos.add(e.Seqno)
		if _, ok := c.external.leaves[e.Seqno]; ok {
			c.external.leaves[e.Seqno] = signedLeaf{leaf: c.leaf, views: len(c.report.Views)}
		}
	}
	row, ok := e.Public.Writes.Single(snapshot.EvidenceTable)
	if !ok {
		return
	}
	evidence, err := snapshot.ParseEvidence(row)
	if err != nil {
		c.reportInvalid(Form, "%v", err)
		return
	}
	c.report.SnapshotsSeen++
	if _, ok := c.external.evidence[evidence.Hash]; ok {
		c.external.evidence[evidence.Hash] = evidenceLocation{id: e.ID(), version: evidence.Version}
	}
	if !bytes.Equal(evidence.Marshal(), row) {
		c.reportUnusualEncoding(snapshot.EvidenceTable)
	}
	switch {
	case e.Public.Type.HasClaims() && e.Public.Claims != evidence.Hash:
		c.reportInvalid(Form, "it vouches for snapshot %s but claims %s", evidence.Hash.Hex(),
			e.Public.Claims.Hex())
	case !c.treeLost && evidence.Version >= c.report.First.Seqno &&
		!c.signatureSeqnos.has(evidence.Version):
		c.reportInvalid(Contradiction,
			"it vouches for a snapshot at %d, which is no signature transaction before it",
			evidence.Version)
	}
}

// externalSnapshot has the content of a snapshot file, or the fault in the file itself.
type externalSnapshot struct {
	path, reason string
	name         snapshot.Name
	hasValidName bool
	digest       ledger.Digest
	seqno        ledger.Seqno
	leaf         ledger.Digest
	views        []ledger.Seqno
	root         ledger.Digest // that its receipt leads to
	receiptError string        // what is wrong with the receipt
}

// loadSnapshot reads a snapshot file, and keeps what is compared later.
func (w *externalEvidence) loadSnapshot(path string) error {
	file, err := chunk.OS.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("a snapshot file: %w", err)
	}
	if err != nil {
		return fmt.Errorf("reading a snapshot: %w", err)
	}
	defer file.Close()
	x := externalSnapshot{path: path}
	if s, err := snapshot.Read(file); errors.Is(err, snapshot.ErrMalformed) {
		x.reason = err.Error()
	} else if err != nil {
		return fmt.Errorf("reading a snapshot: %w", err)
	} else {
		x.digest, x.seqno, x.leaf, x.views = s.Digest(), s.Seqno, s.Leaf, slices.Clone(s.Views)
		w.evidence[x.digest], w.leaves[x.seqno] = evidenceLocation{}, signedLeaf{}
		if x.name, x.hasValidName = snapshot.ParseName(filepath.Base(path)); x.hasValidName &&
			x.name.Committed {
			w.loadSnapshotReceipt(&x, s)
		}
	}
	w.snapshots = append(w.snapshots, x)
	return nil
}

// loadSnapshotReceipt checks that the file's receipt is about the snapshot, and records its root.
func (w *externalEvidence) loadSnapshotReceipt(x *externalSnapshot, s *snapshot.Snapshot) {
	r, err := receipt.ParseEither(s.Proof)
	switch {
	case err != nil:
		x.receiptError = err.Error()
	case r.Components == nil || r.Components.Claims == nil || *r.Components.Claims != x.digest:
		x.receiptError = "its receipt is not about it"
	default:
		x.root = r.Root()
		w.roots[x.root] = false
	}
}

// checkSnapshots compares snapshot files with the ledger.
func (c *checker) checkSnapshots() {
	for i := range c.external.snapshots {
		s := &c.external.snapshots[i]
		severity, reason := Invalid, c.checkSnapshot(s)
		if at := c.external.evidence[s.digest].id; reason == "" &&
			at.Seqno > c.report.LastSigned.Seqno {
			severity, reason = Unproven,
				fmt.Sprintf("the entry that vouches for it, %v, is not signed: anybody could have appended it", at)
		}
		if reason != "" {
			c.report.addFinding(Finding{
				Severity: severity, Kind: Outside, File: filepath.Base(s.path), Text: reason,
			})
			continue
		}
		c.report.Snapshots++
	}
}

// checkSnapshot returns what is wrong with a snapshot, or "". The evidence in the ledger proves it.
// Its receipt must lead, through that evidence, to a root that the ledger's signatures cover.
func (c *checker) checkSnapshot(s *externalSnapshot) string {
	if s.reason != "" {
		return s.reason
	}
	evidence := c.external.evidence[s.digest]
	if evidence.id.IsZero() {
		return fmt.Sprintf("the ledger vouches for no snapshot with digest %s", s.digest.Hex())
	}
	if evidence.version != s.seqno {
		return fmt.Sprintf("it is of %d, the ledger vouches for it at %d",
			s.seqno, evidence.version)
	}
	if !s.hasValidName || s.name.Seqno != s.seqno || s.name.Evidence != evidence.id.Seqno {
		return fmt.Sprintf("its name is not that of the snapshot at %d proven at %d",
			s.seqno, evidence.id.Seqno)
	}
	signed := c.external.leaves[s.seqno]
	if signed.views == 0 || signed.leaf != s.leaf {
		return fmt.Sprintf("the leaf in it is not that of entry %d", s.seqno)
	}
	if views := c.viewHistory(signed.views); !slices.Equal(views, s.views) {
		return fmt.Sprintf("its history of views is %v, the ledger's %v", s.views, views)
	}
	if s.receiptError != "" {
		return s.receiptError
	}
	if s.name.Committed && !c.external.roots[s.root] {
		return fmt.Sprintf("its receipt leads to root %s, which no signature in the ledger covers",
			s.root.Hex())
	}
	return ""
}

// viewHistory returns the first seqno of every view from 1 on. A view that was never used begins
// where the next used one does.
func (c *checker) viewHistory(n int) []ledger.Seqno {
	var out []ledger.Seqno
	for _, v := range c.report.Views[:n] {
		for uint64(len(out)) < v.View && len(out) < snapshot.MaxViews {
			out = append(out, v.First)
		}
	}
	return out
}

// seqnoSet is a set of seqnos that are added in ascending order. With one signature in each hundred
// entries it grows by about one byte for each signature.
type seqnoSet struct {
	deltas []byte // distances, as uvarints
	marks  []seqnoMark
	last   ledger.Seqno
	n      int
}

// seqnoMark is where the deltas after a seqno begin.
type seqnoMark struct {
	seqno ledger.Seqno
	at    int
}

const seqnosPerMark = 256

func (s *seqnoSet) add(seqno ledger.Seqno) {
	if seqno <= s.last {
		return // of a ledger that contradicts itself, which is reported elsewhere
	}
	if s.n%seqnosPerMark == 0 {
		s.marks = append(s.marks, seqnoMark{seqno, len(s.deltas)})
	} else {
		s.deltas = binary.AppendUvarint(s.deltas, seqno-s.last)
	}
	s.last = seqno
	s.n++
}

func (s *seqnoSet) has(seqno ledger.Seqno) bool {
	i := sort.Search(len(s.marks), func(i int) bool { return s.marks[i].seqno > seqno })
	if i == 0 {
		return false
	}
	at, end := s.marks[i-1], len(s.deltas)
	if i < len(s.marks) {
		end = s.marks[i].at
	}
	for list := s.deltas[at.at:end]; at.seqno < seqno && len(list) > 0; {
		delta, n := binary.Uvarint(list)
		at.seqno += delta
		list = list[n:]
	}
	return at.seqno == seqno
}
