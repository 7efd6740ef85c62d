package dev_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/node/tools/develop/dev"
	"concordat/tests/fixture"
)

func newEvent(seqno uint64, body string) *dev.Event {
	return &dev.Event{
		TxID: ledger.TxID{View: 2, Seqno: seqno}.String(),
		Call: &dev.Call{Module: "/m.js", Request: &api.Request{Method: "PUT", Body: []byte(body)}},
	}
}

func TestJournal(t *testing.T) {
	dir := t.TempDir()
	const limit = 64 << 10
	j := fixture.Must(dev.OpenJournal(dir, limit))(t)
	body := strings.Repeat("x", 1000)
	const last = 301
	for n := uint64(1); n <= last; n++ {
		fixture.Check(t, j.Add(newEvent(n, body)))
	}
	if err := j.Add(&dev.Event{Method: "GET"}); err != nil { // a read
		t.Fatal(err)
	}
	big := strings.Repeat("y", 2*limit) // larger than a file
	fixture.Check(t, j.Add(newEvent(last+1, big)))
	fixture.Check(t, j.Close())
	for seqno, want := range map[uint64]string{
		1: "", last - 1: body, last: body, last + 1: big, last + 2: "",
	} {
		e, err := dev.FindRequest(dir, ledger.TxID{View: 2, Seqno: seqno}.String())
		switch {
		case err != nil:
			t.Errorf("%d: %v", seqno, err)
		case e == nil && want != "", e != nil && string(e.Call.Request.Body) != want:
			t.Errorf("%d: %v", seqno, e != nil)
		}
	}
	if e, err := dev.FindRequest(dir, "2.30"); e != nil || err != nil {
		t.Errorf("2.30, of which 2.300 is no request: %v, %v", e, err)
	}
	total := int64(0)
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, name := range files {
		info := fixture.Must(os.Stat(name))(t)
		fixture.Equal(t, info.Mode().Perm(), 0o600, name, "is open to others", info.Mode())
		total += info.Size()
	}
	if len(files) != 2 || total > limit+8*limit {
		t.Errorf("%d files, %d bytes", len(files), total)
	}
	j = fixture.Must(dev.OpenJournal(dir, limit))(t)
	defer j.Close()
	if e, err := dev.FindRequest(dir, "2.301"); e == nil || err != nil {
		t.Errorf("a continued journal lacks old requests: %v, %v", e, err)
	}
}

// A line that a crash cut is not found, and a damaged one is an error.
func TestTornJournalLine(t *testing.T) {
	dir := t.TempDir()
	for text, wantErr := range map[string]bool{
		"": false, "2.3": false, "2.3 ": true, "2.3 {\"call\":": true, "2.3 {}\n": true,
		"2.3 {\"call\":{}}\n": true, "junk\n2.3 nonsense\n": true, "junk without end": false,
	} {
		fixture.Write(t, filepath.Join(dir, "requests.jsonl"), text)
		e, err := dev.FindRequest(dir, "2.3")
		if e != nil || (err != nil) != wantErr {
			t.Errorf("%q: %v, %v", text, e, err)
		}
	}
}
