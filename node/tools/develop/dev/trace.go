// trace.go sends a development node's events to the process that shows them. The node writes each
// event as a line of JSON to a pipe.
//
// Events have requests and console output in the clear. Only `concordat dev` runs nodes that write
// them.

package dev

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/node/serve/endpoints/js"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// Event is one request to the application, with its response.
type Event struct {
	Time   time.Time `json:"time"`
	Method string    `json:"method"`
	Path   string    `json:"path"`
	Route  string    `json:"route,omitempty"` // the template, "" when no endpoint was found
	Status int       `json:"status"`
	// TxID is the id of the request's transaction, "" if it wrote nothing.
	TxID    string   `json:"transaction_id,omitempty"`
	Runs    int      `json:"runs"` // more than one after conflicts
	Micros  int64    `json:"micros,omitempty"`
	Caller  string   `json:"caller,omitempty"`
	Lines   []Line   `json:"lines,omitempty"`
	More    int      `json:"more,omitempty"` // number of lines that were not kept
	Failure *Failure `json:"failure,omitempty"`
	Answer  string   `json:"answer,omitempty"` // the body of a refusal
	// KeyIgnored is set when the endpoint does not honour the request's Idempotency-Key.
	KeyIgnored bool `json:"key_ignored,omitempty"`
	// Oversized is set when a node with the default limits would have refused the body.
	Oversized bool `json:"oversized,omitempty"`
	// Call is set when the request wrote: it has all that is needed to run it again.
	Call *Call `json:"call,omitempty"`
	// Lost is the number of lost events before this one.
	Lost int `json:"lost,omitempty"`
}

// Line is a line that a script printed.
type Line struct {
	Time  time.Time `json:"time"`
	Level string    `json:"level"`
	Text  string    `json:"text"`
}

// Failure is the reason why a script gave no answer.
type Failure struct {
	Message string  `json:"message"`
	Reason  string  `json:"reason,omitempty"`
	Trace   *string `json:"trace,omitempty"`
}

// Call is a request, as the application got it.
type Call struct {
	Module    string       `json:"module"`
	Function  string       `json:"function"`
	Route     string       `json:"route"`
	Reuse     *string      `json:"reuse,omitempty"`
	Await     bool         `json:"await,omitempty"`
	Web       bool         `json:"web_globals,omitempty"`
	Indexed   bool         `json:"indexed,omitempty"`
	ReadOnly  bool         `json:"read_only,omitempty"`
	Past      bool         `json:"past,omitempty"`
	Tables    js.Tables    `json:"tables"`
	Committed ledger.TxID  `json:"committed"`
	Request   *api.Request `json:"request"`
	// Inferred has the answers of models; nil for an endpoint that declares none.
	Inferred []json.RawMessage `json:"inferred,omitzero"`
	// NodeID and ServiceKeys are the answers of concordat.node.
	NodeID      string   `json:"node_id,omitempty"`
	ServiceKeys [][]byte `json:"service_keys,omitempty"`
	// Proven has the claims of a provable answer.
	Proven []byte `json:"proven,omitempty"`
}

// Bounds of the queue. A larger event is sent without its call.
const (
	MaxEventBytes  = 8 << 20
	maxQueuedBytes = 64 << 20
	maxErrorBody   = 500
)

// Recorder writes events in the order of their requests. If the reader lags, events are lost, and
// their number is reported. Requests never wait.
type Recorder struct {
	w        io.WriteCloser
	mu       sync.Mutex
	nonEmpty sync.Cond
	queue    [][]byte
	size     int
	lost     int
	closed   bool
	done     chan struct{}
}

// NewRecorder starts a recorder; one goroutine writes until Close.
func NewRecorder(w io.WriteCloser) *Recorder {
	r := &Recorder{w: w, done: make(chan struct{})}
	r.nonEmpty.L = &r.mu
	go r.writeLoop()
	return r
}

// Observe is for node.Options.
func (r *Recorder) Observe(c *frontend.Context) {
	t, _ := c.Trace.(*js.Trace)
	unprotected := c.IgnoresKey() && !c.Written().IsZero()
	oversized := len(c.Req.Body) > server.DefaultMaxBody
	if c.Actor != "app" || t == nil && c.Resp.Status < 400 && !unprotected && !oversized {
		return
	}
	e := newEvent(c, t)
	e.Oversized = oversized
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Lost = r.lost
	text, err := json.Marshal(e)
	if err == nil && len(text) > MaxEventBytes {
		e.Call = nil
		text, err = json.Marshal(e)
	}
	if err != nil || r.closed || r.size+len(text) > maxQueuedBytes {
		r.lost++
		return
	}
	r.lost = 0
	r.queue, r.size = append(r.queue, append(text, '\n')), r.size+len(text)
	r.nonEmpty.Signal()
}

// newEvent describes a finished request.
func newEvent(c *frontend.Context, t *js.Trace) *Event {
	e := &Event{
		Time: time.Now(), Method: c.Req.Method, Path: c.Path,
		Status: c.Resp.Status, Runs: min(c.Conflicts+1, c.Attempt), KeyIgnored: c.IgnoresKey(),
	}
	if id := c.Written(); !id.IsZero() {
		e.TxID = id.String()
	}
	if c.Endpoint != nil {
		e.Route = c.Endpoint.FullPath()
	}
	if c.Caller != nil {
		e.Caller = c.Caller.Policy
		if c.Caller.ID != "" {
			e.Caller += " " + c.Caller.ID[:min(len(c.Caller.ID), 8)]
		}
	}
	if e.Status >= 400 {
		e.Answer = string(c.Resp.Body[:min(len(c.Resp.Body), maxErrorBody)])
	}
	if t != nil {
		e.addTrace(t)
	}
	if e.Call != nil && c.Endpoint.ProvenApp != nil && !c.IsJob() { // the node set it
		e.Call.Proven, _ = base64.RawURLEncoding.DecodeString(c.Resp.Get(answer.Header))
	}
	return e
}

// addTrace adds the application's part.
func (e *Event) addTrace(t *js.Trace) {
	e.Micros, e.More = e.Time.Sub(t.Start).Microseconds(), t.DroppedLines
	for _, l := range t.Lines {
		e.Lines = append(e.Lines, Line{l.Time, LevelName(l.Level), l.Text})
	}
	if f := t.Failure; f != nil {
		e.Failure = &Failure{Message: f.HTTPMessage}
		if f.Details != nil {
			e.Failure.Reason, e.Failure.Trace = f.Details.Reason, f.Details.Trace
		}
	}
	if e.TxID != "" && !t.Erasable { // no erasure would reach the journal
		e.Call = &Call{
			Module: t.Endpoint.Module, Function: t.Endpoint.Function, Route: t.Endpoint.Route,
			Reuse: t.Endpoint.ReuseKey, Await: t.Endpoint.Await, Web: t.WebGlobals,
			ReadOnly: t.ReadOnly, Past: t.Historical, Tables: t.Tables, Committed: t.Committed,
			Request: t.Request, Inferred: t.Inferred, NodeID: t.NodeID, ServiceKeys: t.ServiceKeys,
			Indexed: t.Indexed,
		}
	}
}

// LevelName returns the function of console that prints at a level.
func LevelName(l slog.Level) string {
	switch {
	case l >= api.LevelFatal:
		return "error"
	case l >= slog.LevelError:
		return "warn"
	}
	return "info"
}

func (r *Recorder) writeLoop() {
	defer close(r.done)
	for {
		r.mu.Lock()
		for len(r.queue) == 0 && !r.closed {
			r.nonEmpty.Wait()
		}
		list := r.queue
		r.queue, r.size = nil, 0
		closed := r.closed && len(list) == 0
		r.mu.Unlock()
		if closed {
			return
		}
		for _, text := range list {
			if _, err := r.w.Write(text); err != nil { // the reader is gone
				r.mu.Lock()
				r.closed, r.queue = true, nil
				r.mu.Unlock()
				return
			}
		}
	}
}

// Close writes what is left and closes the pipe.
func (r *Recorder) Close() error {
	r.mu.Lock()
	r.closed = true
	r.nonEmpty.Signal()
	r.mu.Unlock()
	<-r.done
	return r.w.Close()
}

// ReadEvents calls f with each event until the pipe ends.
func ReadEvents(r io.Reader, f func(e *Event)) error {
	in := bufio.NewReaderSize(r, 1<<16)
	for {
		line, err := readLine(in)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		var e Event
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("an event of a node: %w", err)
		}
		f(&e)
	}
}

// readLine returns a line without its end. A last line without an end is the rest of a node that
// died.
func readLine(in *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == nil:
			return line[:len(line)-1], nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		case len(line) > 2*MaxEventBytes:
			return nil, errors.New("an event of a node is too long")
		}
	}
}
