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

// A ballot that runs again gets a quarter of the time it had before, but at least minRerunTimeout,
// and after maxBallotRuns runs none. So the sum stays close to the first limit. With less than a
// step of the coarsest clock, a ballot could time out as soon as it begins.
const (
	rerunTimeoutDivisor = 4
	minRerunTimeout     = 4 * time.Millisecond
	maxBallotRuns       = 12
)

// Bounds of the reads that are tracked for one script: their number, and the bytes of each key. If
// a script exceeds one, its result is not cached.
const (
	maxCachedReads    = 4096
	maxCachedKeyBytes = 1 << 10
)

// ScriptCache caches the results of members' scripts while one request runs several times, as it
// does after each conflict. A result is valid as long as nothing changed that the script had read.
// Then running the script again would give the same. So the slowest script runs once, and the rest
// of the request is quick enough to run between two changes by others.
//
// A ballot whose results do not stay valid gets less time at each run, and in the end none. It
// reads rows that change faster than it decides, and would keep everybody from voting. It then
// fails like a ballot that does not end.
//
// It runs scripts for one request, one at a time. Scripts that may write always run,
// because their writes are needed.
type ScriptCache struct {
	runner  Scripts
	results map[scriptKey]*cachedResult
}

// NewScriptCache returns the scripts of one request.
func NewScriptCache(r Scripts) *ScriptCache {
	return &ScriptCache{runner: r, results: map[scriptKey]*cachedResult{}}
}

// scriptKey identifies a script by its position. Its text can change.
type scriptKey struct{ name, export string }

// cachedResult is the result of a script, and the reads on which it depends.
type cachedResult struct {
	script   api.Script
	args     []any
	view     ledger.View
	reads    map[keyRead]ledger.Seqno // nil if unknown
	record   api.Record               // the inputs that it took, and its usage
	value    api.Value
	err      error
	runs     int
	timedOut bool // it ran out of time, and does not run again
}

// keyRead is a row that a script read, or a whole table.
type keyRead struct {
	table, key string
	wholeTable bool
}

// Run returns a cached result if it is valid, and runs the script otherwise.
func (s *ScriptCache) Run(ctx context.Context, script api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if h.Access != api.GovRO {
		return s.runner.Run(ctx, script, args, h, l)
	}
	key := scriptKey{script.Name, script.Export}
	cached := s.results[key]
	if cached == nil || !cached.matchesCall(script, args) {
		cached = &cachedResult{script: script, args: args}
		s.results[key] = cached
	}
	switch {
	case cached.timedOut || cached.isValid(h.Tx):
	case script.Export == ballotExport && !cached.shortenTimeout(&l):
		cached.record.Usage.Aborted = true
		cached.timedOut, cached.value, cached.err = true, api.Value{},
			&api.ScriptError{Reason: "it reads data that changes all the time", TimedOut: true}
	default:
		cached.runTracked(ctx, s.runner, h, l)
	}
	if h.Record != nil {
		*h.Record = cached.record
	}
	return cached.value, cached.err
}

// matchesCall reports whether the script and its arguments are the same.
func (c *cachedResult) matchesCall(s api.Script, args []any) bool {
	return c.script.Source == s.Source && reflect.DeepEqual(c.script.Fields, s.Fields) &&
		reflect.DeepEqual(c.args, args)
}

// shortenTimeout reduces the time of a ballot that runs again. It returns false if none is left.
func (c *cachedResult) shortenTimeout(l *api.Limits) bool {
	if c.runs == 0 {
		return true
	}
	if l.TotalTime == 0 {
		l.TotalTime = l.Time
	}
	for range c.runs {
		l.TotalTime = max(l.TotalTime/rerunTimeoutDivisor, minRerunTimeout)
	}
	return c.runs < maxBallotRuns
}

// runTracked runs the script and records what it reads.
func (c *cachedResult) runTracked(ctx context.Context, r Scripts, h *api.Host, l api.Limits) {
	watched := *h
	touched, untracked := map[keyRead]struct{}{}, false
	watched.OnTableAccess = func(_, table string, key []byte) {
		untracked = untracked || len(touched) > maxCachedReads || len(key) > maxCachedKeyBytes
		if !untracked {
			touched[keyRead{table, string(key), key == nil}] = struct{}{}
		}
	}
	c.runs++
	c.value, c.err = r.Run(ctx, c.script, c.args, &watched, l)
	c.reads = nil
	if h.Record != nil {
		c.record = *h.Record
	}
	// The end of its steps is a result like any other: with other rows it may need fewer.
	used := c.record.Usage
	var s *api.ScriptError
	failed := errors.As(c.err, &s)
	switch {
	case used.Aborted, failed && s.TimedOut && !used.OutOfSteps:
		c.timedOut = c.script.Export == ballotExport
	case c.err != nil && !failed, ctx.Err() != nil, untracked, len(touched) > maxCachedReads:
	default:
		c.recordReads(h.Tx, touched)
	}
}

// recordReads records the versions of what was read, unless they have changed already.
func (c *cachedResult) recordReads(tx *kv.Tx, touched map[keyRead]struct{}) {
	reads := make(map[keyRead]ledger.Seqno, len(touched))
	for r := range touched {
		seqno, ok := r.currentVersion(tx)
		if !ok {
			return
		}
		reads[r] = seqno
	}
	c.view, c.reads = tx.SnapshotID().View, reads
}

// isValid reports whether the script would read the same again. Like running the script, this makes
// the request depend on the rows. In another view the same number can stand for another
// transaction.
func (c *cachedResult) isValid(tx *kv.Tx) bool {
	if c.reads == nil || c.view != tx.SnapshotID().View {
		return false
	}
	for r, was := range c.reads {
		if is, ok := r.currentVersion(tx); !ok || is != was {
			return false
		}
	}
	return true
}

// currentVersion returns the transaction that wrote what is read, 0 if there is none. It returns
// false if no number stands for that state. The request's own writes are the same at each run.
func (r keyRead) currentVersion(tx *kv.Tx) (ledger.Seqno, bool) {
	if r.wholeTable {
		return tx.Map(r.table).Modified()
	}
	seqno, _ := tx.Map(r.table).Version([]byte(r.key))
	return seqno, true
}
