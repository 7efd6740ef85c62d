package web

import (
	"context"
	"errors"
	"strings"
	"sync"
)

// signingPrompt asks at the terminal before something is signed. It is idle (pending is nil) or
// open. confirmSigning opens it, on the goroutine that wants a signature; handleLine, on the one
// that reads the terminal, passes it the next line and makes it idle. At most one prompt is open,
// and only a typed line closes it, so a yes always belongs to the text that was printed last.
type signingPrompt struct {
	print func(text string)

	promptMu sync.Mutex  // held while a prompt is open
	mu       sync.Mutex  // guards pending
	pending  chan string // receives the typed line; nil while no prompt is open
}

var errDeclined = errors.New("the terminal did not say yes: nothing was signed")

// announceSigning only prints what will be signed.
func (p *signingPrompt) announceSigning(_ context.Context, what string) error {
	p.print("signing: " + what)
	return nil
}

// confirmSigning returns nil only if the person says yes. A prompt stays open until it is answered,
// also if its page is gone: else a page could replace it with another one while the person types.
func (p *signingPrompt) confirmSigning(ctx context.Context, what string) error {
	p.promptMu.Lock()
	defer p.promptMu.Unlock()
	if ctx.Err() != nil {
		return errDeclined
	}
	reply := make(chan string, 1)
	p.setPending(reply)
	p.print("Sign this? " + what + "\nWrite yes to sign:")
	if line := <-reply; strings.TrimSpace(line) == "yes" && ctx.Err() == nil {
		return nil
	}
	p.print("Not signed.")
	return errDeclined
}

func (p *signingPrompt) setPending(reply chan string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = reply
}

// handleLine passes a line of the terminal to the open prompt, and reports whether there was one.
func (p *signingPrompt) handleLine(line string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending == nil {
		return false
	}
	p.pending <- line
	p.pending = nil
	return true
}
