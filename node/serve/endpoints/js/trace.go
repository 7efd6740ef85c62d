package js

import (
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/node/serve/http/frontend"
)

// Trace records one run of a handler for its developer; Config.Trace turns it on. It holds the
// request in the clear, so production nodes must not make any.
type Trace struct {
	Start    time.Time
	Endpoint api.Endpoint
	Request  *api.Request
	ReadOnly bool
	Tables   Tables // those of the application
	// WebGlobals is set when the endpoint has them.
	WebGlobals bool
	// Indexed is set when the endpoint has concordat.index.
	Indexed bool
	// Historical is set when the handler ran on a historical state.
	Historical bool
	// Erasable is set when the handler used concordat.erasure. Its request must not be stored.
	Erasable bool
	// Inferred has the responses of models, in order; one that failed is nil.
	Inferred []json.RawMessage
	// NodeID is that of concordat.node, and ServiceKeys its keys if the script asked for them.
	NodeID      string
	ServiceKeys [][]byte
	// Committed is the commit index that ccf.consensus may have shown.
	Committed ledger.TxID
	Lines     []Line
	// DroppedLines is the number of printed lines beyond MaxLines.
	DroppedLines int
	// Failure is the reason of a 500 answer, if there was one.
	Failure *api.Failure
}

// Line is a line that a script printed.
type Line struct {
	Time  time.Time
	Level slog.Level
	Text  string
}

// Bounds of a trace: a handler may print without end.
const (
	MaxLines     = 500
	MaxLineBytes = 16 << 10
)

// startTrace begins to record a call. It returns nil when tracing is off.
func (a *App) startTrace(c *frontend.Context, e api.Endpoint, r *api.Request, h *api.Host) *Trace {
	if !a.cfg.Trace {
		return nil
	}
	t := &Trace{
		Start: time.Now(), Endpoint: e, Request: r, ReadOnly: h.Access == api.AppRO,
		Tables: a.cfg.Tables, Historical: h.HistoricalState != nil, WebGlobals: h.WebGlobals,
		Indexed: h.Index != nil,
	}
	if h.Consensus != nil {
		t.Committed = h.Consensus.LastCommitted()
	}
	if h.Self != nil {
		h.Self = t.traceSelf(h.Self)
	}
	log := h.Log
	h.Log = func(level slog.Level, tag, msg string) {
		log(level, tag, msg)
		if tag == "app" {
			t.addLine(Line{time.Now(), level, msg})
		}
	}
	if h.Models != nil {
		t.Inferred, h.Models = []json.RawMessage{}, tracedModels{h.Models, t}
	}
	h.Erasure = tracedErasure{h.Erasure, t}
	c.Trace = t
	return t
}

// tracedErasure records that a handler uses erasable data.
type tracedErasure struct {
	api.ErasureView
	t *Trace
}

// Erasure implements api.ErasureView.
func (e tracedErasure) Erasure() *erasure.Session {
	e.t.Erasable = true
	return e.ErasureView.Erasure()
}

// tracedModels records the responses of models, whose salts a second run could not make again.
type tracedModels struct {
	api.ModelsView
	t *Trace
}

// Infer implements api.ModelsView.
func (m tracedModels) Infer(ctx context.Context, name string, request []byte) ([]byte, error) {
	answer, err := m.ModelsView.Infer(ctx, name, request)
	m.t.Inferred = append(m.t.Inferred, answer)
	return answer, err
}

func (t *Trace) addLine(l Line) {
	if len(t.Lines) == MaxLines {
		t.DroppedLines++
		return
	}
	if len(l.Text) > MaxLineBytes {
		l.Text = l.Text[:MaxLineBytes] + "…"
	}
	t.Lines = append(t.Lines, l)
}

// UnawaitedPromiseMessage is shown to the developer when no code waits for a returned promise.
const UnawaitedPromiseMessage = "the function returned a promise, and the endpoint does not wait for it: nothing after its first await ran, and the answer is empty. " +
	`Give the endpoint "await_promise": true in app.json`

// recordResponse records how the call ended.
func (t *Trace) recordResponse(r *api.Response) {
	if t == nil {
		return
	}
	t.Failure = r.Error
	if r.Promise {
		t.addLine(Line{time.Now(), slog.LevelError, UnawaitedPromiseMessage})
	}
}

// traceSelf returns a view of the node that records its answers.
func (t *Trace) traceSelf(self *api.Self) *api.Self {
	t.NodeID = self.NodeID
	return &api.Self{NodeID: self.NodeID, ServiceKeys: func() ([][]byte, error) {
		keys, err := self.ServiceKeys()
		t.ServiceKeys = keys
		return keys, err
	}}
}
