package testbed

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"concordat/js-apps/events"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/node/client/requestpad"
	"concordat/node/host/metrics"
	"concordat/node/serve/http/server"
)

// This file records what one observer sees of a scenario.

// observation is one thing that the observer sees.
type observation struct {
	what, value string
	// step and hint are for the developer. The observer does not see them.
	step, hint string
}

// trace is nil outside scenarios. It is also the slog.Handler of a scenario's service, so any
// goroutine may add to it.
type trace struct {
	observer Observer
	callers  []*Caller // with the observer's name
	outcomes []outcome // of its requests
	// expectsNoHandler excuses requests that reach no function of the app.
	expectsNoHandler bool

	mu   sync.Mutex // guards what follows
	step string     // "" while the test itself writes
	seen []observation
}

// during names what the application does, until end is called.
func (t *trace) during(step string) (end func()) {
	set := func(step string) {
		if t != nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.step = step
		}
	}
	set(step)
	return func() { set("") }
}

func (t *trace) add(what, value, hint string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.step != "" {
		t.seen = append(t.seen, observation{what, value, t.step, hint})
	}
}

// noteCaller is told of each caller, and the names that it has.
func (t *trace) noteCaller(c *Caller, names ...string) {
	if t != nil && t.observer.Caller != "" && slices.Contains(names, t.observer.Caller) {
		t.callers = append(t.callers, c)
	}
}

// Kinds of observations that are not compared like the others.
const claimsDigest, headerPrefix = "a claims digest", "the header "

func (t *trace) noteEntry(tx *kv.Tx, claims ledger.Digest) {
	if t == nil {
		return
	}
	ws := tx.WriteSet()
	t.add("an entry", fmt.Sprint(ledger.EntrySize(ws), " bytes"), "")
	if !claims.IsZero() {
		t.add(claimsDigest, claims.Hex(), "")
	}
	for _, m := range ws {
		if !ledger.IsPublic(m.Name) {
			continue
		}
		for _, w := range m.Writes {
			t.add("a write to "+m.Name, printable(w.Key)+" = "+printable(w.Value), "")
		}
		for _, key := range m.Removes {
			t.add("a removal from "+m.Name, printable(key), "")
		}
	}
	if t.observer.isHost() {
		t.noteRows(tx, padding.Strip(ws))
	}
}

// noteRows adds what the files of the state and snapshots show: sizes, but no names.
func (t *trace) noteRows(tx *kv.Tx, ws ledger.WriteSet) {
	var rows []observation
	for _, m := range ws {
		note := func(key []byte, size int) {
			before := 0
			if old, ok := tx.Map(m.Name).Before(key); ok {
				before = len(key) + len(old)
			}
			rows = append(rows, observation{
				value: fmt.Sprintf("%d bytes in place of %d", size, before), hint: "in " + m.Name,
			})
		}
		for _, w := range m.Writes {
			note(w.Key, len(w.Key)+len(w.Value))
		}
		for _, key := range m.Removes {
			note(key, 0)
		}
	}
	slices.SortStableFunc(rows,
		func(a, b observation) int { return strings.Compare(a.value, b.value) })
	for _, row := range rows {
		t.add("a row", row.value, row.hint)
	}
}

// countAnswers returns the series of the application's answers, by class of status.
func (s *Service) countAnswers() (counts [metrics.Classes]uint64) {
	answers := s.frontend.Metrics().Answers["app"]
	for i := range counts {
		counts[i] = metrics.Sum(&answers[i]).Count
	}
	return counts
}

// noteExchange adds a request with its final response.
func (t *trace) noteExchange(c *Caller, r *Response) {
	if t == nil || !t.observer.isHost() {
		return
	}
	t.add("a request", fmt.Sprint(r.requestBytes, " bytes"), "")
	t.add("a response", fmt.Sprint(r.wireBytes, " bytes"), "")
	t.add("a status in the metrics", r.countedAs, "")
	if !slices.Contains(t.callers, c) {
		return
	}
	t.add("a status", strconv.Itoa(r.Status), "")
	t.add("a body", printable(r.Body), "")
	for _, name := range slices.Sorted(maps.Keys(r.Headers)) {
		t.add(headerPrefix+name, r.Headers[name], "")
	}
}

// measure notes in a response what a host sees of it. before is countAnswers ahead of the request.
func (s *Service) measure(r *Response, request *server.Request, out *server.Response,
	before [metrics.Classes]uint64) {
	header := http.Header{}
	for _, f := range request.Fields {
		header.Add(f.Name, f.Value)
	}
	r.requestBytes = requestpad.Request{
		Method: request.Method, Target: request.Target, Header: header,
		BodyBytes: len(request.Body),
	}.Size()
	r.wireBytes = server.WireSize(request, out)
	for i, count := range s.countAnswers() {
		if count != before[i] {
			r.countedAs = fmt.Sprint(i+metrics.FirstClass, "xx")
		}
	}
}

// noteEvents adds the events that the observer could read now, before some expire.
func (s *Service) noteEvents() error {
	if s.trace == nil {
		return nil
	}
	var accounts []string
	for _, c := range s.trace.callers {
		accounts = append(accounts, c.Account, events.OrganisationAccount(c.organisation))
	}
	slices.Sort(accounts)
	for _, account := range slices.Compact(accounts) {
		values, err := s.Events(&Caller{Account: account})
		if err != nil {
			return err
		}
		for _, value := range values {
			s.trace.add("an event", string(value), "")
		}
	}
	return nil
}

// printable returns a text as it is, and other bytes in hex.
func printable(b []byte) string {
	isControl := func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) }
	if !utf8.Valid(b) || bytes.ContainsFunc(b, isControl) {
		return fmt.Sprintf("%x", b)
	}
	return string(b)
}

// Handle implements slog.Handler. It leaves out the running time, which no test can hold still.
func (t *trace) Handle(_ context.Context, r slog.Record) error {
	line, _, _ := strings.Cut(r.Message, ", ExecMilliseconds=")
	r.Attrs(func(a slog.Attr) bool {
		line += " " + a.String()
		return true
	})
	t.add("a log line", line, "")
	return nil
}

// Enabled implements slog.Handler.
func (t *trace) Enabled(context.Context, slog.Level) bool { return t.observer.isHost() }

// WithAttrs implements slog.Handler. The host will see them with some line.
func (t *trace) WithAttrs(attrs []slog.Attr) slog.Handler {
	if t.observer.isHost() {
		t.add("a part of a log line", fmt.Sprint(attrs), "")
	}
	return t
}

// WithGroup implements slog.Handler.
func (t *trace) WithGroup(string) slog.Handler { return t }
