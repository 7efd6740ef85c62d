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

// checker replays the public tables of a ledger, and checks each entry against the state before it.
// One goroutine owns it. Only prepareEntry runs on others, and it reads nothing but lastSigners.
//
// Its Merkle tree is in one of two states:
//
//	known → lost   a file does not begin at nextSeqno, or an unreadable entry ends its file
//	lost  → known  a signature transaction stores a tree that leads to the root that it states
//
// A known tree that differs from such a stored tree is replaced by it, too. Invariant: while the
// tree is known, it has one leaf for each seqno below nextSeqno. In both states, window has the
// first maxWindow leaves that were read from lastSignature on.
type checker struct {
	report       *Report
	trusted      *x509.Certificate          // the service that the auditor trusts, or nil
	authority    *x509.Certificate          // what the auditor trusts instead; it sets trusted
	partial      bool                       // the beginning is missing, as Options.Partial allows
	reportedOnce map[string]bool            // texts of reportOddOnce so far
	verifiers    keys.Verifiers             // of services and nodes, which sign many roots
	lastSigners  atomic.Pointer[signerKeys] // of the last verified root
	onEntry      func(Seen)

	// Owned by visitEntry: the current position.
	pos        entryPosition
	id         ledger.TxID // of the current entry
	leaf       ledger.Digest
	nextSeqno  ledger.Seqno
	view       ledger.View
	typeCounts [256]int // entries so far, by ledger.EntryType
	previous   struct {
		checkChunkFlags   ledger.Flags
		verifySignatureTx bool
		file              *chunkFile
	}

	// Owned by tree.go: the Merkle tree over everything so far.
	tree            lazyFrontier
	treeLost        bool               // an entry could not be read, so the tree is not known
	treeLostAt      ledger.Seqno       // the first such entry
	stateIncomplete bool               // some writes to service tables are not known
	window          []windowLeaf       // leaves from lastSignature on
	lastSignature   *verifiedSignature // nil before the first one that verifies
	recentRoots     []cosign.Root      // of the last signature transactions, to check co-signatures

	// Owned by signers.go.
	signer      signerCert
	partService *x509.Certificate // the service of the last part
	// signedServices are those of all parts that are signed. Others prove nothing, because anybody
	// can append a part.
	signedServices []*x509.Certificate

	// Owned by service.go, participants.go, secrets.go, external.go.
	service         serviceState
	nodes           map[string]*nodeState
	members         map[string]*ecdsa.PublicKey
	secrets         secretState
	signatureSeqnos seqnoSet // where signature transactions are
	external        *externalEvidence
}

// windowLeaf is a leaf and the position of its entry.
type windowLeaf struct {
	leaf               ledger.Digest
	id                 ledger.TxID
	pos                entryPosition
	writesServiceTable bool
}

func newChecker(r *Report, w *externalEvidence) *checker {
	return &checker{
		report: r, nextSeqno: 1, reportedOnce: map[string]bool{}, tree: lazyFrontier{
			hashed: merkle.New(),
		},
		nodes: map[string]*nodeState{}, members: map[string]*ecdsa.PublicKey{},
		external: w,
	}
}

func (c *checker) reportInvalid(k Kind, format string, args ...any) {
	c.addFinding(Invalid, k, format, args...)
}
func (c *checker) reportOdd(k Kind, format string, args ...any) {
	c.addFinding(Odd, k, format, args...)
}

// reportOddOnce reports an odd finding, but each text only once in a ledger.
func (c *checker) reportOddOnce(k Kind, text string) {
	if !c.reportedOnce[text] {
		c.reportedOnce[text] = true
		c.reportOdd(k, "%s", text)
	}
}

func (c *checker) addFinding(s Severity, k Kind, format string, args ...any) {
	f := Finding{
		Severity: s, Kind: k, File: c.pos.file.name, Offset: c.pos.offset, TxID: c.id,
		Text: fmt.Sprintf(format, args...), faultSeqno: c.id.Seqno, hidesState: k == Unreadable ||
			k == Gap,
	}
	if c.id.IsZero() {
		f.faultSeqno = c.nextSeqno
	}
	c.report.addFinding(f)
}

// beginFile implements entryVisitor. Files must follow each other without a gap.
func (c *checker) beginFile(f *chunkFile) {
	if f.first != c.nextSeqno {
		c.pos, c.id = entryPosition{file: f}, ledger.TxID{}
		switch {
		case c.report.Entries == 0 && c.partial:
			c.reportOdd(Gap, "the ledger is checked from %d on: the files before it are missing",
				f.first)
		case c.report.Entries == 0 && c.nextSeqno == 1:
			c.reportInvalid(Gap, "the ledger begins at %d here: the files before it are missing",
				f.first)
		case f.first > c.nextSeqno:
			c.reportInvalid(Gap, "entries %d to %d are missing before this file", c.nextSeqno,
				f.first-1)
		default:
			c.reportInvalid(Chunk,
				"the file begins at %d, though the entries before it reach to %d",
				f.first, c.nextSeqno-1)
			// a signature proves only one of the two
			c.report.markUnproven(f.first, c.nextSeqno-1, Unknown)
		}
		c.markTreeLost()
	}
	c.nextSeqno = f.first
}

// prepareEntry implements entryVisitor.
func (c *checker) prepareEntry(p *preparedEntry) {
	if p.parse() {
		c.prepareParsed(p)
	}
}

// prepareParsed does the work of prepareEntry for an entry that is parsed.
func (c *checker) prepareParsed(p *preparedEntry) {
	p.leaf = p.e.Leaf()
	ws := p.e.Public.Writes
	p.writesServiceTable = slices.ContainsFunc(ws, func(m ledger.MapWrites) bool {
		return strings.HasPrefix(m.Name, serviceTablePrefix)
	})
	if receipt.IsSignature(ws) {
		p.root = parseSignedRoot(ws, c.lastSigners.Load())
	}
}

// visitEntry implements entryVisitor.
func (c *checker) visitEntry(p *preparedEntry, at entryPosition) bool {
	c.pos, c.id = at, ledger.TxID{Seqno: c.nextSeqno, View: c.view}
	if p.err != nil {
		c.reportUnreadable(p.err)
		return c.skipUnreadable(p)
	}
	e := &p.e
	if e.Seqno != c.nextSeqno {
		c.reportInvalid(Unreadable, "it says it is entry %d, but its place is that of entry %d",
			e.Seqno, c.nextSeqno)
		return c.skipUnreadable(p)
	}
	c.id, c.leaf = e.ID(), p.leaf
	c.checkHeader(e)
	c.countEntry(e)
	isSignature := p.root != nil
	if p.writesServiceTable || c.secrets.latestStart() == 0 {
		c.applyServiceTables(e)
	}
	if isSignature {
		c.verifySignatureTx(p)
	} else if p.writesServiceTable && hasSignatureTable(e.Public.Writes) {
		c.reportInvalid(Form, "it holds a part of a signature, but no signature")
	}
	c.checkChunkFlags(e, isSignature)
	if e.View != c.view && !isSignature && !c.service.startsAt(e.Seqno) && c.view != 0 {
		c.reportOdd(Contradiction,
			"the first entry of view %d is neither a signature nor the start of a recovered service", e.View)
	}
	c.appendLeaf(p.writesServiceTable)
	c.notifySeen(p, e)
	c.previous.checkChunkFlags, c.previous.verifySignatureTx, c.previous.file = e.Header.Flags,
		isSignature, at.file
	c.view, c.nextSeqno = e.View, e.Seqno+1
	return true
}

// notifySeen passes the current entry to Options.Seen.
func (c *checker) notifySeen(p *preparedEntry, e *ledger.Entry) {
	if c.onEntry == nil {
		return
	}
	var tree *merkle.Table
	if e != nil && p.root != nil && p.root.malformed == nil {
		tree = p.root.Tree
	}
	c.onEntry(Seen{c.nextSeqno, c.leaf, c.pos.file.path, c.pos.offset, int64(len(p.raw)), e, tree})
}

// serviceTablePrefix is the prefix of the names of the service's own tables.
const serviceTablePrefix = "public:ccf."

// applyServiceTables checks an entry's writes to the service's own tables, and updates the state.
func (c *checker) applyServiceTables(e *ledger.Entry) {
	ws := e.Public.Writes
	c.applyServiceIdentity(e)
	c.applyAuthority(ws)
	c.applyNodeTables(ws)
	c.applySecretTables(ws)
	c.applyMemberTables(ws)
	c.checkSnapshotEvidence(e)
	c.verifyCosignatures(ws)
}

// skipUnreadable goes on after an entry that cannot be read. If the next one can, the tree stored
// in a later signature fills the gap. Else the tree starts again there.
func (c *checker) skipUnreadable(p *preparedEntry) bool {
	c.previous.file = nil // nothing is known of its flags
	if !p.nextIsReadable {
		c.markTreeLost()
		return false
	}
	c.stateIncomplete, c.leaf = true, ledger.Digest{}
	c.appendLeaf(true)
	c.notifySeen(p, nil)
	c.nextSeqno++
	return true
}

// reportUnreadable reports an entry that does not parse.
func (c *checker) reportUnreadable(err error) {
	var p *ledger.ParseError
	if errors.As(err, &p) {
		c.reportInvalid(Unreadable, "%s, at byte %d of the file", p.Reason,
			c.pos.offset+int64(p.Offset))
	} else {
		c.reportInvalid(Unreadable, "%v", err)
	}
}

// markTreeLost gives up the tree until the next signature. It keeps the window: the tree stored in
// that signature tells whether the entries are the signed ones.
func (c *checker) markTreeLost() {
	if !c.treeLost {
		c.treeLostAt = c.nextSeqno
	}
	c.treeLost, c.stateIncomplete = true, true
}

// checkHeader checks the entry's view and fixed fields, and records where a view begins.
func (c *checker) checkHeader(e *ledger.Entry) {
	p := &e.Public
	switch {
	case e.IsSnapshot:
		c.reportInvalid(Form, "a snapshot inside a ledger")
	case e.View == 0:
		c.reportInvalid(Form, "its view is 0")
	case e.View < c.view:
		c.reportInvalid(Contradiction, "its view %d is below the view %d of the entry before it",
			e.View, c.view)
	}
	if p.MaxConflict != 0 && p.Type != ledger.TypeWriteSet {
		c.reportInvalid(Form,
			"its max conflict version is %d, which only the oldest entries may have",
			p.MaxConflict)
	}
	if len(p.Writes) == 0 && len(e.Sealed) == 0 {
		c.reportOdd(Form, "it changes nothing")
	}
	if e.View != c.view {
		c.report.Views = append(c.report.Views, ViewStart{View: e.View, First: e.Seqno})
	}
}

// checkChunkFlags compares the flags that end chunks with where chunks ended.
func (c *checker) checkChunkFlags(e *ledger.Entry, isSignature bool) {
	sameFile := c.previous.file == c.pos.file
	if sameFile && c.previous.checkChunkFlags&ledger.FlagChunkAfter != 0 {
		c.reportInvalid(Chunk, "the entry before it orders the chunk to end, but the file goes on")
	}
	if sameFile && e.Header.Flags&ledger.FlagChunkBefore != 0 {
		c.reportInvalid(Chunk,
			"it orders a new chunk before itself, but is not the first of its file")
	}
	if e.Header.Flags&ledger.FlagChunkAfter != 0 && !isSignature {
		c.reportInvalid(Chunk, "it orders the chunk to end, but is not a signature transaction")
	}
	if e.Header.Flags&ledger.FlagChunkBefore != 0 && !c.service.startsAt(e.Seqno) {
		c.reportOdd(Chunk,
			"it orders a new chunk before itself, but does not start a recovered service")
	}
}

func (c *checker) countEntry(e *ledger.Entry) {
	r := c.report
	r.Entries++
	c.typeCounts[e.Public.Type]++
	if r.First.IsZero() {
		r.First = e.ID()
	}
	r.Last = e.ID()
}

// endFile implements entryVisitor.
func (c *checker) endFile(f *chunkFile, complete bool) {
	if complete && c.previous.file == f && !c.previous.verifySignatureTx {
		c.reportInvalid(Chunk, "the chunk ends here, but not with a signature transaction")
	}
}

// finishReport draws the conclusions that need the whole ledger.
func (c *checker) finishReport() {
	r := c.report
	if c.partial && len(r.Platforms) > 0 {
		r.addPlatform(UnknownPlatform) // of the nodes that the missing files trust
	}
	if !c.treeLost {
		r.Root = c.tree.hashPending().Root()
	}
	if c.lastSignature == nil {
		if r.Entries > 0 {
			c.reportInvalid(Signer, "the ledger holds no good signature")
		}
	} else {
		r.LastSigned, r.SignedRoot = c.lastSignature.id, c.lastSignature.root
		c.listUncoveredBytes()
	}
	for kind, n := range c.typeCounts {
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
			First: tail[0].id, Last: r.Last, File: tail[0].pos.file.name,
			Offset: tail[0].pos.offset,
		}
	}
	c.reportFinalService()
	r.SecretStarts = c.secrets.cloneStarts()
	if from := c.secrets.protection.From; from <= r.LastSigned.Seqno {
		r.PostQuantumFrom = from
	}
	r.Point = c.resumePoint()
}
