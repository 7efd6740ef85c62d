// inspect.go runs the request of a committed transaction again. It rebuilds the tables from the
// ledger up to the transaction before, private ones with members' recovery keys. The application is
// the one in these tables, and the request is the one that the development service stored in its
// journal. The report has all that the application prints, throws, reads and writes, and compares
// its writes with the ledger's.
//
// The original transaction may have run on an older snapshot. But nothing that it read had changed
// since, or it would not have been committed.

package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/js-apps/erasure"
	"concordat/js-apps/events"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/txtime"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/serve/endpoints/js"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/models"
)

// ErrUnknown means that the ledger does not have the transaction.
var ErrUnknown = errors.New("the ledger does not hold this transaction")

// ErrUnsigned means that the ledger has it, but no signature covers it yet.
var ErrUnsigned = errors.New("the transaction is not signed yet")

// Options select the transaction to run again.
type Options struct {
	ID           ledger.TxID
	Ledger       []string // directories of one ledger
	RecoveryKeys [][]byte // private encryption keys of members, PEM
	// Event is the request, nil if the journal does not have it. The report then has only what the
	// ledger says.
	Event *Event
}

// Rerun is the report about a transaction.
type Rerun struct {
	TxID    string           `json:"transaction_id"`
	Request *RecordedRequest `json:"request,omitempty"`
	// Missing says why the request was not run again, "" if it was.
	Missing string       `json:"missing,omitempty"`
	Run     *Run         `json:"run,omitempty"`
	Written []Write      `json:"written"` // in the ledger
	Claims  string       `json:"claims_digest,omitempty"`
	Same    bool         `json:"same"`
	Differs []Difference `json:"differences,omitempty"`
}

// RecordedRequest is the request, as the journal stored it.
type RecordedRequest struct {
	Time   time.Time `json:"time"`
	Method string    `json:"method"`
	Path   string    `json:"path"`
	Route  string    `json:"route"`
	Caller string    `json:"caller,omitempty"`
	Status int       `json:"status"`
	// App is the transaction that deployed the application.
	App  ledger.Seqno `json:"app_deployed_at"`
	Body string       `json:"body,omitempty"`
}

// Run has the results of the second run.
type Run struct {
	Status    int      `json:"status"`
	Body      string   `json:"body,omitempty"`
	Console   []Line   `json:"console"`
	Exception *Failure `json:"exception,omitempty"`
	Accesses  []Access `json:"accesses"` // of tables, in order
	Claims    string   `json:"claims_digest,omitempty"`
	Micros    int64    `json:"micros"`
	More      int      `json:"more_accesses,omitempty"`
}

// Access is an operation of a script on a table.
type Access struct {
	Operation string  `json:"operation"`
	Table     string  `json:"table"`
	Key       string  `json:"key,omitempty"`
	Value     *string `json:"value,omitempty"` // the key's value at that time
}

// Write is a row that a transaction wrote; Value is nil for a removed row.
type Write struct {
	Table  string  `json:"table"`
	Key    string  `json:"key"`
	Value  *string `json:"value"`
	Before *string `json:"before,omitempty"` // nil for a new row
}

// Difference is a row that only one of the two runs wrote, or that they wrote differently.
type Difference struct {
	Table  string  `json:"table,omitempty"`
	Key    string  `json:"key,omitempty"`
	Ledger *string `json:"ledger"`
	Run    *string `json:"run"`
}

// Run finds a transaction in the ledger and runs its request again.
func (o Options) Run(ctx context.Context) (*Rerun, error) {
	var p *ledgerPrefix
	err := withLedger(o.Ledger, func(d *chunk.Dir) (err error) {
		if first := d.First(); first > 1 {
			return fmt.Errorf("the ledger begins with entry %d: the tables can only be rebuilt from the first one on", first)
		}
		p, err = replayLedger(ctx, d, o.ID, o.RecoveryKeys)
		return err
	})
	if err != nil {
		return nil, err
	}
	defer p.state.Close()
	r := &Rerun{TxID: o.ID.String(), Written: p.writtenRows()}
	if !p.entry.Public.Claims.IsZero() {
		r.Claims = p.entry.Public.Claims.Hex()
	}
	switch {
	case o.Event == nil:
		r.Missing = p.explainMissingRequest()
	default:
		err = r.rerunRequest(ctx, p, o.Event)
	}
	return r, err
}

// explainMissingRequest says what kind of transaction it is, if the journal does not have its
// request.
func (p *ledgerPrefix) explainMissingRequest() string {
	for _, w := range p.writes {
		switch w.Name {
		case tables.SignaturesTable, tables.CoseSignaturesTable:
			return "it is a signature of the service, not a request"
		case frontend.ProofsTable:
			return "it proves a read or a refusal, whose request was not kept"
		case tables.ProposalsTable, tables.ProposalsInfoTable:
			return "it is a request of governance: `concordat ledger show DIR --governance --replay` runs those again"
		}
	}
	if _, ok := p.writes.Map(erasure.SubjectsTable); ok {
		return "it adds or erases a subject, and `concordat dev` keeps no request that uses erasable data"
	}
	if !slices.ContainsFunc(p.writes, func(w ledger.MapWrites) bool {
		return !isFrameworkTable(w.Name)
	}) {
		return "the service wrote it itself, without a request"
	}
	return "its request was not kept: `concordat dev` keeps those to the JavaScript app that wrote something, the newest of them, unless they used erasable data"
}

// isFrameworkTable reports whether a table belongs to the service or its governance.
func isFrameworkTable(table string) bool {
	table = strings.TrimPrefix(table, "public:")
	return strings.HasPrefix(table, "ccf.gov.") || strings.HasPrefix(table, "ccf.internal.")
}

// recordedHost returns the node's services as the request of an event saw them.
func recordedHost(p *ledgerPrefix, e *Event) native.Host {
	verifiers := cluster.Verifiers(attest.FormatSNP, func() time.Time { return e.Time })
	return native.Host{
		Consensus: replayConsensus{p, e.Call.Committed}, SNP: cluster.ScriptVerifier(verifiers),
		NodeID: e.Call.NodeID,
		ServiceKeys: func() ([][]byte, error) {
			if e.Call.ServiceKeys == nil {
				return nil, errors.New("the recorded request got no keys of the service")
			}
			return e.Call.ServiceKeys, nil
		},
	}
}

// rerunRequest runs the request on the state before the transaction, and fills the report.
func (r *Rerun) rerunRequest(ctx context.Context, p *ledgerPrefix, e *Event) error {
	c := e.Call
	tx := p.state.Begin()
	defer tx.Release()
	r.Request = &RecordedRequest{
		Time: e.Time, Method: e.Method, Path: e.Path, Route: c.Route, Caller: e.Caller,
		Status: e.Status, Body: textOrHex(c.Request.Body),
	}
	var ok bool
	if r.Request.App, ok = lastWrite(tx, c.Tables.Modules); !ok {
		return fmt.Errorf("there was no app at %s: table %s does not exist",
			r.TxID, c.Tables.Modules)
	}
	options := api.DefaultOptions()
	if row, ok := tx.Map(c.Tables.Options).Get(tables.Z8); ok {
		options, _ = js.ParseOptions(row) // the defaults, where it cannot be read
	}
	run := &Run{Console: []Line{}, Accesses: []Access{}}
	host := &api.Host{Tx: tx, Access: api.AppRW, Log: run.recordLog, WebGlobals: c.Web}
	js.New(js.Config{Host: recordedHost(p, e)}).ProvideServices(host)
	host.Time = recordedTime{tx, txtime.Written(p.writes)}
	if c.ReadOnly {
		host.Access = api.AppRO
	}
	if c.Indexed {
		host.Index = api.Offline{}
	}
	if c.Inferred != nil {
		host.Models = &recordedInferences{c.Inferred}
	}
	host.OnTableAccess = func(operation, table string, key []byte) {
		run.recordAccess(host, operation, table, key)
	}
	apps := api.NewApps()
	defer apps.Close()
	start := time.Now()
	endpoint := api.Endpoint{
		Module: c.Module, Function: c.Function, Method: c.Request.Method,
		Route: c.Route, ReuseKey: c.Reuse, Await: c.Await,
	}
	out, err := apps.Call(ctx, endpoint, tableModules{tx.Map(c.Tables.Modules)},
		options, c.Request, host)
	if err != nil {
		return err
	}
	run.Micros = time.Since(start).Microseconds()
	run.recordResponse(out)
	r.Run = run
	return r.compareRuns(p, c, out, tx.WriteSet())
}

// tableModules reads the application's modules from their table.
type tableModules struct{ table *kv.Map }

// Version implements api.ModuleSource. There is only one version.
func (tableModules) Version() string { return "1" }

// Module implements api.ModuleSource.
func (m tableModules) Module(name string) ([]byte, bool) { return m.table.Get([]byte(name)) }

// recordedInferences answers concordat.models as in the first run.
type recordedInferences struct{ responses []json.RawMessage }

// Infer implements api.ModelsView.
func (m *recordedInferences) Infer(context.Context, string, []byte) (answer []byte, err error) {
	if len(m.responses) > 0 {
		answer, m.responses = m.responses[0], m.responses[1:]
	}
	if answer == nil || string(answer) == "null" {
		return nil, errors.New("the first run got no answer here")
	}
	return answer, nil
}

// recordLog adds the script's output to the report.
func (r *Run) recordLog(level slog.Level, tag, msg string) {
	if tag == "app" && len(r.Console) < js.MaxLines {
		r.Console = append(r.Console, Line{Time: time.Now(), Level: LevelName(level), Text: msg})
	}
}

// maxAccesses bounds the report about a script that reads without end.
const maxAccesses = 1000

func (r *Run) recordAccess(h *api.Host, operation, table string, key []byte) {
	if len(r.Accesses) == maxAccesses {
		r.More++
		return
	}
	a := Access{Operation: operation, Table: table, Key: textOrHex(key)}
	if operation == "get" {
		if v, ok := h.Tx.Map(table).Get(key); ok {
			shown := textOrHex(v)
			a.Value = &shown
		}
	}
	r.Accesses = append(r.Accesses, a)
}

func (r *Run) recordResponse(out *api.Response) {
	r.Status, r.Body = out.Status, textOrHex(out.Body)
	if out.Claims != nil {
		r.Claims = out.Claims.Hex()
	}
	if f := out.Error; f != nil {
		r.Status = 500
		r.Exception = &Failure{Message: f.HTTPMessage}
		if f.Details != nil {
			r.Exception.Reason, r.Exception.Trace = f.Details.Reason, f.Details.Trace
		}
	}
}

// compareRuns compares the second run with the ledger.
func (r *Rerun) compareRuns(p *ledgerPrefix, c *Call, out *api.Response,
	writes ledger.WriteSet) (err error) {
	var claims ledger.Digest
	if !appliesWrites(out) {
		writes = nil
	} else if out.Claims != nil {
		claims = *out.Claims
	}
	r.compareWrites(writes)
	if len(c.Proven) > 0 {
		err = r.compareAnswer(p, c.Proven, out, claims)
	} else {
		r.compareClaims(p, claims)
	}
	r.Same = err == nil && len(r.Differs) == 0
	return err
}

// compareWrites compares the writes of both runs.
func (r *Rerun) compareWrites(rerunWrites ledger.WriteSet) {
	ours := map[[2]string]*string{}
	for _, w := range listWrites(rerunWrites, nil) {
		ours[[2]string{w.Table, w.Key}] = w.Value
	}
	for _, w := range r.Written {
		if isTimekeeping(w) {
			delete(ours, [2]string{w.Table, w.Key}) // the script may have cancelled that job
			continue
		}
		if w.Table == models.RecordsTable || w.Table == frontend.ProofsTable ||
			w.Table == events.OriginsTable || strings.HasPrefix(w.Table, idempotency.Table) {
			continue // the node wrote it, not the script
		}
		at := [2]string{w.Table, w.Key}
		v, ok := ours[at]
		if !ok || !equalValues(v, w.Value) {
			r.Differs = append(r.Differs, Difference{
				w.Table, w.Key, diffValue(w.Value, true), diffValue(v, ok),
			})
		}
		delete(ours, at)
	}
	for _, w := range listWrites(rerunWrites, nil) {
		if v, ok := ours[[2]string{w.Table, w.Key}]; ok {
			r.Differs = append(r.Differs, Difference{w.Table, w.Key, nil, diffValue(v, true)})
		}
	}
}

func (r *Rerun) compareClaims(p *ledgerPrefix, claims ledger.Digest) {
	if p.isPadded && claims.IsZero() {
		return // the node has drawn a random digest
	}
	if first := p.entry.Public; first.Claims != claims &&
		first.Claims != ledger.Stamp(claims, first.CommitEvidenceDigest) {
		a, b := first.Claims.Hex(), claims.Hex()
		r.Differs = append(r.Differs, Difference{Table: "claims digest", Ledger: &a, Run: &b})
	}
}

// diffValue returns a value of a difference; nil means "not written".
func diffValue(v *string, written bool) *string {
	if v == nil && written {
		removed := "(removed)"
		return &removed
	}
	return v
}

func equalValues(a, b *string) bool {
	return a == nil && b == nil || a != nil && b != nil && *a == *b
}

// writtenRows returns the rows that the transaction wrote, with what they were before it.
func (p *ledgerPrefix) writtenRows() []Write {
	tx := p.state.Begin()
	defer tx.Release()
	return listWrites(p.writes, func(table string, key []byte) *string {
		v, ok := tx.Map(table).Get(key)
		if !ok {
			return nil
		}
		shown := textOrHex(v)
		return &shown
	})
}

// listWrites returns the rows of a write set, in order. before may be nil.
func listWrites(ws ledger.WriteSet, before func(table string, key []byte) *string) []Write {
	if before == nil {
		before = func(string, []byte) *string { return nil }
	}
	list := []Write{}
	for _, m := range ws {
		first := len(list)
		for _, w := range m.Writes {
			v := textOrHex(w.Value)
			list = append(list, Write{m.Name, textOrHex(w.Key), &v, before(m.Name, w.Key)})
		}
		for _, k := range m.Removes {
			list = append(list, Write{m.Name, textOrHex(k), nil, before(m.Name, k)})
		}
		slices.SortStableFunc(list[first:], func(a, b Write) int {
			return bytes.Compare([]byte(a.Key), []byte(b.Key))
		})
	}
	return list
}

// textOrHex returns bytes for people: readable text unchanged, anything else in hex. Different
// bytes always look different.
func textOrHex(b []byte) string {
	if !utf8.Valid(b) || bytes.HasPrefix(b, []byte("0x")) ||
		bytes.ContainsFunc(b, func(r rune) bool {
			return r < 0x20 && r != '\n' && r != '\r' && r != '\t'
		}) {
		return fmt.Sprintf("0x%x", b)
	}
	return string(b)
}

// replayConsensus answers ccf.consensus as in the first run.
type replayConsensus struct {
	prefix    *ledgerPrefix
	committed ledger.TxID
}

// LastCommitted implements api.ConsensusView.
func (v replayConsensus) LastCommitted() ledger.TxID { return v.committed }

// Status implements api.ConsensusView.
func (v replayConsensus) Status(id ledger.TxID) (string, error) {
	at, ok := v.ViewAt(id.Seqno)
	switch {
	case !ok && id.View < v.prefix.entry.View:
		return "Invalid", nil
	case !ok:
		return "Unknown", nil
	case at != id.View:
		return "Invalid", nil
	case id.Seqno <= v.committed.Seqno:
		return "Committed", nil
	}
	return "Pending", nil
}

// ViewAt implements api.ConsensusView.
func (v replayConsensus) ViewAt(seqno ledger.Seqno) (view ledger.View, ok bool) {
	if seqno == 0 || seqno >= v.prefix.entry.Seqno {
		return 0, false
	}
	for _, s := range v.prefix.views {
		if s.first <= seqno {
			view, ok = s.view, true
		}
	}
	return view, ok
}
