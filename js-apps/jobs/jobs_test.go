package jobs

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"concordat/ledger/kv"
	"concordat/ledger/txtime"
	"concordat/tests/fixture"
)

func TestLimits(t *testing.T) {
	now, last := time.UnixMilli(5), time.UnixMilli(txtime.Max)
	path, body := strings.Repeat("/", MaxPathBytes), make([]byte, MaxBodyBytes)
	fixture.Must(New(now, last, path, body))(t)
	fixture.Fails(t, fixture.Err(New(now, last.Add(1), path, body)), "9999")
	fixture.Fails(t, fixture.Err(New(now, last, path+"/", body)), "may have")
	fixture.Fails(t, fixture.Err(New(now, last, path, append(body, 0))), "may have")
	fixture.Equal(t, fixture.Must(New(now, now.Add(1), "/", nil))(t).Due, 6)
}

// A job that is accepted comes back as it was, and no row makes the decoder panic.
func FuzzRow(f *testing.F) {
	f.Add(int64(7), "/a?b=%0A", []byte("{\n}"))
	f.Add(int64(0), "/a\nb", []byte{})
	store := kv.NewMemory()
	f.Cleanup(func() { store.Close() })
	f.Fuzz(func(t *testing.T, at int64, path string, body []byte) {
		decodeRow([]byte(path), body)
		job, err := New(time.UnixMilli(5), time.UnixMilli(at), path, body)
		if err != nil {
			return
		}
		tx := store.Begin()
		defer tx.Release()
		job.Add(tx)
		got, _ := Next(tx, Table, KeyBefore(job.Due))
		if got.Due != max(at, 5) || got.Path != path || !bytes.Equal(got.Body, body) {
			t.Errorf("%+v came back as %+v", job, got)
		}
	})
}
