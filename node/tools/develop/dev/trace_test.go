package dev_test

import (
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/serve/endpoints/js"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/tools/develop/dev"
	"concordat/tests/fixture"
)

// request returns a finished request as the frontend passes it to an observer.
func request(path string, status int, t *js.Trace) *frontend.Context {
	c := &frontend.Context{
		Actor: "app", Path: path, Attempt: 1, Req: &server.Request{Method: "GET"},
		Resp: &server.Response{Status: status, Body: []byte(`{"error":{}}`)},
	}
	if t != nil {
		c.Trace = t
	}
	return c
}

func TestRecorder(t *testing.T) {
	r, w, err := os.Pipe()
	fixture.Check(t, err)
	var seen []*dev.Event
	read := make(chan error, 1)
	go func() { read <- dev.ReadEvents(r, func(e *dev.Event) { seen = append(seen, e) }) }()
	rec := dev.NewRecorder(w)
	where := "    at f (/m.js:1:2)\n"
	rec.Observe(request("/app/x", 500, &js.Trace{
		Start: time.Now(), Request: &api.Request{Body: []byte("secret")}, DroppedLines: 3,
		Lines: []js.Line{
			{Level: slog.LevelInfo, Text: "a"}, {Level: slog.LevelError, Text: "b"}, {Level: api.LevelFatal, Text: "c"},
		},
		Failure: &api.Failure{
			HTTPMessage: "Exception", Details: &api.Details{Reason: "Error: x", Trace: &where},
		},
	}))
	rec.Observe(request("/app/commit", 200, nil)) // the node's own endpoint, and a success
	rec.Observe(request("/app/nowhere", 404, nil))
	other := request("/gov/x", 404, nil)
	other.Actor = "gov"
	rec.Observe(other)
	fixture.Check(t, errors.Join(rec.Close(), <-read))
	if len(seen) != 2 || seen[1].Path != "/app/nowhere" || seen[1].Answer != `{"error":{}}` {
		t.Fatalf("%d events: %+v", len(seen), seen)
	}
	e := seen[0]
	levels := ""
	for _, l := range e.Lines {
		levels += l.Level + ":" + l.Text + " "
	}
	if levels != "info:a warn:b error:c " || e.More != 3 || e.Failure.Reason != "Error: x" ||
		*e.Failure.Trace != where || e.Call != nil {
		t.Errorf("%+v, %s", e, levels)
	}
}

// A linearizable read takes a second attempt, without any conflict.
func TestOnlyConflictsCountAsRuns(t *testing.T) {
	r, w := io.Pipe()
	rec := dev.NewRecorder(w)
	for conflicts := range 2 {
		c := request("/app/x", 404, nil)
		c.Attempt, c.Conflicts = 2+conflicts, conflicts
		rec.Observe(c)
	}
	go rec.Close()
	var runs []int
	fixture.Check(t, dev.ReadEvents(r, func(e *dev.Event) { runs = append(runs, e.Runs) }))
	fixture.DeepEqual(t, runs, []int{1, 2})
}

// TestRecorderWithoutReader: a service goes on when its terminal is closed.
func TestRecorderWithoutReader(t *testing.T) {
	r, w, err := os.Pipe()
	fixture.Check(t, err)
	rec := dev.NewRecorder(w)
	r.Close()
	for range 100 {
		rec.Observe(request("/app/x", 404, nil))
	}
	fixture.NoError(t, rec.Close())
}

// A node that died in the middle of a line ends the stream. A damaged line is an error.
func TestTornStream(t *testing.T) {
	n := 0
	count := func(*dev.Event) { n++ }
	if err := dev.ReadEvents(strings.NewReader("{\"path\":\"/x\"}\n{\"pa"), count); err != nil ||
		n != 1 {
		t.Errorf("%d events, %v", n, err)
	}
	fixture.Fails(t, dev.ReadEvents(strings.NewReader("junk\n"), count), fixture.AnyError,
		"junk is an event")
	fixture.Fails(t, dev.ReadEvents(io.LimitReader(endlessReader{}, 64<<20), count),
		fixture.AnyError,
		"an endless line is read")
}

type endlessReader struct{}

func (endlessReader) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 'x'
	}
	return len(b), nil
}

// Nothing proves the view in an entry before its tag is checked.
func TestRowsRefusesAChangedView(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "solo_js")
	dir := t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS(filepath.Join(service, "ledger"))))
	var keys [][]byte
	for _, member := range []string{"member0", "member1", "member2"} {
		pem := fixture.File(t, service, "common", member+"_enc_privk.pem")
		keys = append(keys, pem)
	}
	fixture.Must(dev.Rows(t.Context(), []string{dir}, keys, "records"))(t)
	setView(t, dir, 10, 1)
	_, err := dev.Rows(t.Context(), []string{dir}, keys, "records")
	fixture.Fails(t, err, "1.10")
}

// setView changes the view that an entry names.
func setView(t *testing.T, dir string, at ledger.Seqno, view uint32) {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(t)
	fixture.Check(t, d.Walk(at, func(it chunk.Item) error {
		if it.Seqno != at {
			return nil
		}
		f, err := os.OpenFile(it.File, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		const place = ledger.HeaderSize + ledger.TagSize + 8 // after the seqno
		_, err = f.WriteAt(binary.LittleEndian.AppendUint32(nil, view), it.Offset+place)
		return err
	}))
}

func TestAKeyWithoutEffectIsAWarning(t *testing.T) {
	r, w := io.Pipe()
	rec := dev.NewRecorder(w)
	for _, idempotency := range []*frontend.Idempotency{nil, {}} {
		c := request("/app/pay", 200, &js.Trace{})
		c.Req.Fields = []server.Field{{Name: frontend.HeaderIdempotencyKey, Value: "a"}}
		c.Endpoint = &frontend.Endpoint{Idempotency: idempotency}
		rec.Observe(c)
	}
	go rec.Close()
	var shown []string
	fixture.Check(t, dev.ReadEvents(r, func(e *dev.Event) {
		shown = append(shown, dev.FormatEvent(e, nil, true))
	}))
	fixture.Contains(t, shown[0], "warn", "/app/pay: Idempotency-Key has no effect")
	fixture.Equal(t, shown[1], "")
}
