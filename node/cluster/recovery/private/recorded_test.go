package private_test

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/node/cluster/recovery/private"
	"concordat/tests/fixture"
	"concordat/tests/fixture/recovered"
)

// Reads every recorded ledger, and puts its private part below the public one. The ledgers have
// different numbers of recoveries, rekeys and entry types.
func TestRecordedServicesAreReplayed(t *testing.T) {
	list := fixture.Find(t, fixture.Dir(t, "ccf-services"), "*", "ledger")
	private := 0
	for _, dir := range list {
		t.Run(filepath.Base(filepath.Dir(dir)), func(t *testing.T) {
			private += replayRecorded(t, dir)
		})
	}
	if private < 60 {
		t.Errorf("only %d private keys in %d services", private, len(list))
	}
}

func replayRecorded(t *testing.T, dir string) (privateKeys int) {
	files := fixture.Must(chunk.OpenDir(dir))(t)
	var entries []*ledger.Entry
	fixture.Check(t, files.Entries(func(_ ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(bytes.Clone(raw))
		entries = append(entries, e)
		return err
	}))
	found := recovered.Open(t, filepath.Dir(dir), entries)
	whole, live := kv.NewMemory(), kv.NewMemory()
	for _, e := range entries {
		key, _ := found.At(e.Seqno)
		ws := fixture.Must(key.Open(e))(t)
		live.Apply(e.ID(), e.Public.Writes)
		whole.Apply(e.ID(), append(ws, e.Public.Writes...))
	}
	last := entries[len(entries)-1].ID()
	held := live.BeginAt(last)
	live.Commit(last.Seqno)
	r := private.Replay{
		Entries: func(first, last ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
			n := min(first+6, last)
			var raw []byte
			for _, e := range entries[first-1 : n] {
				raw = append(raw, e.Raw...)
			}
			return raw, n + 1, nil
		},
		Secrets: prefix.ChainSecrets{Chain: &found.Chain},
		ViewAt:  func(s ledger.Seqno) ledger.View { return entries[s-1].View }, Last: last,
	}
	shadow := fixture.Must(r.Run(context.Background()))(t)
	err := errors.Join(shadow.Graft(live), shadow.Close())
	held.Release()
	if err = errors.Join(err, live.Flush()); err != nil {
		t.Fatal(err)
	}
	a, b := whole.Begin(), live.Begin()
	defer a.Release()
	defer b.Release()
	want, got := a.Maps(), b.Maps()
	if len(got) != len(want) {
		t.Fatalf("maps %v, want %v", got, want)
	}
	for i, m := range want {
		fixture.Equal(t, got[i], m, "map")
		keys := 0
		a.Map(m.Name).ForEachVersion(func(r kv.Row) bool {
			keys++
			value, ok := b.Map(m.Name).Get(r.Key)
			version, _ := b.Map(m.Name).Version(r.Key)
			if !ok || !bytes.Equal(value, r.Value) || version != r.Version {
				t.Errorf("%s: key %q differs", m.Name, r.Key)
			}
			return true
		})
		fixture.Equal(t, b.Map(m.Name).Size(), keys, m.Name, "keys")
		if !ledger.IsPublic(m.Name) {
			privateKeys += keys
		}
	}
	return privateKeys
}
