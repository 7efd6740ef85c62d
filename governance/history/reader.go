package history

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/receipt"
	"concordat/ledger/txtime"
)

// ErrOrder: an entry does not follow the one before it. Reading cannot go on.
var ErrOrder = errors.New("the entries do not follow each other")

// Reader turns entries into events. One goroutine uses it.
type Reader struct {
	state         *frameworkState
	roots         rootHistory
	replayer      Replayer
	summary       Summary
	rootMismatch  bool // a signed root differs from that of the entries
	lastSignature signaturePoint
	legacyNonces  map[string]bool // signature halves that identify proposals of the older form
}

// New returns a reader. replay may be nil: then scripts are not run again.
func New(replay Replayer) *Reader {
	return &Reader{
		state: newFrameworkState(), roots: newRootHistory(), replayer: replay,
		summary: Summary{States: map[string]int{}}, legacyNonces: map[string]bool{},
	}
}

// Summary returns the counts so far.
func (r *Reader) Summary() Summary {
	s := r.summary
	s.Last = r.state.head.String()
	return s
}

// Root returns the Merkle root over all entries read so far, which the next signature signs.
func (r *Reader) Root() ledger.Digest { return r.roots.currentTree().Root() }

// Entry reads the next entry. The first one must have seqno 1. The event is nil if the entry does
// not concern governance. Nothing of e is kept.
func (r *Reader) Entry(ctx context.Context, e *ledger.Entry) (*Event, error) {
	return r.EntryWithLeaf(ctx, e, e.Leaf(), nil)
}

// EntryWithLeaf does the same as Entry, for a caller that has the entry's leaf already. tree is
// nil, or the table in a signature transaction. It saves hashing if it extends the reader's tree,
// and is ignored otherwise.
func (r *Reader) EntryWithLeaf(ctx context.Context, e *ledger.Entry, leaf ledger.Digest,
	tree *merkle.Table) (*Event, error) {
	id := e.ID()
	if head := r.state.head; id.Seqno != head.Seqno+1 || id.View < head.View ||
		id.View == 0 || e.IsSnapshot {
		return nil, fmt.Errorf("%w: %v comes after %v", ErrOrder, id, head)
	}
	r.roots.adoptTable(tree)
	var ev *Event
	if hasGovernance(id, e.Public.Writes) || receipt.IsSignature(e.Public.Writes) {
		var err error
		if ev, err = r.checkEntry(ctx, e); err != nil {
			return nil, err
		}
	}
	if err := r.applyEntry(e, leaf); err != nil {
		return nil, err
	}
	if ev != nil {
		r.countEvent(ev)
	}
	return ev, nil
}

// checkEntry checks an entry against the state before it. The event is nil if there is nothing to
// report.
func (r *Reader) checkEntry(ctx context.Context, e *ledger.Entry) (*Event, error) {
	tx := r.state.store.Begin()
	defer tx.Release()
	id := e.ID()
	x := &entryCheck{r: r, ctx: ctx, tx: tx, id: id, ws: e.Public.Writes, event: &Event{
		ID: id.String(),
	}}
	if x.buildEvent(); x.isReportable() {
		x.event.Sentences = x.buildSentences()
		x.nameOwners()
	}
	if err := errors.Join(tx.Err(), x.abortErr); err != nil || !x.isReportable() {
		return nil, err
	}
	return x.event, nil
}

// routineTables are the framework's tables that signatures and the application's transactions
// write. No check but checkSignedRoot may depend on a write to one of them.
var routineTables = []string{
	txtime.Table, receipt.SignaturesTable, receipt.COSESignaturesTable, receipt.TreeTable,
}

// hasGovernance reports whether an entry needs checkGovernance. Each of those checks begins with a
// write to one of the framework's other tables, so none can find anything in an entry without one.
func hasGovernance(id ledger.TxID, ws ledger.WriteSet) bool {
	return id.Seqno == 1 || slices.ContainsFunc(ws, func(m ledger.MapWrites) bool {
		return isFrameworkTable(m.Name) && !slices.Contains(routineTables, m.Name)
	})
}

// applyEntry makes an entry part of the state.
func (r *Reader) applyEntry(e *ledger.Entry, leaf ledger.Digest) error {
	r.roots.appendLeaf(leaf)
	r.summary.Entries++
	return r.state.applyWrites(e.ID(), e.Public.Writes)
}

func (r *Reader) countEvent(ev *Event) {
	s := &r.summary
	s.Events++
	s.Discrepancies += len(ev.Discrepancies)
	if ev.Kind == Proposal {
		s.Proposals++
	}
	if ev.State != "" && ev.State != string(tables.Open) {
		s.States[ev.State]++
	}
	if len(ev.Dropped) > 0 {
		s.States[string(tables.Dropped)] += len(ev.Dropped)
	}
	if ev.Replayed {
		s.Replayed++
	}
	if ev.NotRun {
		s.NotRun++
	}
	switch ev.Signature {
	case Verified:
		s.Requests++
	case OlderForm:
		s.Older++
	}
}

// entryCheck checks one ledger entry and builds its event. tx sees the state before it.
type entryCheck struct {
	r     *Reader
	ctx   context.Context
	tx    *kv.Tx
	id    ledger.TxID
	ws    ledger.WriteSet
	event *Event

	digest     []byte   // of the signed request; part of a new proposal's id
	created    []string // proposals that were not there before
	accepted   bool     // this entry accepted a proposal
	closed     bool     // a proposal left the state Open
	reportable bool     // there is something to report
	abortErr   error    // the context ended, or a replay gave no verdict
}

func (x *entryCheck) addDiscrepancy(format string, args ...any) {
	x.event.Discrepancies = append(x.event.Discrepancies,
		printableLine(fmt.Sprintf(format, args...)))
}

func (x *entryCheck) addRemark(format string, args ...any) {
	x.event.Remarks = append(x.event.Remarks, printableLine(fmt.Sprintf(format, args...)))
}

func (x *entryCheck) addEffect(format string, args ...any) {
	x.reportable = true
	x.event.Effects = append(x.event.Effects, printableLine(fmt.Sprintf(format, args...)))
}

func (x *entryCheck) isReportable() bool {
	return x.reportable || len(x.event.Discrepancies) > 0 || len(x.event.Remarks) > 0
}

// buildEvent builds the event.
func (x *entryCheck) buildEvent() {
	x.event.Kind = Service
	root := x.checkSignedRoot()
	if hasGovernance(x.id, x.ws) {
		x.checkGovernance()
	}
	if root != "" {
		x.r.lastSignature = signaturePoint{x.id, root}
	}
}

// checkGovernance describes what the entry does to the framework's tables, and checks its right.
func (x *entryCheck) checkGovernance() {
	x.checkTablesKnown()
	req := x.checkRequest()
	x.checkProposals(req)
	x.checkAcks()
	x.checkMemberRoots()
	x.checkFollowerKeys()
	x.checkRevocations()
	x.checkCallerNaming()
	x.checkApprovals()
	x.checkAuthorityRequest()
	x.describeEffects()
	if x.id.Seqno == 1 {
		x.event.Kind, x.reportable = Genesis, true
		x.checkGenesis()
	}
	if x.event.Kind == Recovery {
		x.checkRecovery()
	}
	x.checkAuthority()
	x.checkCertAuthority()
}

// checkSignedRoot returns the root in a signature transaction, and compares it with that of the
// entries. If they differ, proposal ids prove nothing either.
func (x *entryCheck) checkSignedRoot() string {
	if !receipt.IsSignature(x.ws) {
		return ""
	}
	_, signed, err := prefix.StatedRoot(x.ws)
	if err != nil {
		table := receipt.SignaturesTable
		if _, byNode := x.ws.Single(table); !byNode {
			table = receipt.COSESignaturesTable
		}
		x.addDiscrepancy("the row of %s cannot be read: %v", table, err)
		return ""
	}
	if root := x.r.roots.currentTree().Root(); signed != root.Hex() && !x.r.rootMismatch {
		x.r.rootMismatch = true
		x.addDiscrepancy(
			"it signs root %.64s, the entries before it have root %s: see ledger verify",
			signed, root.Hex())
	}
	return signed
}

// checkTablesKnown looks for framework tables that no known version has.
func (x *entryCheck) checkTablesKnown() {
	for i := range x.ws {
		name := x.ws[i].Name
		if _, known := tables.Find(name); isFrameworkTable(name) && !known &&
			!tables.OnlyInCCF(name) {
			x.addRemark("the table %.200s is of the framework by its name, but not known", name)
		}
	}
}

// checkGenesis reads the first entry, which has the rules for everything after it.
func (x *entryCheck) checkGenesis() {
	b, ok := x.ws.Single(tables.Constitution)
	var text string
	switch {
	case !ok:
		x.addDiscrepancy("the first entry has no constitution")
	case jsondoc.Unmarshal(b, &text) != nil || text == "":
		x.addDiscrepancy("the constitution in the first entry is not a JSON string")
	}
}

// rowBefore returns a row before this entry.
func (x *entryCheck) rowBefore(table, key string) ([]byte, bool) {
	return x.tx.Map(table).Get([]byte(key))
}

// writtenRow returns a row that this entry writes.
func (x *entryCheck) writtenRow(table, key string) ([]byte, bool) {
	m, _ := x.ws.Map(table)
	for _, w := range m.Writes {
		if string(w.Key) == key {
			return w.Value, true
		}
	}
	return nil, false
}

// rowAfter returns a row after this entry.
func (x *entryCheck) rowAfter(table, key string) ([]byte, bool) {
	if b, ok := x.writtenRow(table, key); ok {
		return b, true
	}
	m, _ := x.ws.Map(table)
	for _, k := range m.Removes {
		if string(k) == key {
			return nil, false
		}
	}
	return x.rowBefore(table, key)
}

// decodeRow decodes a JSON row, and reports one that is not JSON.
func (x *entryCheck) decodeRow(table, key string, b []byte, v any) bool {
	if err := jsondoc.Unmarshal(b, v); err != nil {
		x.addDiscrepancy("row %.80q of %s cannot be read: %v", key, table, err)
		return false
	}
	return true
}

// configBefore returns the configuration of the service before this entry. A row that cannot be
// read counts as absent, as on the service: half of it would mean something else. It was reported
// when it was written.
func (x *entryCheck) configBefore() tables.ServiceConfig {
	var c tables.ServiceConfig
	if b, ok := x.rowBefore(tables.ServiceConfigTable, ledger.SingleKey); ok &&
		jsondoc.Unmarshal(b, &c) != nil {
		return tables.ServiceConfig{}
	}
	return c
}

func (x *entryCheck) serviceInfo(
	readRow func(table, key string) ([]byte, bool)) (s tables.ServiceInfo) {
	if b, ok := readRow(tables.ServiceInfoTable, ledger.SingleKey); ok {
		_ = jsondoc.Unmarshal(b, &s) // describeEffects reports an unreadable row when it is written
	}
	return s
}
