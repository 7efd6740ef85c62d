package js

import (
	"encoding/json"

	"concordat/js-apps/bundle"
	"concordat/node/serve/http/frontend"
)

// respondAfterProperties say what an endpoint's responses wait for. They are Concordat's own
// properties of app.json, which CCF stores and ignores.
type respondAfterProperties struct {
	After  json.RawMessage `json:"respond_after"`
	Format json.RawMessage `json:"receipt_format"`
}

// applyTo sets the endpoint's After and Receipt. An endpoint whose mode contradicts them is broken.
func (r respondAfterProperties) applyTo(e *frontend.Endpoint, mode string) error {
	wait, err := bundle.ParseRespondAfter(r.After, r.Format, mode)
	switch {
	case err != nil:
		return err
	case wait.Receipt:
		e.After = frontend.AfterCommitReceipt
	case wait.Commit:
		e.After = frontend.AfterCommit
	}
	if wait.COSE {
		e.Receipt = frontend.ReceiptCOSE
	}
	return nil
}
