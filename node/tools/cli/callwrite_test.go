package cli

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// losingNode loses the answers to its first writes. It lists the key of each write that has run.
func losingNode(t *testing.T, honoursKeys bool, lost int) (flags []string, keys chan string) {
	keys = make(chan string, 9)
	return pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("x-concordat-reply-to", r.Header.Get(client.AttemptHeader))
		if !honoursKeys && strings.Contains(r.Header.Get("x-concordat-wait"), "idempotent") {
			w.Header().Set("x-concordat-executed", "no")
			http.Error(w, `{"error":{"code":"NotIdempotent"}}`, http.StatusBadRequest)
		} else if keys <- r.Header.Get(idempotencyHeader); len(keys) <= lost {
			http.Error(w, `{"error":{"code":"InternalError"}}`, http.StatusServiceUnavailable)
		}
	}), keys
}

func TestAWriteIsRepeatedOnlyUnderItsKey(t *testing.T) {
	call := func(flags []string, args ...string) fixture.CommandResult {
		return runCLI(t, slices.Concat([]string{"call", "/pay", "-d", "1"}, flags, args)...)
	}
	flags, keys := losingNode(t, true, 1)
	call(flags, "--committed").Exits(exitOK)
	first := <-keys
	fixture.Equal(t, first != "" && first == <-keys, true)

	for _, args := range [][]string{{"--committed=false"}, nil, {"--committed", "-H", "Idempotency-Key: k"}} {
		flags, keys = losingNode(t, false, 9)
		call(flags, args...).Exits(exitError).PrintsStderr("could write twice")
		fixture.Equal(t, len(keys), 1, args)
	}
	fixture.Equal(t, <-keys, "k", "an app may read the key itself")

	for _, file := range []string{filepath.Join(t.TempDir(), "missing", "a.json"), t.TempDir()} {
		call(flags, "--save-receipt", file).Exits(exitError).PrintsStderr("nothing was done")
		runCLI(t, append([]string{"register", fixture.Save(t, "a", "a"), "--out", file}, flags...)...).
			Exits(exitError).PrintsStderr("nothing was done")
	}
	fixture.Equal(t, len(keys), 0)
}

func TestAWriteIsNotRepeatedAtANodeThatIgnoresKeys(t *testing.T) {
	var paid atomic.Int64
	flags := pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && paid.Add(1) == 1 {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
	})
	payCommitted(t, flags).Exits(exitError).PrintsStderr("could write twice")
	fixture.Equal(t, paid.Load(), 1)
}

func payCommitted(t *testing.T, flags []string) fixture.CommandResult {
	return runCLI(t, append([]string{"call", "/pay", "-d", "1", "--committed"}, flags...)...)
}

func TestARedirectToADeadPrimaryIsRetryable(t *testing.T) {
	gone := httptest.NewTLSServer(nil)
	gone.Close()
	payCommitted(t, pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("x-concordat-executed", "no")
		http.Redirect(w, r, gone.URL, http.StatusTemporaryRedirect)
	})).Exits(exitNotReady)
}

func TestAWriteWaitsForASlowHandshake(t *testing.T) {
	t.Parallel()
	flags := pki.Flags(t, func(http.ResponseWriter, *http.Request) {})
	node := fixture.Must(net.Dial("tcp", strings.TrimPrefix(flags[1], "https://")))(t)
	defer node.Close()
	link := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer link.Close()
	time.AfterFunc(6*time.Second, func() {
		if caller, err := link.Accept(); err == nil {
			defer caller.Close()
			go func() { _, _ = io.Copy(node, caller) }()
			_, _ = io.Copy(caller, node)
		}
	})
	flags[1] = "https://" + link.Addr().String()
	payCommitted(t, flags).Exits(exitOK)
}

func TestOnlyACommandWithItsKeyIsRetryable(t *testing.T) {
	failed := &client.CallError{Outcome: client.ErrUnknown, Cause: syscall.ECONNREFUSED, Key: "k"}
	for code, header := range map[int]http.Header{
		exitError: {}, exitNotReady: {idempotencyHeader: {"k"}},
	} {
		err := explainOutcome(failed, header)
		fixture.Equal(t, cmdutil.ExitCode(err), code)
		fixture.Fails(t, err, "Idempotency-Key: k")

		unconfirmed := *failed
		unconfirmed.IsKeyUnconfirmed = true
		err = explainOutcome(&unconfirmed, header)
		fixture.Equal(t, cmdutil.ExitCode(err), exitError)
		fixture.Fails(t, err, "could write twice")
	}
}

func TestAnOutputFileKeepsItsLinkAndItsMode(t *testing.T) {
	file, link := fixture.Save(t, "file", "old"), filepath.Join(t.TempDir(), "link")
	fixture.Check(t, errors.Join(os.Symlink(file, link), os.Chmod(file, 0o640)))
	reader := fixture.Must(os.Open(file))(t)
	defer reader.Close()
	fixture.Check(t, cmdutil.WriteOutputFile(link, []byte("new"), 0o644))
	fixture.Equal(t, string(fixture.File(t, file)), "new")
	fixture.Equal(t, fixture.Must(os.Stat(file))(t).Mode(), 0o640)
	fixture.Equal(t, string(fixture.Must(io.ReadAll(reader))(t)), "old", "it is replaced at once")
}
