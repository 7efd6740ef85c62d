package api

import (
	"testing"

	"concordat/ledger/kv"
)

// Helpers of the tests in both packages, api and api_test.

// Sources is an application whose modules are given by name.
type Sources map[string]string

func (Sources) Version() string { return "1" }

func (s Sources) Module(name string) ([]byte, bool) {
	text, ok := s[name]
	return []byte(text), ok
}

// F is the endpoint of most applications here.
var F = Endpoint{Module: "/m.js", Function: "f"}

// NewTestApps returns interpreters of applications that end with the test.
func NewTestApps(t testing.TB) *Apps {
	a := NewApps()
	t.Cleanup(a.Close)
	return a
}

// NewTestScripts returns interpreters of scripts that end with the test.
func NewTestScripts(t testing.TB) *Scripts {
	s := NewScripts()
	t.Cleanup(s.Close)
	return s
}

// EmptyTx returns a transaction of an empty store. Both end with the test.
func EmptyTx(t testing.TB) *kv.Tx {
	store := kv.NewMemory()
	tx := store.Begin()
	t.Cleanup(func() { tx.Release(); _ = store.Close() })
	return tx
}
