package governance

import (
	"context"
	"errors"
	"reflect"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// ballotExport is the export that marks a script as a ballot.
const ballotExport = "vote"

// A ballot that runs again gets a quarter of the time it had before, but at least leastTime, and
// after maxRuns runs none. So the sum stays close to the first limit. With less than a step of the
// coarsest clock, a ballot could time out as soon as it begins.
const (
	shrink    = 4
	leastTime = 4 * time.Millisecond
	maxRuns   = 12
)

// maxCachedReads is the number of reads that are remembered for one script. If a script reads more,
// its answer is not kept.
const maxCachedReads = 4096

// ScriptCache keeps the answers of members' scripts while one request runs several times, as it
// does after each conflict. An answer is valid as long as nothing changed that the script had read.
// Then running the script again would give the same. So the slowest script runs once, and the rest
// of the request is quick enough to run between two changes by others.
//
// A ballot whose answers do not stay valid gets less time at each run, and in the end none. It
// reads rows that change faster than it decides, and would keep everybody from voting. It then
// fails like a ballot that does not end.
//
// It runs scripts for one request, one at a time. Scripts that may write always run,
// because their writes are needed.
type ScriptCache struct {
	runner Scripts
	known  map[scriptKey]*cachedResult
}

// NewScriptCache returns the scripts of one request.
func NewScriptCache(r Scripts) *ScriptCache {
	return &ScriptCache{runner: r, known: map[scriptKey]*cachedResult{}}
}

// scriptKey identifies a script by its position. Its text can change.
type scriptKey struct{ name, export string }

// cachedResult is the result of a script, and the reads on which it depends.
type cachedResult struct {
	script api.Script
	args   []any
	state  ledger.View
	reads  map[keyRead]ledger.Seqno // nil if unknown
	record api.Record               // the inputs that it took, and its usage
	value  api.Value
	err    error
	runs   int
	final  bool // it ran out of time, and does not run again
}

// keyRead is a row that a script read, or a whole table.
type keyRead struct {
	table, key string
	whole      bool
}

// Run returns a kept answer if it is valid, and runs the script otherwise.
func (s *ScriptCache) Run(ctx context.Context, script api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if h.Access != api.GovRO {
		return s.runner.Run(ctx, script, args, h, l)
	}
	at := scriptKey{script.Name, script.Export}
	a := s.known[at]
	if a == nil || !a.answers(script, args) {
		a = &cachedResult{script: script, args: args}
		s.known[at] = a
	}
	switch {
	case a.final || a.stands(h.Tx):
	case script.Export == ballotExport && !a.shorten(&l):
		a.record.Usage.Aborted = true
		a.final, a.value, a.err = true, api.Value{},
			&api.ScriptError{Reason: "it reads data that changes all the time", TimedOut: true}
	default:
		a.ask(ctx, s.runner, h, l)
	}
	if h.Record != nil {
		*h.Record = a.record
	}
	return a.value, a.err
}

// answers reports whether the script and its arguments are the same.
func (a *cachedResult) answers(s api.Script, args []any) bool {
	return a.script.Source == s.Source && reflect.DeepEqual(a.script.Fields, s.Fields) &&
		reflect.DeepEqual(a.args, args)
}

// shorten reduces the time of a ballot that runs again. It returns false if none is left.
func (a *cachedResult) shorten(l *api.Limits) bool {
	if a.runs == 0 {
		return true
	}
	if l.Most == 0 {
		l.Most = l.Time
	}
	for range a.runs {
		l.Most = max(l.Most/shrink, leastTime)
	}
	return a.runs < maxRuns
}

// ask runs the script and notes what it reads.
func (a *cachedResult) ask(ctx context.Context, r Scripts, h *api.Host, l api.Limits) {
	watched := *h
	touched := map[keyRead]struct{}{}
	watched.Touch = func(_, table string, key []byte) {
		if len(touched) <= maxCachedReads {
			touched[keyRead{table, string(key), key == nil}] = struct{}{}
		}
	}
	a.runs++
	a.value, a.err = r.Run(ctx, a.script, a.args, &watched, l)
	a.reads = nil
	if h.Record != nil {
		a.record = *h.Record
	}
	// The end of its steps is an answer like any other: with other rows it may need fewer.
	used := a.record.Usage
	var s *api.ScriptError
	failed := errors.As(a.err, &s)
	switch {
	case used.Aborted, failed && s.TimedOut && !used.OutOfSteps:
		a.final = a.script.Export == ballotExport
	case a.err != nil && !failed, ctx.Err() != nil, len(touched) > maxCachedReads:
	default:
		a.note(h.Tx, touched)
	}
}

// note records the versions of what was read, unless they have changed already.
func (a *cachedResult) note(tx *kv.Tx, touched map[keyRead]struct{}) {
	reads := make(map[keyRead]ledger.Seqno, len(touched))
	for r := range touched {
		seqno, ok := r.version(tx)
		if !ok {
			return
		}
		reads[r] = seqno
	}
	a.state, a.reads = tx.SnapshotID().View, reads
}

// stands reports whether the script would read the same again. Like running the script, this makes
// the request depend on the rows. In another view the same number can stand for another
// transaction.
func (a *cachedResult) stands(tx *kv.Tx) bool {
	if a.reads == nil || a.state != tx.SnapshotID().View {
		return false
	}
	for r, was := range a.reads {
		if is, ok := r.version(tx); !ok || is != was {
			return false
		}
	}
	return true
}

// version returns the transaction that wrote what is read, 0 if there is none. It returns false if
// no number stands for that state. The request's own writes are the same at each run.
func (r keyRead) version(tx *kv.Tx) (ledger.Seqno, bool) {
	if r.whole {
		return tx.Map(r.table).Modified()
	}
	seqno, _ := tx.Map(r.table).Version([]byte(r.key))
	return seqno, true
}
