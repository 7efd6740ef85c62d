package audit

import (
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

// checker keeps, from entry to entry, what the ledger has said so far.
type checker struct {
	report  *Report
	trusted *x509.Certificate       // what the auditor was given, or nil
	partial bool                    // the beginning is missing, and may be
	told    map[string]bool         // remarks already made
	keys    keys.Verifiers          // of services and nodes, which sign much
	signers atomic.Pointer[signers] // of the last good root
	seen    func(Seen)

	// Owned by entry: the current position.
	at       place
	id       ledger.TxID // of the current entry
	leaf     ledger.Digest
	next     ledger.Seqno
	view     ledger.View
	types    [256]int // entries so far, by ledger.EntryType
	previous struct {
		flags     ledger.Flags
		signature bool
		file      *file
	}

	// Owned by tree.go: the Merkle tree over everything so far.
	tree   edge
	lost   bool          // an entry could not be read, so the tree is not known
	lostAt ledger.Seqno  // the first such entry
	gaps   bool          // something that the ledger said of the service is not known
	window []leafAt      // leaves from the last good signature on
	signed *signature    // the last good one
	roots  []cosign.Root // of the last signature transactions, to check co-signatures

	// Owned by vouch.go.
	signer signer
	partOf *x509.Certificate // the service of the last part
	// services are those of all parts that are signed. Others prove nothing, because anybody can
	// append a part.
	services []*x509.Certificate

	// Owned by service.go, parties.go, secrets.go, known.go.
	service serviceState
	nodes   map[string]*nodeState
	members map[string]*ecdsa.PublicKey
	secrets secretState
	signs   seqnoSet // where signature transactions are
	wanted  *wanted
}

// leafAt is a leaf and the place of its entry.
type leafAt struct {
	leaf    ledger.Digest
	id      ledger.TxID
	at      place
	governs bool
}

func newChecker(r *Report, w *wanted) *checker {
	return &checker{
		report: r, next: 1, told: map[string]bool{}, tree: edge{done: merkle.New()},
		nodes: map[string]*nodeState{}, members: map[string]*ecdsa.PublicKey{},
		wanted: w,
	}
}

func (c *checker) invalid(k Kind, format string, args ...any) {
	c.find(Invalid, k, format, args...)
}
func (c *checker) odd(k Kind, format string, args ...any) { c.find(Odd, k, format, args...) }

// once reports an odd finding, but each text only once in a ledger.
func (c *checker) once(k Kind, text string) {
	if !c.told[text] {
		c.told[text] = true
		c.odd(k, "%s", text)
	}
}

func (c *checker) find(s Severity, k Kind, format string, args ...any) {
	f := Finding{
		Severity: s, Kind: k, File: c.at.file.name, Offset: c.at.offset, TxID: c.id,
		Text: fmt.Sprintf(format, args...), entry: c.id.Seqno, silent: k == Unreadable || k == Gap,
	}
	if c.id.IsZero() {
		f.entry = c.next
	}
	c.report.add(f)
}

// begin implements visitor. Files must follow each other without a gap.
func (c *checker) begin(f *file) {
	if f.first != c.next {
		c.at, c.id = place{file: f}, ledger.TxID{}
		switch {
		case c.report.Entries == 0 && c.partial:
			c.odd(Gap, "the ledger is checked from %d on: the files before it are missing", f.first)
		case c.report.Entries == 0 && c.next == 1:
			c.invalid(Gap, "the ledger begins at %d here: the files before it are missing", f.first)
		case f.first > c.next:
			c.invalid(Gap, "entries %d to %d are missing before this file", c.next, f.first-1)
		default:
			c.invalid(Chunk, "the file begins at %d, though the entries before it reach to %d",
				f.first, c.next-1)
			c.report.doubt(f.first, c.next-1, Unknown) // a signature proves only one of the two
		}
		c.lose()
	}
	c.next = f.first
}

// prepare implements visitor.
func (c *checker) prepare(p *prepared) {
	if p.parse() {
		c.digest(p)
	}
}

// digest does the work of prepare for an entry that is parsed.
func (c *checker) digest(p *prepared) {
	p.leaf = p.e.Leaf()
	ws := p.e.Public.Writes
	p.governs = slices.ContainsFunc(ws, func(m ledger.MapWrites) bool {
		return strings.HasPrefix(m.Name, ownTables)
	})
	if receipt.IsSignature(ws) {
		p.root = readRoot(ws, c.signers.Load())
	}
}

// entry implements visitor.
func (c *checker) entry(p *prepared, at place) bool {
	c.at, c.id = at, ledger.TxID{Seqno: c.next, View: c.view}
	if p.err != nil {
		c.unreadable(p.err)
		return c.skip(p)
	}
	e := &p.e
	if e.Seqno != c.next {
		c.invalid(Unreadable, "it says it is entry %d, but its place is that of entry %d",
			e.Seqno, c.next)
		return c.skip(p)
	}
	c.id, c.leaf = e.ID(), p.leaf
	c.frame(e)
	c.count(e)
	signs := p.root != nil
	if p.governs || c.secrets.latest() == 0 {
		c.tables(e)
	}
	if signs {
		c.signature(p)
	} else if p.governs && half(e.Public.Writes) {
		c.invalid(Form, "it holds a part of a signature, but no signature")
	}
	c.flags(e, signs)
	if e.View != c.view && !signs && !c.service.created(e.Seqno) && c.view != 0 {
		c.odd(Contradiction,
			"the first entry of view %d is neither a signature nor the start of a recovered service", e.View)
	}
	c.append(p.governs)
	c.tell(p, e)
	c.previous.flags, c.previous.signature, c.previous.file = e.Header.Flags, signs, at.file
	c.view, c.next = e.View, e.Seqno+1
	return true
}

// tell passes the current entry to Options.Seen.
func (c *checker) tell(p *prepared, e *ledger.Entry) {
	if c.seen == nil {
		return
	}
	var tree *merkle.Table
	if e != nil && p.root != nil && p.root.malformed == nil {
		tree = p.root.Tree
	}
	c.seen(Seen{c.next, c.leaf, c.at.file.path, c.at.offset, int64(len(p.raw)), e, tree})
}

// ownTables is the prefix of the names of the service's own tables.
const ownTables = "public:ccf."

// tables follows what the ledger says about the service.
func (c *checker) tables(e *ledger.Entry) {
	ws := e.Public.Writes
	c.serviceTables(e)
	c.nodeTables(ws)
	c.secretTables(ws)
	c.memberTables(ws)
	c.snapshotEvidence(e)
	c.cosignatures(ws)
}

// skip goes on after an entry that cannot be read. If the next one can, the tree stored in a later
// signature fills the gap. Else the tree starts again there.
func (c *checker) skip(p *prepared) bool {
	c.previous.file = nil // nothing is known of its flags
	if !p.framed {
		c.lose()
		return false
	}
	c.gaps, c.leaf = true, ledger.Digest{}
	c.append(true)
	c.tell(p, nil)
	c.next++
	return true
}

// unreadable reports an entry that does not parse.
func (c *checker) unreadable(err error) {
	var p *ledger.ParseError
	if errors.As(err, &p) {
		c.invalid(Unreadable, "%s, at byte %d of the file", p.Reason, c.at.offset+int64(p.Offset))
	} else {
		c.invalid(Unreadable, "%v", err)
	}
}

// lose gives up the tree until the next signature. It keeps the window: the tree stored in that
// signature tells whether the entries are the signed ones.
func (c *checker) lose() {
	if !c.lost {
		c.lostAt = c.next
	}
	c.lost, c.gaps = true, true
}

// frame checks the header of the entry.
func (c *checker) frame(e *ledger.Entry) {
	p := &e.Public
	switch {
	case e.IsSnapshot:
		c.invalid(Form, "a snapshot inside a ledger")
	case e.View == 0:
		c.invalid(Form, "its view is 0")
	case e.View < c.view:
		c.invalid(Contradiction, "its view %d is below the view %d of the entry before it",
			e.View, c.view)
	}
	if p.MaxConflict != 0 && p.Type != ledger.TypeWriteSet {
		c.invalid(Form, "its max conflict version is %d, which only the oldest entries may have",
			p.MaxConflict)
	}
	if len(p.Writes) == 0 && len(e.Sealed) == 0 {
		c.odd(Form, "it changes nothing")
	}
	if e.View != c.view {
		c.report.Views = append(c.report.Views, ViewStart{View: e.View, First: e.Seqno})
	}
}

// flags compares the flags that end chunks with where chunks ended.
func (c *checker) flags(e *ledger.Entry, signs bool) {
	sameFile := c.previous.file == c.at.file
	if sameFile && c.previous.flags&ledger.FlagChunkAfter != 0 {
		c.invalid(Chunk, "the entry before it orders the chunk to end, but the file goes on")
	}
	if sameFile && e.Header.Flags&ledger.FlagChunkBefore != 0 {
		c.invalid(Chunk, "it orders a new chunk before itself, but is not the first of its file")
	}
	if e.Header.Flags&ledger.FlagChunkAfter != 0 && !signs {
		c.invalid(Chunk, "it orders the chunk to end, but is not a signature transaction")
	}
	if e.Header.Flags&ledger.FlagChunkBefore != 0 && !c.service.created(e.Seqno) {
		c.odd(Chunk,
			"it orders a new chunk before itself, but does not start a recovered service")
	}
}

func (c *checker) count(e *ledger.Entry) {
	r := c.report
	r.Entries++
	c.types[e.Public.Type]++
	if r.First.IsZero() {
		r.First = e.ID()
	}
	r.Last = e.ID()
}

// end implements visitor.
func (c *checker) end(f *file, complete bool) {
	if complete && c.previous.file == f && !c.previous.signature {
		c.invalid(Chunk, "the chunk ends here, but not with a signature transaction")
	}
}

// finish draws the conclusions that need the whole ledger.
func (c *checker) finish() {
	r := c.report
	if !c.lost {
		r.Root = c.tree.frontier().Root()
	}
	if c.signed == nil {
		if r.Entries > 0 {
			c.invalid(Signer, "the ledger holds no good signature")
		}
	} else {
		r.LastSigned, r.SignedRoot = c.signed.id, c.signed.root
		c.uncovered()
	}
	for kind, n := range c.types {
		if n > 0 {
			r.Types[ledger.EntryType(kind)] = n
		}
	}
	tail := c.window
	if len(tail) > 0 && tail[0].id == r.LastSigned {
		tail = tail[1:]
	}
	if len(tail) > 0 {
		r.Unsigned = &Span{
			First: tail[0].id, Last: r.Last, File: tail[0].at.file.name,
			Offset: tail[0].at.offset,
		}
	}
	c.lastService()
	r.SecretStarts = c.secrets.starts()
	r.Point = c.point()
}
