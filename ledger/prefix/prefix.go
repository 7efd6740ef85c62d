package prefix

import (
	"encoding/json"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

// The tables of a signature transaction. It may write no others: CCF's nodes refuse a signature
// transaction with any other table.
const (
	SignaturesTable     = "public:ccf.internal.signatures"
	CoseSignaturesTable = "public:ccf.internal.cose_signatures"
	TreeTable           = "public:ccf.internal.tree"
)

// SingletonKey is the key of tables with one row.
var SingletonKey = make([]byte, 8)

// Secret is one ledger secret.
type Secret interface {
	ledger.Sealer
	// Open checks the tag of an entry and returns the private part of its write set.
	Open(*ledger.Entry) (ledger.WriteSet, error)
}

// Secrets finds the secret that is valid at a seqno.
type Secrets interface {
	At(ledger.Seqno) (Secret, bool)
	// Announced returns the secret that a transaction puts into force from the next seqno on; false
	// for almost every transaction. It changes nothing: At knows the secret once the transaction is
	// applied.
	Announced(ledger.TxID, ledger.WriteSet) (Secret, bool)
}

// ForgedError reports data that no honest member of the group sends and no undamaged file has. The
// receiver drops it, and closes its source.
type ForgedError struct {
	What string
	// Root means that a signed root differs from that of the entries before it. Any of them may be
	// wrong, in the bits that no tag covers.
	Root bool
}

// Error names the check that failed.
func (f *ForgedError) Error() string { return f.What }

// Forgedf returns a ForgedError with a formatted text.
func Forgedf(format string, args ...any) error {
	return &ForgedError{What: fmt.Sprintf(format, args...)}
}

// Prefix checks a sequence of ledger entries from a known point on. Each entry must have the next
// seqno and the known view. Its tag must be valid, and only holders of the ledger secret can make
// one over exactly these bytes. A view and a seqno identify one plaintext for ever, so this proves
// an entry although its disk is not trusted. Each signed root must equal the computed one.
type Prefix struct {
	secrets Secrets
	viewAt  func(ledger.Seqno) ledger.View
	// snapshotInterval is snapshots.tx_count of this node, 0 for no scheduled snapshots.
	snapshotInterval uint64

	last    ledger.TxID // of any kind
	mark    Mark        // the last signature transaction
	tree    merkle.Frontier
	running Mark // Rotation and LastSnapshot after last
	views   []ledger.Seqno
	asked   requests // since mark
	// announced has the secrets of transactions that are checked but not applied.
	announced         []announcedSecret
	publicOnlyThrough ledger.Seqno // see AllowPublicOnlyThrough
}

type announcedSecret struct {
	from   ledger.Seqno
	secret Secret
}

// New starts after an origin. secrets may be nil if no ledger secret is known, see
// AllowPublicOnlyThrough. The view of each seqno comes from a Descriptor, or from the term of
// raft's entry. If viewAt is nil, each entry names its own view. Then only a later root that is
// known from elsewhere, or was signed by somebody known, shows that the entries are the committed
// ones.
func New(o Origin, secrets Secrets, snapshotInterval uint64,
	viewAt func(ledger.Seqno) ledger.View) *Prefix {
	p := NewAfter(o.Mark(), secrets, snapshotInterval, viewAt)
	p.views = slices.Clone(o.Views)
	return p
}

// NewAfter starts after a signature transaction.
func NewAfter(m Mark, secrets Secrets, snapshotInterval uint64,
	viewAt func(ledger.Seqno) ledger.View) *Prefix {
	return &Prefix{
		secrets: secrets, viewAt: viewAt, snapshotInterval: snapshotInterval,
		last: m.Last, mark: m, tree: m.Tree(),
		running: Mark{Rotation: m.Rotation, LastSnapshot: m.LastSnapshot},
	}
}

// AllowPublicOnlyThrough accepts entries up to a seqno whose ledger secret is not known, during a
// recovery of the service. Only their public part is used, and only the later roots prove it. The
// caller must know one of these roots from elsewhere, or check who signed it. The private parts
// stay sealed and are not in VerifiedEntry.Writes.
func (p *Prefix) AllowPublicOnlyThrough(s ledger.Seqno) { p.publicOnlyThrough = s }

// VerifiedEntry is an entry that a Prefix has verified.
type VerifiedEntry struct {
	Entry *ledger.Entry
	// Writes has the public and private ones together, by map.
	Writes ledger.WriteSet
	// Signature means that the entry signs Root, over everything before it.
	Signature bool
	Root      ledger.Digest
	// SnapshotDue means that the primary probably makes a snapshot at this signature transaction.
	// Only the evidence, which comes later, makes that certain.
	SnapshotDue bool
}

// Last returns the last checked entry.
func (p *Prefix) Last() ledger.TxID { return p.last }

// Root returns the root over everything checked so far.
func (p *Prefix) Root() ledger.Digest { return p.tree.Root() }

// Mark returns the mark of the last checked signature transaction.
func (p *Prefix) Mark() Mark { return p.mark }

// Origin returns the last signature transaction as the start of a core.
func (p *Prefix) Origin() Origin {
	m := &p.mark
	n := len(p.views)
	for n > 0 && p.views[n-1] > m.Last.Seqno {
		n--
	}
	return Origin{
		Last: m.Last, Peaks: m.Peaks, LastLeaf: m.Leaf, Rotation: m.Rotation,
		LastSnapshot: m.LastSnapshot,
		Views:        slices.Clone(p.views[:n]),
	}
}

// VerifyNext parses and verifies the next entry. After an error nothing has changed.
func (p *Prefix) VerifyNext(raw []byte) (VerifiedEntry, error) {
	return p.VerifyPrepared(parseEntry(raw))
}

// VerifyPrepared does the same as VerifyNext, for an entry from Prepare.
func (p *Prefix) VerifyPrepared(a *Prepared) (c VerifiedEntry, err error) {
	next, e := p.last.Seqno+1, a.checked.Entry
	if e == nil {
		return c, Forgedf("the entry at %d cannot be read: %v", next, a.err)
	}
	id := e.ID()
	switch want := p.expectedView(id, next); {
	case id.Seqno != next || e.IsSnapshot:
		return c, Forgedf("the entry at %d says that it is %v", next, id)
	case id.View != want || id.View == 0:
		return c, Forgedf("the entry at %d is of view %d, and view %d is known for it",
			next, id.View, want)
	case id.View < p.last.View || id.View > p.last.View && p.last != p.mark.Last:
		return c, Forgedf("%v follows %v, which is no signature", id, p.last)
	}
	if err = p.verifyEntry(a); err != nil {
		return c, err
	}
	p.acceptEntry(&a.checked, a.leaf)
	return a.checked, nil
}

func (p *Prefix) expectedView(id ledger.TxID, next ledger.Seqno) ledger.View {
	if p.viewAt == nil {
		return id.View
	}
	return p.viewAt(next)
}

func (p *Prefix) verifyEntry(a *Prepared) error {
	c := &a.checked
	secret := p.secretAt(c.Entry.Seqno)
	if secret == nil && c.Entry.Seqno > p.publicOnlyThrough {
		return Forgedf("no ledger secret is valid at %v", c.Entry.ID())
	}
	if !a.opened || a.secret != secret {
		a.openWith(secret)
	}
	if a.err != nil {
		return Forgedf("the entry %v is not authentic: %v", c.Entry.ID(), a.err)
	}
	if c.Signature {
		c.Root = p.tree.Root()
		return checkSignature(c.Entry, c.Root)
	}
	return nil
}

// secretAt returns the secret that is valid at a seqno, nil if it is not known.
func (p *Prefix) secretAt(s ledger.Seqno) Secret {
	for i := len(p.announced) - 1; i >= 0; i-- {
		if p.announced[i].from <= s {
			return p.announced[i].secret
		}
	}
	return lookupSecret(p.secrets, s)
}

// acceptEntry makes a checked entry the last one.
func (p *Prefix) acceptEntry(c *VerifiedEntry, leaf ledger.Digest) {
	e := c.Entry
	p.last = e.ID()
	for uint64(len(p.views)) < p.last.View {
		p.views = append(p.views, p.last.Seqno)
	}
	if p.secrets != nil {
		if s, ok := p.secrets.Announced(p.last, c.Writes); ok {
			p.announced = append(p.announced, announcedSecret{from: p.last.Seqno + 1, secret: s})
		}
	}
	p.asked.observe(e.Public.Writes)
	chunkIsFull := p.running.Rotation.Due()
	p.running.Rotation.Add(e.Header.Flags, e.Header.Total())
	if c.Signature {
		if p.snapshotInterval > 0 && p.last.Seqno-p.running.LastSnapshot >= p.snapshotInterval {
			p.running.LastSnapshot, p.asked.snapshot = p.last.Seqno, true
		}
		c.SnapshotDue, p.asked = p.asked.suggestSnapshot(e.Header.Flags, chunkIsFull), requests{}
		p.mark = Mark{
			Last: p.last, Peaks: p.tree, Leaf: leaf, Rotation: p.running.Rotation,
			LastSnapshot: p.running.LastSnapshot,
		}
	}
	p.tree.Append(leaf)
}

// IsSignature reports whether an entry is a signature transaction.
func IsSignature(e *ledger.Entry) bool {
	_, byNode := e.Public.Writes.Map(SignaturesTable) // under any key: checkSignature checks that
	return byNode || receipt.IsSignature(e.Public.Writes)
}

// checkSignature compares the signed root with the computed one. The signatures themselves are
// checked elsewhere, since that takes a millisecond.
func checkSignature(e *ledger.Entry, root ledger.Digest) error {
	for _, w := range e.Public.Writes {
		switch {
		case !receipt.SignatureRows(w):
			return Forgedf("the signature at %v writes more than one row of %s", e.ID(), w.Name)
		case w.Name != SignaturesTable && w.Name != CoseSignaturesTable && w.Name != TreeTable:
			return Forgedf("the signature at %v writes %s", e.ID(), w.Name)
		}
	}
	id, signed, err := StatedRoot(e.Public.Writes)
	if err != nil {
		return Forgedf("the signature at %v cannot be read: %v", e.ID(), err)
	}
	if len(e.Sealed) != 0 || id != e.ID() {
		return Forgedf("the signature at %v says that it signs %v", e.ID(), id)
	}
	if signed != root.Hex() {
		return &ForgedError{What: fmt.Sprintf("the root signed at %v is not the root computed here",
			e.ID()), Root: true}
	}
	return nil
}

// StatedRoot returns the id and the root, in hex, that a signature transaction states. It reads
// nothing else of a node's signature.
func StatedRoot(ws ledger.WriteSet) (ledger.TxID, string, error) {
	b, byNode := ws.Single(SignaturesTable)
	if !byNode {
		id, root, err := receipt.SignedRoot(ws)
		return id, root.Hex(), err
	}
	var row struct {
		Root  string `json:"root"`
		Seqno uint64 `json:"seqno"`
		View  uint64 `json:"view"`
	}
	err := json.Unmarshal(b, &row)
	return ledger.TxID{View: row.View, Seqno: row.Seqno}, row.Root, err
}
