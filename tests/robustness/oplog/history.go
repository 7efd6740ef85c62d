// Package oplog records the responses that the clients of a service got, and decides whether a
// correct service could have given them.
//
// Clients write unique values to registers, swap them, and read them in two ways: linearizably, and
// plainly, from the state of the node that got the request. Committed writes and swaps and
// linearizable reads must be linearizable, which porcupine checks. A plain read guarantees less:
// once its transaction is committed, it must equal the ledger's state at its position. This is
// checked against the ledger. So is one serial order of all answers to clients who wait.
package oplog

import (
	"encoding/json"
	"os"
	"slices"
	"sync"
	"time"

	"concordat/ledger"
)

// Kind is the kind of an operation.
type Kind string

// Kinds of operations.
const (
	Write      Kind = "write"      // without reading
	Swap       Kind = "swap"       // reads and writes in one transaction
	ReadLatest Kind = "read"       // linearizable
	ReadPlain  Kind = "read-plain" // from any node's state
	Refusal    Kind = "refusal"    // an error that tells the register's value, to a client who waits
	ReadRange  Kind = "range"      // all registers whose names begin with Key
	ReadList   Kind = "list"       // all entries of a collection
	Tick       Kind = "tick"       // a new write with the same bytes as all others of its kind
)

func (k Kind) isWrite() bool { return k == Write || k == Swap || k == Tick }

// Outcome is the result of an operation, as far as the client knows it at the end.
type Outcome string

// Outcomes. A write may or may not have happened if it got no response, or if its transaction was
// never decided while the client polled.
const (
	Unknown   Outcome = "unknown"
	Committed Outcome = "committed"
	Invalid   Outcome = "invalid"
	Answered  Outcome = "answered" // a read whose transaction no client polled
)

// Op is one operation of one client. Times count from the start of the history.
type Op struct {
	Client  int           `json:"client"`
	Node    int           `json:"node"` // the node that got the request
	Kind    Kind          `json:"kind"`
	Key     string        `json:"key"`
	Value   string        `json:"value,omitempty"` // written
	Got     string        `json:"got"`             // the value that it read; "" is a missing register
	ID      ledger.TxID   `json:"-"`
	IDText  string        `json:"id,omitempty"`
	Outcome Outcome       `json:"outcome"`
	Call    time.Duration `json:"call"`
	Answer  time.Duration `json:"answer,omitempty"` // time of the service's response; 0 is none
	Return  time.Duration `json:"return,omitempty"` // time when the outcome was known; 0 is never
	Error   string        `json:"error,omitempty"`

	Rows    map[string]string `json:"rows,omitempty"`    // of a range
	Entries []Change          `json:"entries,omitempty"` // of a list
	Replay  *Replay           `json:"replay,omitempty"`
}

// Replay is the second answer to a write that was sent with a key.
type Replay struct {
	ID  ledger.TxID `json:"id"`
	Got string      `json:"got"`
}

// Observation is one response about the status of a transaction.
type Observation struct {
	ID     ledger.TxID   `json:"-"`
	IDText string        `json:"id"`
	Node   int           `json:"node"`
	Status string        `json:"status"`
	At     time.Duration `json:"at"`
}

// History is everything that clients saw.
type History struct {
	Ops      []Op          `json:"ops"`
	Statuses []Observation `json:"statuses"`
}

// Recorder collects a history from many clients.
type Recorder struct {
	start time.Time
	mu    sync.Mutex // guards h
	h     History
}

// NewRecorder makes a Recorder and starts its clock.
func NewRecorder() *Recorder { return &Recorder{start: time.Now()} }

// Now returns the time since the start. It is never 0.
func (r *Recorder) Now() time.Duration { return max(time.Since(r.start), 1) }

// Add records an operation.
func (r *Recorder) Add(op Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.h.Ops = append(r.h.Ops, op)
}

// Observe records a status.
func (r *Recorder) Observe(id ledger.TxID, node int, status string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.h.Statuses = append(r.h.Statuses, Observation{
		ID: id, Node: node, Status: status, At: r.Now(),
	})
}

// ResponseCount returns the number of operations that the service answered.
func (r *Recorder) ResponseCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for i := range r.h.Ops {
		if r.h.Ops[i].Answer != 0 {
			n++
		}
	}
	return n
}

// Committed returns the writes and swaps that were reported as committed so far.
func (r *Recorder) Committed() []ledger.TxID {
	r.mu.Lock()
	defer r.mu.Unlock()
	var ids []ledger.TxID
	for i := range r.h.Ops {
		if op := &r.h.Ops[i]; op.Kind.isWrite() && op.Outcome == Committed {
			ids = append(ids, op.ID)
		}
	}
	return ids
}

// History returns the recorded history. No client may run any more.
func (r *Recorder) History() *History { return &r.h }

// LongestCommitGap returns the longest time up to a moment in which no client learned of a
// committed write.
func (h *History) LongestCommitGap(until time.Duration) (longest time.Duration) {
	var commitTimes []time.Duration
	for i := range h.Ops {
		if op := &h.Ops[i]; op.Kind.isWrite() && op.Outcome == Committed && op.Return < until {
			commitTimes = append(commitTimes, op.Return)
		}
	}
	slices.Sort(commitTimes)
	before := time.Duration(0)
	for _, at := range append(commitTimes, until) {
		longest, before = max(longest, at-before), at
	}
	return longest
}

// Save writes the history to a file, for finding the cause of a failure.
func (h *History) Save(file string) error {
	for i := range h.Ops {
		if id := h.Ops[i].ID; !id.IsZero() {
			h.Ops[i].IDText = id.String()
		}
	}
	for i := range h.Statuses {
		h.Statuses[i].IDText = h.Statuses[i].ID.String()
	}
	text, err := json.MarshalIndent(h, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}
