// Package commitpoll lets a measured client wait for the commit of each write like CCF's clients:
// it polls GET /node/tx until the transaction is committed.
package commitpoll

import (
	"bytes"
	"fmt"

	"concordat/node/serve/historical"
	"concordat/node/tools/develop/load"
)

// NewCaller makes a caller from a connection whose requests are writes. It sends one at a time, and
// Receive returns when the write is committed.
func NewCaller(h *load.HTTP) load.Caller {
	p := &commitPoller{HTTP: h}
	h.CaptureHeader, h.Check = historical.TxIDHeader, func(a *load.Response) error {
		p.id = a.Captured
		return nil
	}
	return p
}

type commitPoller struct {
	*load.HTTP
	id []byte // of the last write
}

// Receive implements load.Caller.
func (p *commitPoller) Receive() (refused bool, err error) {
	if refused, err = p.HTTP.Receive(); refused || err != nil {
		return refused, err
	}
	request := fmt.Appendf(nil, "GET /node/tx?transaction_id=%s HTTP/1.1\r\nhost: bench\r\n\r\n",
		p.id)
	for {
		if _, err := p.Write(request); err != nil {
			return false, err
		}
		a, err := p.ReadResponse()
		switch {
		case err != nil:
			return false, err
		case bytes.Contains(a.Body, []byte(`"Committed"`)):
			return false, nil
		case !bytes.Contains(a.Body, []byte(`"Pending"`)):
			return false, fmt.Errorf("the status of transaction %q is answered %d: %.200q",
				p.id, a.Status, a.Body)
		}
	}
}
