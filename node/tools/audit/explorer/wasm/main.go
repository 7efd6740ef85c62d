//go:build js && wasm

// Command wasm is the engine of the explorer inside a web page. The worker that starts it offers
// the dropped files as a file system.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"syscall/js"

	"concordat/node/tools/audit/explorer"
)

var errNotOpen = errors.New("no ledger is open")

// ballast makes garbage collections rare while the heap is small. In a browser they cost twice,
// because it compiles the collector again once that has run for a while.
var ballast []byte

func main() {
	ballast = make([]byte, 16<<20)
	var e engine
	js.Global().Set("engine", js.FuncOf(func(_ js.Value, args []js.Value) any {
		name, text, done := args[0].String(), args[1].String(), args[2]
		// a call that reads a file would stop the worker, if it ran before this returns
		go func() { done.Invoke(e.handleCall(name, []byte(text))) }()
		return nil
	}))
	js.Global().Get("ready").Invoke()
	select {}
}

// engine has the ledger that is open.
type engine struct{ open *explorer.Explorer }

// handleCall returns JSON: {"answer":…} or {"error":…}.
func (e *engine) handleCall(name string, args json.RawMessage) string {
	answer, err := e.dispatchCall(name, args)
	out := map[string]any{"answer": answer}
	if err != nil {
		out = map[string]any{"error": err.Error()}
	}
	text, err := json.Marshal(out)
	if err != nil {
		return `{"error":"the answer cannot be written"}`
	}
	return string(text)
}

func (e *engine) dispatchCall(name string, args json.RawMessage) (any, error) {
	ctx := context.Background()
	if name == "open" {
		var o struct {
			Cert string `json:"cert"`
		}
		if err := json.Unmarshal(args, &o); err != nil {
			return nil, err
		}
		x, err := explorer.Open(ctx, explorer.Options{
			Ledger: []string{"/ledger"}, ServiceCert: []byte(o.Cert),
		})
		if err != nil {
			return nil, err
		}
		e.open = x
		return x.Overview(), nil
	}
	if e.open == nil {
		return nil, errNotOpen
	}
	call := e.open.Calls()[name]
	if call == nil {
		return nil, errors.New("there is no call " + name)
	}
	return call(ctx, args)
}
