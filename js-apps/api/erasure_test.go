package api_test

import (
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/js-apps/erasure"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// erasableApp is an application of one handler, with its node and its session.
type erasableApp struct {
	erasure.Node
	tx   *kv.Tx
	code string
}

func (erasableApp) Version() string { return "1" }

func (a erasableApp) Module(string) ([]byte, bool) {
	return []byte("export function f() { const { seal, open } = concordat.erasure; " + a.code +
		"; return {} }"), true
}

func (erasableApp) Keys(*kv.Tx) (*erasure.Keys, ledger.View, error) {
	return &erasure.Keys{Ring: keyring.NewRing(keyring.Secret{})}, 2, nil
}

func (a erasableApp) Erasure() *erasure.Session {
	return &erasure.Session{Node: a, Tx: a.tx, Random: rand.Reader}
}

// callErasable runs code, and returns what it logs about an exception.
func callErasable(t *testing.T, h api.Host, code string) (logged string, err error) {
	store, apps, options := kv.NewMemory(), api.NewApps(), api.DefaultOptions()
	defer store.Close()
	defer apps.Close()
	a := erasableApp{tx: store.Begin(), code: code}
	defer a.tx.Release()
	h.Tx, h.Erasure, h.OmitRequestLines, options.LogDetails = a.tx, a, true, true
	options.Time *= 10 // for a busy machine
	h.Log = func(_ slog.Level, _, line string) { logged += line }
	_, err = apps.Call(t.Context(), api.Endpoint{Module: "/m.js", Function: "f"}, a, options,
		&api.Request{}, &h)
	return logged, err
}

func TestOnlyDevelopmentLogsAnExceptionAfterErasableData(t *testing.T) {
	const code = `throw new Error(ccf.bufToStr(open(seal("a", ccf.strToBuf("SECRET")))))`
	for _, develops := range []bool{false, true} {
		logged := fixture.Must(callErasable(t, api.Host{LogsErasable: develops}, code))(t)
		fixture.Equal(t, strings.Contains(logged, "SECRET"), develops, logged)
	}
}

func TestACustomEndpointHasNoErasableData(t *testing.T) {
	h := api.Host{Restrict: func(string) api.Restriction { return api.Restriction{} }}
	fixture.Contains(t, fixture.Must(callErasable(t, h, `concordat.erasure.erase("a")`))(t),
		"A custom endpoint has no erasable data")
}

func TestErasableDataCountsAgainstTheBudget(t *testing.T) {
	h := api.Host{Meter: func(bytes int64) bool { return bytes < 8<<20 }}
	const loop = `const v = new ArrayBuffer(100_000); for (let n = 0; n < 200; n++) `
	fixture.Returns(callErasable(t, h, loop+`open(seal("a", v))`))(t, "")
	for _, code := range []string{
		loop + `concordat.erasure.table("t").set("s" + n, v)`,
		`const v = new ArrayBuffer(0); for (let n = 0; ; n++) seal("s" + n, v)`,
	} {
		fixture.Fails(t, fixture.Err(callErasable(t, h, code)), runtime.ErrOverBudget, code)
	}
}
