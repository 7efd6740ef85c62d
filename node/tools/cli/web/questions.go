package web

import (
	"context"
	"errors"
	"strings"
	"sync"
)

// questions are those that the terminal asks before something is signed, one at a time.
type questions struct {
	say func(text string)

	turn    sync.Mutex // held while a question is open
	mu      sync.Mutex
	waiting chan string // takes the answer; nil while there is no question
}

var errDeclined = errors.New("the terminal did not say yes: nothing was signed")

// tell only says what will be signed.
func (q *questions) tell(_ context.Context, what string) error {
	q.say("signing: " + what)
	return nil
}

// ask returns nil only if the person says yes. A question stays until it is answered, also if its
// page is gone: else a page could put another one in its place while the person writes.
func (q *questions) ask(ctx context.Context, what string) error {
	q.turn.Lock()
	defer q.turn.Unlock()
	if ctx.Err() != nil {
		return errDeclined
	}
	reply := make(chan string, 1)
	q.put(reply)
	q.say("Sign this? " + what + "\nWrite yes to sign:")
	if line := <-reply; strings.TrimSpace(line) == "yes" && ctx.Err() == nil {
		return nil
	}
	q.say("Not signed.")
	return errDeclined
}

func (q *questions) put(reply chan string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = reply
}

// answer takes a line of the terminal if there is a question.
func (q *questions) answer(line string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == nil {
		return false
	}
	q.waiting <- line
	q.waiting = nil
	return true
}
