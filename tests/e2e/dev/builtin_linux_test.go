//go:build integration

package dev

import (
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The application works at once, outlasts --resume, and the feed says what it did.
func TestBuiltin(t *testing.T) {
	t.Parallel()
	binary := service.Binary(t)
	w := &devSession{T: t, workspace: filepath.Join(t.TempDir(), "workspace")}
	for want, args := range map[string][]string{
		"this program has only": {"--builtin", "other"},
		"runs one application":  {"--builtin", "transparency", "folder"},
	} {
		code, out := w.runDevAgain(args...)
		fixture.Equal(t, code, 2, out)
		fixture.Contains(t, out, want)
	}
	certFile := filepath.Join(w.workspace, "sandbox_common", "service_cert.pem")
	signer := fixture.Must(issuer.Generate("alice", time.Now()))(t)
	statement := fixture.Must(signer.SignDigest("a.txt", "text/plain", [32]byte{1}, time.Now()))(t)
	for i, args := range [][]string{{"--builtin", "transparency", "--http-port", "0"}, {"--resume"}} {
		w.launch(binary, args...)
		w.connect(func() []byte { return fixture.File(t, certFile) })
		w.waitMatch(`admits every signed statement, from anybody`)
		a := fixture.Must(w.user.Do(t.Context(), http.MethodPost, "/entries",
			http.Header{"Content-Type": {"application/cose"}}, statement))(t)
		id := fixture.Must(ledger.ParseTxID(a.Header.Get("x-ms-ccf-transaction-id")))(t)
		fixture.Check(t, w.user.WaitCommitted(t.Context(), id))
		if i == 0 {
			feed := filepath.Join(t.TempDir(), "feed.jsonl")
			code, out := service.Run(t, "follow", w.url, "--service-cert", certFile, "--once",
				"--allow", "virtual", "--into", filepath.Join(t.TempDir(), "copy"), "--feed", feed)
			fixture.Equal(t, code, 0, out)
			fixture.Contains(t, fixture.File(t, feed),
				"the built-in application transparency was switched on by 1 of 1 votes",
				`"says":["registers a statement about \"a.txt\" by \"did:x509:`)
		}
		w.kill()
	}
}
