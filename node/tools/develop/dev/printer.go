// printer.go prints the events of a development service for the author of its application: console
// output, exceptions with lines of the original sources, and their requests.

package dev

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger/base/escape"
	"concordat/node/tools/develop/dev/sourcemap"
)

// maxQueuedEvents bounds the requests that wait for a blocked terminal, for example a paused one.
// Further ones are only counted.
const maxQueuedEvents = 1024

// Printer writes events and remarks to one writer, and never mixes their lines.
type Printer struct {
	w     io.Writer
	quiet bool
	maps  atomic.Pointer[sourcemap.Files]

	mu      sync.Mutex // of w
	queue   chan *Event
	skipped atomic.Int64
	done    chan struct{}
}

// NewPrinter starts a printer. quiet leaves out requests that succeeded and printed nothing. One
// goroutine prints until Close.
func NewPrinter(w io.Writer, quiet bool) *Printer {
	p := &Printer{
		w: w, quiet: quiet, queue: make(chan *Event, maxQueuedEvents), done: make(chan struct{}),
	}
	go func() {
		defer close(p.done)
		for e := range p.queue {
			p.printEvent(e)
		}
	}()
	return p
}

// SetMaps sets the source maps of the present application.
func (p *Printer) SetMaps(f *sourcemap.Files) { p.maps.Store(f) }

// Source translates the positions in a text to the original sources.
func (p *Printer) Source(text string) string { return p.maps.Load().Trace(text) }

// Event prints a request soon, and never waits.
func (p *Printer) Event(e *Event) {
	select {
	case p.queue <- e:
	default:
		p.skipped.Add(1)
	}
}

// Remark prints a line about the service itself, at once.
func (p *Printer) Remark(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.w, "concordat dev: "+format+"\n", args...)
}

// Close prints what is left. No event may follow.
func (p *Printer) Close() {
	close(p.queue)
	<-p.done
	p.writeText(p.takeSkippedNotice(0))
}

func (p *Printer) printEvent(e *Event) {
	p.writeText(p.takeSkippedNotice(e.Lost) + FormatEvent(e, p.maps.Load(), p.quiet))
}

// takeSkippedNotice says how many requests were left out; "" for none.
func (p *Printer) takeSkippedNotice(lost int) string {
	n := p.skipped.Swap(0) + int64(lost)
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("… %s not shown: they came faster than they can be printed\n",
		escape.Plural(n, "request is", "requests are"))
}

func (p *Printer) writeText(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = io.WriteString(p.w, text)
}

// Widths of the columns: time, and level or status.
const (
	timeFormat = "15:04:05.000"
	levelWidth = 5
)

const ignoredKeyWarning = `Idempotency-Key has no effect here, so a retry runs again. An endpoint that writes needs "idempotency_key": true in app.json, or app.Idempotent() in Go.`

// FormatEvent renders an event for a terminal: the printed lines, the exception, and the request
// with its response.
func FormatEvent(e *Event, maps *sourcemap.Files, quiet bool) string {
	var b strings.Builder
	where := e.Method + " " + cmp.Or(e.Route, e.Path)
	for _, l := range e.Lines {
		printLine(&b, l.Time, l.Level, where, l.Text)
	}
	if e.More > 0 {
		printLine(&b, e.Time, "warn", where, fmt.Sprintf("… and %s",
			escape.Plural(e.More, "more line", "more lines")))
	}
	if e.KeyIgnored {
		printLine(&b, e.Time, "warn", where, ignoredKeyWarning)
	}
	if e.Oversized {
		printLine(&b, e.Time, "warn", where, oversizedWarning)
	}
	if f := e.Failure; f != nil {
		printLine(&b, e.Time, "error", where, formatFailure(f, maps))
	}
	if quiet && e.Status < 400 {
		return b.String()
	}
	printLine(&b, e.Time, strconv.Itoa(e.Status), e.Method+" "+e.Path, formatResponse(e))
	return b.String()
}

// printLine prints a text in its columns; further lines of it are indented.
func printLine(b *strings.Builder, at time.Time, level, where, text string) {
	const indent = len(timeFormat) + 1 + levelWidth + 1
	text = strings.ReplaceAll(replaceControlChars(strings.TrimRight(text, "\n")),
		"\n", "\n"+strings.Repeat(" ", indent))
	if text != "" {
		text = ": " + text
	}
	fmt.Fprintf(b, "%s %-*s %s%s\n", at.Format(timeFormat), levelWidth, level,
		replaceControlChars(where), text)
}

// formatFailure renders an exception, with its trace in terms of the original sources.
func formatFailure(f *Failure, maps *sourcemap.Files) string {
	text := f.Reason
	if text == "" {
		text = f.Message
	}
	if f.Trace != nil && strings.TrimSpace(*f.Trace) != "" {
		text += "\n" + *f.Trace
	}
	return maps.Trace(text)
}

// formatResponse renders the response to the client, and the transaction of the request.
func formatResponse(e *Event) string {
	var parts []string
	if e.TxID != "" {
		parts = append(parts, "transaction "+e.TxID)
	}
	if e.Caller != "" {
		parts = append(parts, e.Caller)
	}
	if e.Micros > 0 {
		parts = append(parts, fmt.Sprintf("%.1f ms", float64(e.Micros)/1000))
	}
	if e.Runs > 1 {
		parts = append(parts, fmt.Sprintf("run %d times, since it conflicted with others", e.Runs))
	}
	if text := formatErrorResponse(e); text != "" {
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

// formatErrorResponse returns code and message of an error, without what was printed already.
func formatErrorResponse(e *Event) string {
	if e.Status < 400 || e.Failure != nil {
		return ""
	}
	var body struct {
		Error struct{ Code, Message string }
	}
	if json.Unmarshal([]byte(e.Answer), &body) == nil && body.Error.Code != "" {
		return body.Error.Code + ": " + body.Error.Message
	}
	return e.Answer
}

// replaceControlChars replaces control characters, so that scripts and clients cannot send commands
// to the terminal.
func replaceControlChars(s string) string {
	return strings.Map(func(r rune) rune {
		if r < 0x20 && r != '\n' && r != '\t' || r >= 0x7f && r < 0xa0 || r == '\u2028' ||
			r == '\u2029' || r >= '\u202a' && r <= '\u202e' {
			return '\ufffd'
		}
		return r
	}, s)
}

const oversizedWarning = "the body is over 1MB: outside this sandbox it gets 413, unless operators raise max_body_size"
