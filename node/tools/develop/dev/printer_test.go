package dev_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/node/tools/develop/dev"
	"concordat/node/tools/develop/dev/sourcemap"
	"concordat/tests/fixture"
)

var at = time.Date(2026, 11, 24, 14, 3, 22, 118e6, time.UTC)

func shop() *sourcemap.Files {
	return sourcemap.Load("sourcemap/testdata/shop",
		map[string]string{"stock.js": "//# sourceMappingURL=stock.js.map"})
}

func TestText(t *testing.T) {
	stack := "    at take (/stock.js:8:33)\n    at order (/shop.js:5:36)\n"
	for _, tt := range []struct {
		name  string
		event dev.Event
		quiet bool
		want  string
	}{
		{"a write", dev.Event{Method: "PUT", Path: "/app/notes/1", Route: "/app/notes/{id}",
			Status: 204, TxID: "2.31", Caller: "user_cert 3f2a5c11", Micros: 4120, Runs: 1,
			Lines: []dev.Line{
				{Time: at, Level: "info", Text: "saving note 1"}, {Time: at, Level: "warn", Text: "two\nlines"},
			}},
			false, `14:03:22.118 info  PUT /app/notes/{id}: saving note 1
14:03:22.118 warn  PUT /app/notes/{id}: two
                   lines
14:03:22.118 204   PUT /app/notes/1: transaction 2.31, user_cert 3f2a5c11, 4.1 ms
`},
		{"quiet", dev.Event{Method: "GET", Path: "/app/notes/1", Route: "/app/notes/{id}", Status: 200}, true, ""},
		{"quiet does not hide refusals", dev.Event{Method: "GET", Path: "/app/x", Status: 404, Answer: `{"error":{"code":"ResourceNotFound","message":"Unknown path: /x."}}`},
			true, "14:03:22.118 404   GET /app/x: ResourceNotFound: Unknown path: /x.\n"},
		{"an exception", dev.Event{Method: "POST", Path: "/app/order", Route: "/app/order",
			Status: 500, Runs: 3, More: 7,
			Failure: &dev.Failure{
				Message: "Exception thrown while executing.",
				Reason:  "RangeError: only 0 of tea", Trace: &stack,
			}},
			false, `14:03:22.118 warn  POST /app/order: … and 7 more lines
14:03:22.118 error POST /app/order: RangeError: only 0 of tea
                       at take (sourcemap/testdata/shop/ts/stock.ts:13:27)
                       at order (/shop.js:5:36)
14:03:22.118 500   POST /app/order: run 3 times, since it conflicted with others
`},
		{"a message without details", dev.Event{Method: "GET", Path: "/app/x", Route: "/app/x", Status: 500, Failure: &dev.Failure{Message: "Operation took too long to complete."}},
			true, "14:03:22.118 error GET /app/x: Operation took too long to complete.\n14:03:22.118 500   GET /app/x\n"},
		{"no word to the terminal", dev.Event{Method: "GET", Path: "/app/\x1b[2J", Status: 404, Answer: "\x1b]0;x\x07\u202e", Lines: []dev.Line{{Time: at, Level: "info", Text: "\x1b[31m\r\u0085"}}},
			false, "14:03:22.118 info  GET /app/\ufffd[2J: \ufffd[31m\ufffd\ufffd\n14:03:22.118 404   GET /app/\ufffd[2J: \ufffd]0;x\ufffd\ufffd\n"},
	} {
		tt.event.Time = at
		fixture.Equal(t, dev.FormatEvent(&tt.event, shop(), tt.quiet), tt.want, tt.name)
	}
}

// blockedWriter is a paused terminal.
type blockedWriter struct {
	text    strings.Builder
	first   sync.Once
	entered chan struct{}
	release chan struct{}
}

func (s *blockedWriter) Write(b []byte) (int, error) {
	s.first.Do(func() {
		close(s.entered)
		<-s.release
	})
	return s.text.Write(b)
}

func TestPausedTerminalDoesNotBlock(t *testing.T) {
	w := &blockedWriter{entered: make(chan struct{}), release: make(chan struct{})}
	p := dev.NewPrinter(w, false)
	e := &dev.Event{Time: at, Method: "GET", Path: "/app/x", Status: 200}
	p.Event(e)
	<-w.entered
	const many = 5000
	for range many {
		p.Event(e)
	}
	close(w.release)
	p.Close()
	text := w.text.String()
	if n := strings.Count(text, "GET /app/x"); n < 1000 || n > 1100 {
		t.Errorf("%d requests are printed", n)
	}
	fixture.Contains(t, text, " requests are not shown")
}
