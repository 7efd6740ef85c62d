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
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// wanted holds what the auditor asked about particular transactions. It is filled before the ledger
// is read, so that the audit keeps nothing else of a long ledger.
type wanted struct {
	receipts  []wantedReceipt
	snapshots []wantedSnapshot
	roots     map[ledger.Digest]bool       // true once a signature over it was seen
	evidence  map[ledger.Digest]evidenceAt // of snapshots, by their digest
	leaves    map[ledger.Seqno]signedLeaf  // of signature transactions
}

// wantedReceipt is a receipt and the root it leads to, or the reason why it leads to none.
type wantedReceipt struct {
	path, reason string
	content      []byte
	root         ledger.Digest
}

func newWanted(o Options) (*wanted, error) {
	w := &wanted{
		roots: map[ledger.Digest]bool{}, evidence: map[ledger.Digest]evidenceAt{},
		leaves: map[ledger.Seqno]signedLeaf{},
	}
	for _, path := range o.Receipts {
		b, err := textfile.File(path, 16*receipt.MaxReceipt) // too long is a finding, not an error
		if err != nil {
			return nil, fmt.Errorf("reading a receipt: %w", err)
		}
		r := wantedReceipt{path: path, content: b}
		if r.root, err = rootOf(b); err != nil {
			r.reason = err.Error()
		} else {
			w.roots[r.root] = false
		}
		w.receipts = append(w.receipts, r)
	}
	for _, path := range o.Snapshots {
		if err := w.snapshot(path); err != nil {
			return nil, err
		}
	}
	return w, nil
}

// signedRoot notes that a signature covers a root.
func (w *wanted) signedRoot(root ledger.Digest) {
	if _, ok := w.roots[root]; ok {
		w.roots[root] = true
	}
}

// known compares the ledger with what the auditor knows from elsewhere. A ledger that was cut
// short, or that is one of two histories, agrees with itself. Only a receipt or a transaction id
// from outside shows the difference.
func (c *checker) known(o Options) {
	if id := o.AtLeast; !id.IsZero() {
		if reason := c.contains(id); reason != "" {
			c.report.add(Finding{
				Severity: Invalid, Kind: Outside, File: c.at.file.name, Text: reason,
			})
		}
	}
	for _, r := range c.wanted.receipts {
		if severity, reason := c.knownReceipt(r); reason != "" {
			c.report.add(Finding{
				Severity: severity, Kind: Outside, File: filepath.Base(r.path), Text: reason,
			})
			continue
		}
		c.report.Receipts++
	}
}

// contains returns why a committed transaction is not in the ledger, or "".
func (c *checker) contains(id ledger.TxID) string {
	if id.Seqno > c.report.LastSigned.Seqno {
		return fmt.Sprintf("transaction %v is known to be committed, yet the ledger is signed up to %v only", id, c.report.LastSigned)
	}
	if view := c.viewOf(id.Seqno); view != id.View && view != 0 {
		return fmt.Sprintf("transaction %v is known to be committed, yet the ledger has %d.%d in its place", id, view, id.Seqno)
	}
	return ""
}

// viewOf returns the view of an entry, 0 for one before the ledger at hand.
func (c *checker) viewOf(seqno ledger.Seqno) ledger.View {
	views := c.report.Views
	i := sort.Search(len(views), func(i int) bool { return views[i].First > seqno })
	if i == 0 {
		return 0
	}
	return views[i-1].View
}

// knownReceipt returns why a receipt is not of this ledger, or "". A receipt that leads elsewhere
// shows another history only if a service of this ledger gave it, because anybody can make up
// receipts.
func (c *checker) knownReceipt(r wantedReceipt) (Severity, string) {
	if r.reason != "" {
		return Invalid, r.reason
	}
	if c.wanted.roots[r.root] {
		return Odd, ""
	}
	if err := c.gave(r.content); err != nil {
		return Unproven,
			fmt.Sprintf("no service of this ledger gave this receipt, so it proves nothing about the ledger: %v", err)
	}
	return Invalid,
		fmt.Sprintf("it leads to root %s, which no signature in the ledger covers: it is of another history, or of a part that is missing", r.root.Hex())
}

// gave returns an error unless a receipt verifies for the service that the auditor trusts, or for
// one before it. Without a trusted service the ledger itself may be made up.
func (c *checker) gave(content []byte) error {
	if c.trusted == nil {
		return nil
	}
	err := gaveReceipt(c.trusted, content)
	for i := 0; err != nil && i < len(c.services); i++ {
		if gaveReceipt(c.services[i], content) == nil {
			return nil
		}
	}
	return err
}

// gaveReceipt refuses a transparent statement: the receipt inside it does not cover the proof that
// rootOf reads.
func gaveReceipt(service *x509.Certificate, content []byte) error {
	v, err := receipt.Verify(content, keys.CertPEM(service.Raw), receipt.Options{})
	if err == nil && v.Statement {
		return errors.New("it is a transparent statement, with a proof that nothing signs")
	}
	return err
}

func rootOf(b []byte) (ledger.Digest, error) {
	r, err := receipt.ParseEither(b)
	if err != nil {
		return ledger.Digest{}, err
	}
	return r.Root(), nil
}

// evidenceAt is a snapshot that the ledger vouches for.
type evidenceAt struct {
	id      ledger.TxID
	version ledger.Seqno
}

// signedLeaf is the leaf of a signature transaction. A snapshot repeats it.
type signedLeaf struct {
	leaf  ledger.Digest
	views int // views begun so far
}

// snapshotEvidence checks the transaction that vouches for a snapshot.
func (c *checker) snapshotEvidence(e *ledger.Entry) {
	if receipt.IsSignature(e.Public.Writes) {
		c.signs.add(e.Seqno)
		if _, ok := c.wanted.leaves[e.Seqno]; ok {
			c.wanted.leaves[e.Seqno] = signedLeaf{leaf: c.leaf, views: len(c.report.Views)}
		}
	}
	row, ok := e.Public.Writes.Single(snapshot.EvidenceTable)
	if !ok {
		return
	}
	evidence, err := snapshot.ParseEvidence(row)
	if err != nil {
		c.invalid(Form, "%v", err)
		return
	}
	c.report.SnapshotsSeen++
	if _, ok := c.wanted.evidence[evidence.Hash]; ok {
		c.wanted.evidence[evidence.Hash] = evidenceAt{id: e.ID(), version: evidence.Version}
	}
	if !bytes.Equal(evidence.Marshal(), row) {
		c.unusual(snapshot.EvidenceTable)
	}
	switch {
	case e.Public.Type.HasClaims() && e.Public.Claims != evidence.Hash:
		c.invalid(Form, "it vouches for snapshot %s but claims %s", evidence.Hash.Hex(),
			e.Public.Claims.Hex())
	case !c.lost && evidence.Version >= c.report.First.Seqno && !c.signs.has(evidence.Version):
		c.invalid(Contradiction,
			"it vouches for a snapshot at %d, which is no signature transaction before it",
			evidence.Version)
	}
}

// wantedSnapshot has the content of a snapshot file, or the fault in the file itself.
type wantedSnapshot struct {
	path, reason string
	name         snapshot.Name
	named        bool
	digest       ledger.Digest
	seqno        ledger.Seqno
	leaf         ledger.Digest
	views        []ledger.Seqno
	root         ledger.Digest // that its receipt leads to
	proof        string        // what is wrong with the receipt
}

// snapshot reads a whole snapshot file, and keeps what is compared later.
func (w *wanted) snapshot(path string) error {
	b, err := textfile.File(path, snapshot.MaxFile)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("a snapshot file: %w", err)
	}
	if err != nil {
		return fmt.Errorf("reading a snapshot: %w", err)
	}
	x := wantedSnapshot{path: path}
	if s, err := snapshot.Parse(b); err != nil {
		x.reason = err.Error()
	} else {
		x.digest, x.seqno, x.leaf, x.views = s.Digest(), s.Seqno, s.Leaf, slices.Clone(s.Views)
		w.evidence[x.digest], w.leaves[x.seqno] = evidenceAt{}, signedLeaf{}
		if x.name, x.named = snapshot.ParseName(filepath.Base(path)); x.named && x.name.Committed {
			w.proof(&x, s)
		}
	}
	w.snapshots = append(w.snapshots, x)
	return nil
}

// proof checks the receipt in the file.
func (w *wanted) proof(x *wantedSnapshot, s *snapshot.Snapshot) {
	r, err := receipt.ParseEither(s.Proof)
	switch {
	case err != nil:
		x.proof = err.Error()
	case r.Components == nil || r.Components.Claims == nil || *r.Components.Claims != x.digest:
		x.proof = "its receipt is not about it"
	default:
		x.root = r.Root()
		w.roots[x.root] = false
	}
}

// snapshots compares snapshot files with the ledger.
func (c *checker) snapshots() {
	for i := range c.wanted.snapshots {
		s := &c.wanted.snapshots[i]
		severity, reason := Invalid, c.snapshot(s)
		if at := c.wanted.evidence[s.digest].id; reason == "" &&
			at.Seqno > c.report.LastSigned.Seqno {
			severity, reason = Unproven,
				fmt.Sprintf("the entry that vouches for it, %v, is not signed: anybody could have appended it", at)
		}
		if reason != "" {
			c.report.add(Finding{
				Severity: severity, Kind: Outside, File: filepath.Base(s.path), Text: reason,
			})
			continue
		}
		c.report.Snapshots++
	}
}

// snapshot returns what is wrong with a snapshot, or "". The evidence in the ledger proves it. Its
// receipt must lead, through that evidence, to a root that the ledger's signatures cover.
func (c *checker) snapshot(s *wantedSnapshot) string {
	if s.reason != "" {
		return s.reason
	}
	evidence := c.wanted.evidence[s.digest]
	if evidence.id.IsZero() {
		return fmt.Sprintf("the ledger vouches for no snapshot with digest %s", s.digest.Hex())
	}
	if evidence.version != s.seqno {
		return fmt.Sprintf("it is of %d, the ledger vouches for it at %d",
			s.seqno, evidence.version)
	}
	if !s.named || s.name.Seqno != s.seqno || s.name.Evidence != evidence.id.Seqno {
		return fmt.Sprintf("its name is not that of the snapshot at %d proven at %d",
			s.seqno, evidence.id.Seqno)
	}
	signed := c.wanted.leaves[s.seqno]
	if signed.views == 0 || signed.leaf != s.leaf {
		return fmt.Sprintf("the leaf in it is not that of entry %d", s.seqno)
	}
	if views := c.viewHistory(signed.views); !slices.Equal(views, s.views) {
		return fmt.Sprintf("its history of views is %v, the ledger's %v", s.views, views)
	}
	if s.proof != "" {
		return s.proof
	}
	if s.name.Committed && !c.wanted.roots[s.root] {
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
