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
)

// ErrOrder: an entry does not follow the one before it. Nothing can be told from there on.
var ErrOrder = errors.New("the entries do not follow each other")

// Reader turns entries into events. One goroutine uses it.
type Reader struct {
	state   *state
	roots   roots
	replay  Replayer
	summary Summary
	cut     bool // a signed root differs from that of the entries
	signed  signedAt
	older   map[string]bool // signature halves that identify proposals of the older form
}

// New returns a reader. replay may be nil: then scripts are not run again.
func New(replay Replayer) *Reader {
	return &Reader{
		state: newState(), roots: newRoots(), replay: replay,
		summary: Summary{States: map[string]int{}}, older: map[string]bool{},
	}
}

// Summary returns the counts so far.
func (r *Reader) Summary() Summary {
	s := r.summary
	s.Last = r.state.head.String()
	return s
}

// Root returns the Merkle root over all entries read so far, which the next signature signs.
func (r *Reader) Root() ledger.Digest { return r.roots.now().Root() }

// Entry reads the next entry. The first one must have seqno 1. The event is nil if the entry does
// not concern governance. Nothing of e is kept.
func (r *Reader) Entry(ctx context.Context, e *ledger.Entry) (*Event, error) {
	return r.Hashed(ctx, e, e.Leaf(), nil)
}

// Hashed does the same as Entry, for a caller that has the entry's leaf already. tree is nil,
// or the table in a signature transaction. It saves hashing if it fits, and is ignored otherwise.
func (r *Reader) Hashed(ctx context.Context, e *ledger.Entry, leaf ledger.Digest,
	tree *merkle.Table) (*Event, error) {
	id := e.ID()
	if head := r.state.head; id.Seqno != head.Seqno+1 || id.View < head.View ||
		id.View == 0 || e.IsSnapshot {
		return nil, fmt.Errorf("%w: %v comes after %v", ErrOrder, id, head)
	}
	r.roots.adopt(tree)
	var ev *Event
	if id.Seqno == 1 || slices.ContainsFunc(e.Public.Writes, ofFramework) {
		var err error // all checks are about the framework's tables
		if ev, err = r.event(ctx, e); err != nil {
			return nil, err
		}
	}
	if err := r.advance(e, leaf); err != nil {
		return nil, err
	}
	if ev != nil {
		r.count(ev)
	}
	return ev, nil
}

// event checks an entry against the state before it. The event is nil if there is nothing to tell.
func (r *Reader) event(ctx context.Context, e *ledger.Entry) (*Event, error) {
	tx := r.state.store.Begin()
	defer tx.Release()
	id := e.ID()
	x := &entry{r: r, ctx: ctx, tx: tx, id: id, ws: e.Public.Writes, event: &Event{ID: id.String()}}
	if x.read(); x.notable() {
		x.event.Sentences = x.sentences()
	}
	if err := errors.Join(tx.Err(), x.stopped); err != nil || !x.notable() {
		return nil, err
	}
	return x.event, nil
}

func ofFramework(m ledger.MapWrites) bool { return framework(m.Name) }

// advance makes an entry part of the state.
func (r *Reader) advance(e *ledger.Entry, leaf ledger.Digest) error {
	r.roots.append(leaf)
	r.summary.Entries++
	return r.state.apply(e.ID(), e.Public.Writes)
}

func (r *Reader) count(ev *Event) {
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
	switch ev.Signature {
	case Verified:
		s.Requests++
	case OlderForm:
		s.Older++
	}
}

// entry is one entry while it is read. tx sees the state before it.
type entry struct {
	r     *Reader
	ctx   context.Context
	tx    *kv.Tx
	id    ledger.TxID
	ws    ledger.WriteSet
	event *Event

	digest   []byte   // of the signed request; part of a new proposal's id
	created  []string // proposals that were not there before
	accepted bool     // this entry accepted a proposal
	closed   bool     // a proposal left the state Open
	shown    bool     // there is something to tell
	stopped  error    // the caller wants no more
}

func (x *entry) wrong(format string, args ...any) {
	x.event.Discrepancies = append(x.event.Discrepancies, printable(fmt.Sprintf(format, args...)))
}

func (x *entry) remark(format string, args ...any) {
	x.event.Remarks = append(x.event.Remarks, printable(fmt.Sprintf(format, args...)))
}

func (x *entry) effect(format string, args ...any) {
	x.shown = true
	x.event.Effects = append(x.event.Effects, printable(fmt.Sprintf(format, args...)))
}

func (x *entry) notable() bool {
	return x.shown || len(x.event.Discrepancies) > 0 || len(x.event.Remarks) > 0
}

// read builds the event.
func (x *entry) read() {
	x.event.Kind = Service
	root := x.signedRoot()
	x.documented()
	req := x.request()
	x.proposals(req)
	x.acks()
	x.witnessed()
	x.effects()
	if x.id.Seqno == 1 {
		x.event.Kind, x.shown = Genesis, true
		x.genesis()
	}
	if x.event.Kind == Recovery {
		x.recovery()
	}
	x.unauthorised()
	if root != "" {
		x.r.signed = signedAt{x.id, root}
	}
}

// signedRoot returns the root in a signature transaction, and compares it with that of the entries.
// If they differ, proposal ids prove nothing either.
func (x *entry) signedRoot() string {
	if !receipt.IsSignature(x.ws) {
		return ""
	}
	_, signed, err := prefix.Stated(x.ws)
	if err != nil {
		table := receipt.SignaturesTable
		if _, byNode := x.ws.Single(table); !byNode {
			table = receipt.COSESignaturesTable
		}
		x.wrong("the row of %s cannot be read: %v", table, err)
		return ""
	}
	if root := x.r.roots.now().Root(); signed != root.Hex() && !x.r.cut {
		x.r.cut = true
		x.wrong("it signs root %.64s, the entries before it have root %s: see ledger verify",
			signed, root.Hex())
	}
	return signed
}

// documented looks for framework tables that no known version has.
func (x *entry) documented() {
	for i := range x.ws {
		name := x.ws[i].Name
		if _, known := tables.Find(name); framework(name) && !known && !tables.OnlyInCCF(name) {
			x.remark("the table %.200s is of the framework by its name, but not known", name)
		}
	}
}

// genesis reads the first entry, which has the rules for everything after it.
func (x *entry) genesis() {
	b, ok := x.ws.Single(tables.Constitution)
	var text string
	switch {
	case !ok:
		x.wrong("the first entry has no constitution")
	case jsondoc.Unmarshal(b, &text) != nil || text == "":
		x.wrong("the constitution in the first entry is not a JSON string")
	}
}

// old returns a row before this entry.
func (x *entry) old(table, key string) ([]byte, bool) { return x.tx.Map(table).Get([]byte(key)) }

// written returns a row that this entry writes.
func (x *entry) written(table, key string) ([]byte, bool) {
	m, _ := x.ws.Map(table)
	for _, w := range m.Writes {
		if string(w.Key) == key {
			return w.Value, true
		}
	}
	return nil, false
}

// now returns a row after this entry.
func (x *entry) now(table, key string) ([]byte, bool) {
	if b, ok := x.written(table, key); ok {
		return b, true
	}
	m, _ := x.ws.Map(table)
	for _, k := range m.Removes {
		if string(k) == key {
			return nil, false
		}
	}
	return x.old(table, key)
}

// decode decodes a JSON row, and reports one that is not JSON.
func (x *entry) decode(table, key string, b []byte, v any) bool {
	if err := jsondoc.Unmarshal(b, v); err != nil {
		x.wrong("row %.80q of %s cannot be read: %v", key, table, err)
		return false
	}
	return true
}

// config returns the configuration of the service before this entry. A row that cannot be read
// counts as absent, as on the service: half of it would mean something else. It was reported when
// it was written.
func (x *entry) config() tables.ServiceConfig {
	var c tables.ServiceConfig
	if b, ok := x.old(tables.ServiceConfigTable, ledger.SingleKey); ok &&
		jsondoc.Unmarshal(b, &c) != nil {
		return tables.ServiceConfig{}
	}
	return c
}

func (x *entry) service(rowOf func(table, key string) ([]byte, bool)) (s tables.ServiceInfo) {
	if b, ok := rowOf(tables.ServiceInfoTable, ledger.SingleKey); ok {
		_ = jsondoc.Unmarshal(b, &s) // effects reports an unreadable row when it is written
	}
	return s
}
