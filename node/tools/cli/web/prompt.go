package web

import (
	"context"
	"errors"
	"strings"
	"sync"
)

// signingPrompt are those that the terminal asks before something is signed, one at a time.
type signingPrompt struct {
	print func(text string)

	promptMu sync.Mutex // held while a question is open
	mu       sync.Mutex
	pending  chan string // takes the answer; nil while there is no question
}

var errDeclined = errors.New("the terminal did not say yes: nothing was signed")

// announceSigning only says what will be signed.
func (p *signingPrompt) announceSigning(_ context.Context, what string) error {
	p.print("signing: " + what)
	return nil
}

// confirmSigning returns nil only if the person says yes. A question stays until it is answered,
// also if its page is gone: else a page could put another one in its place while the person writes.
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

// handleLine takes a line of the terminal if there is a question.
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
