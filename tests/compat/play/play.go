// Package play sends the table's requests to a node of this project, and compares the responses.
package play

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	"concordat/tests/compat/table"
)

const (
	responseTimeout = 30 * time.Second      // for one response, with all that it waits for
	pollInterval    = 20 * time.Millisecond // between two requests
)

// Verdict is the result for one response.
type Verdict struct {
	ID      string
	Request string
	Differs string // "" for a response like CCF's
}

// scenarioRunner runs the steps of a scenario.
type scenarioRunner struct {
	*nodeProcess
	bindings map[string]string // placeholders
	sent     map[string][]byte // signed bodies, by step
	last     string            // the newest transaction
}

// Scenario starts a service, runs all steps, and compares those for which the table has a response.
func Scenario(ctx context.Context, binary, dir string, s *table.Scenario) ([]Verdict, error) {
	n, err := startNode(ctx, binary, filepath.Join(dir, s.Name), s)
	if err != nil {
		return nil, err
	}
	defer n.stop()
	p := &scenarioRunner{nodeProcess: n, bindings: defaultBindings(), sent: map[string][]byte{}}
	if err := p.bindIdentities(s.Files); err != nil {
		return nil, err
	}
	var list []Verdict
	for i := range s.Steps {
		step := &s.Steps[i]
		differs, err := p.runStep(ctx, step)
		if err != nil {
			differs = err.Error()
		}
		if ended := n.checkAlive(); ended != nil {
			return list, fmt.Errorf("the node ended at %s: %w", step.ID, ended)
		}
		if step.Want != nil {
			list = append(list, Verdict{
				step.ID, fmt.Sprintf("%s %.100s", step.Method, step.Target), differs,
			})
		} else if err != nil {
			return list, fmt.Errorf("%s: %w", step.ID, err)
		}
	}
	return list, nil
}

// runStep repeats a request until the response is no longer "not yet".
func (p *scenarioRunner) runStep(ctx context.Context, s *table.Step) (differs string, err error) {
	if s.AwaitCommit {
		if err := p.waitCommitted(ctx); err != nil {
			return "", err
		}
	}
	request, err := p.encodeRequest(s)
	if err != nil {
		return "", err
	}
	for end := time.Now().Add(responseTimeout); ; time.Sleep(pollInterval) {
		a, err := p.roundTrip(ctx, s.As, s.On, s.Method, request)
		if err != nil {
			return "", err
		}
		if shouldRetry(s, a) && time.Now().Before(end) {
			continue
		}
		p.bindResponse(s, a)
		if s.Want == nil {
			return "", nil
		}
		return s.Want.Diff(table.Normalize(a.status, a.header, a.body)), nil
	}
}

// shouldRetry reports whether the request must be repeated: the response says to retry, where CCF's
// last one did not, or it lacks the data that the step needs.
func shouldRetry(s *table.Step, a *response) bool {
	if s.Want != nil && s.Want.Status == a.status {
		return false
	}
	for _, where := range s.Bind {
		if s.Want == nil && s.Method == http.MethodGet && a.extractField(where) == "" {
			return true
		}
	}
	return s.Method == http.MethodGet && (a.status == http.StatusAccepted ||
		a.status == http.StatusNotFound && bytes.Contains(a.body,
			[]byte("TransactionPendingOrUnknown")))
}

// waitCommitted waits for the commit of the last transaction, and for the node's work after it.
func (p *scenarioRunner) waitCommitted(ctx context.Context) error {
	const app = "GET /node/ready/app HTTP/1.1\r\nhost: x\r\n\r\n"
	committed := "GET /node/tx?transaction_id=" + p.last + " HTTP/1.1\r\nhost: x\r\n\r\n"
	for _, wait := range []struct{ request, answer string }{{committed, "Committed"}, {app, ""}} {
		for end := time.Now().Add(responseTimeout); ; time.Sleep(pollInterval) {
			a, err := p.roundTrip(ctx, "", "", http.MethodGet, []byte(wait.request))
			if err != nil {
				return err
			}
			if a.status < 300 && bytes.Contains(a.body, []byte(wait.answer)) {
				break
			}
			if time.Now().After(end) {
				return fmt.Errorf("%s is not there: %d %s", p.last, a.status, a.body)
			}
		}
	}
	return nil
}

// bindResponse stores the parts of a response that later steps need.
func (p *scenarioRunner) bindResponse(s *table.Step, a *response) {
	if id := a.header.Get("x-ms-ccf-transaction-id"); id != "" {
		p.last = id
	}
	for name, where := range s.Bind {
		if v := a.extractField(where); v != "" || p.bindings[name] == "" {
			p.bindings[name] = v
		}
	}
}
