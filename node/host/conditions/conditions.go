// Package conditions has a node's one list of the lasting reasons for which it rejects requests
// (docs/spec/node.md). `concordat status`, the console and the alerts read that list.
//
// A part that knows its state is a Source, and derives its condition from the state by which it
// refuses. All other refusals become conditions by lasting, so no part has to remember the list.
// The package starts no goroutine.
package conditions

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/node/nodeapi"
)

const (
	// minStreak is how long a route must be refused without exception before that is a condition.
	minStreak = 3 * time.Second
	// streakTimeout is how long a condition outlasts the time at which the next refusal was due.
	streakTimeout = 15 * time.Second
	// maxPause is the longest time between two refusals of one streak.
	maxPause = 5 * time.Minute
	// maxStreaks bounds the memory. The list is not empty for lack of a further one.
	maxStreaks = 256
)

// remedies has the codes of the refusals that become conditions by lasting. Other codes are left
// out, since an application may choose any text for one.
var remedies = map[string]string{
	"ArchiveUnavailable":         "have its operator check ledger.archive_url",
	"BackupNotFound":             "start another node, or change the interface's redirections",
	"HistoryUnavailable":         "have its operator restore the ledger files that its log names",
	"InsufficientMemory":         "lower the load, or give the node more memory",
	"InternalError":              "have its operator read its log, and check its link to the primary",
	"KeyringUnavailable":         "have its operator read its log, and bring back the keyring's file",
	"ModelBusy":                  "lower the load, or raise the limits under models",
	"ModelNotReady":              "upload the model's file",
	"ModelRefused":               "call the model, and do what the error says",
	"ModelTimeout":               "lower the load, or raise models.timeout",
	"PrimaryNotFound":            "check the interface's redirections, and the links between the nodes",
	"SessionCapExhausted":        "close idle connections, or raise max_open_sessions_soft",
	"TimeUnavailable":            "check the links between the nodes",
	"TooManyEventReaders":        "spread the readers of events over more nodes",
	"TooManyPendingTransactions": "lower the load, and check the links between the nodes",
	"TransactionTooLarge":        "write less in one request, or raise ledger.max_transaction_size",

	"RequestAlreadyForwarded":              "check the links between the nodes",
	"TransactionCommitAttemptsExceedLimit": "let fewer requests write the same rows",
	"TransactionReplicationFailed":         "check the links between the nodes",
}

// Source returns the conditions of one part. It waits for no disk and no other node.
type Source func() []nodeapi.Condition

// If returns one condition if it holds, and otherwise none.
func If(holds bool, code, problem, remedy string) []nodeapi.Condition {
	if !holds {
		return nil
	}
	return []nodeapi.Condition{{Code: code, Problem: problem, Remedy: remedy}}
}

// List is safe for concurrent use once its fields are set. A nil List ignores what it is told.
type List struct {
	Sources []Source
	// View returns that of consensus. An election causes refusals, so its end ends all streaks.
	View func() ledger.View

	hasStreaks atomic.Bool // spares a served request the lock
	mu         sync.Mutex
	streaks    map[Route]streak
}

// Route names an endpoint by its template. It is zero for a refusal before routing.
type Route struct{ Method, Path string }

// streak is a series of refusals between which no request of a route was served.
type streak struct {
	code        string // of the last refusal
	view        ledger.View
	first, last time.Time
	pause       time.Duration // before the last refusal
}

func (s streak) isCondition() bool {
	return s.last.Sub(s.first) >= minStreak && time.Since(s.last) <= s.pause+streakTimeout
}

// Refused notes that the node itself has turned a user's request away.
func (l *List) Refused(route Route, code string) {
	if l == nil || remedies[code] == "" {
		return
	}
	view, now := l.View(), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropEnded(view)
	s, goesOn := l.streaks[route]
	if !goesOn && len(l.streaks) == maxStreaks {
		return
	}
	if l.streaks == nil {
		l.streaks = map[Route]streak{}
	}
	l.streaks[route] = streak{code, view, cmp.Or(s.first, now), now, now.Sub(cmp.Or(s.last, now))}
	l.hasStreaks.Store(true)
}

// Served notes that a user's request has got its handler's answer.
func (l *List) Served(route Route) {
	if l == nil || !l.hasStreaks.Load() {
		return
	}
	view := l.View()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.streaks, route)
	delete(l.streaks, Route{})
	l.dropEnded(view)
}

func (l *List) dropEnded(view ledger.View) {
	now := time.Now()
	maps.DeleteFunc(l.streaks, func(_ Route, s streak) bool {
		return s.view != view || now.Sub(s.last) > maxPause
	})
	l.hasStreaks.Store(len(l.streaks) > 0)
}

// Current returns the conditions that hold now, one for each code. It names no route, which would
// tell anybody what users call.
func (l *List) Current() (list []nodeapi.Condition) {
	if l == nil {
		return nil
	}
	for _, source := range l.Sources {
		list = append(list, source()...)
	}
	view := l.View()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropEnded(view)
	for _, s := range l.streaks {
		list = append(list, If(s.isCondition(), s.code,
			"refuses all requests to an endpoint with "+s.code, remedies[s.code])...)
	}
	slices.SortStableFunc(list, func(a, b nodeapi.Condition) int {
		return cmp.Compare(a.Code, b.Code)
	})
	return slices.CompactFunc(list, func(a, b nodeapi.Condition) bool { return a.Code == b.Code })
}
