package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// echoHandler answers with what it got, and refuses /refused.
func echoHandler(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("x-ms-ccf-transaction-id", "2.7")
	w.Header().Set("x-concordat-reply-to", r.Header.Get("x-concordat-attempt"))
	if r.URL.Path == "/own" { // an application's own form of an error
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error":"not enough money"}`)
		return
	}
	if r.URL.Path == "/cose" {
		fmt.Fprint(w, "\xd2\x84\x58\x7d\xa4")
		return
	}
	if r.URL.Path == "/refused" {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"error":{"code":"AuthorizationFailed","message":"not you"}}`)
		return
	}
	body, _ := io.ReadAll(r.Body)
	who := "nobody"
	if list := r.TLS.PeerCertificates; len(list) > 0 {
		who = list[0].Subject.CommonName
	}
	fmt.Fprintf(w, "%s %s by %s: %s %s %q", r.Method, r.URL, who, r.Header.Get("content-type"),
		r.Header.Get("x-concordat-wait"), body)
}

func TestCall(t *testing.T) {
	flags := pki.Flags(t, echoHandler)
	dir := filepath.Dir(flags[3])
	id := strings.TrimSpace(runCLI(t, "keygen", "--name", "carol", "--dir", dir, "--output", "id").
		Exits(exitOK).Out)
	fixture.Equal(t, len(id), 64, "digits of", id)
	fixture.Write(t, filepath.Join(dir, "body"), "{carol}")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"/x?y=1"}, `GET /x?y=1 by nobody:   ""` + "\n"},
		{[]string{"/of/{carol}/{bob}", "--as", "carol"}, "GET /of/" + id + `/%7Bbob%7D by carol:   ""` + "\n"},
		{[]string{"/x", "--data", `{"to":"{carol}"}`, "--committed"}, `POST /x by nobody: application/json committed+proof;idempotent "{\"to\":\"` + id + `\"}"` + "\n"},
		{[]string{"/x", "--data", "@" + filepath.Join(dir, "body"), "-X", "PUT", "-H", "Content-Type: text/plain", "--committed=false"}, `PUT /x by nobody: text/plain  "{carol}"` + "\n"},
		{[]string{"/x", "--output", "id"}, "2.7\n"},
		{[]string{"/cose"}, "\xd2\x84\x58\x7d\xa4"},
	} {
		runCLI(t, slices.Concat([]string{"call"}, c.args, flags)...).Exits(exitOK).
			PrintsOnly(c.want)
	}
	runCLI(t, append([]string{"call", "/refused"}, flags...)...).Exits(exitError).PrintsOnly("").
		PrintsStderr("403 AuthorizationFailed: not you")
	runCLI(t, append([]string{"call", "/own"}, flags...)...).Exits(exitError).
		PrintsOnly(`{"error":"not enough money"}` + "\n").PrintsStderr("answered 400")
	var said callResult
	runCLI(t, append([]string{"call", "/refused", "--output", "json"}, flags...)...).
		Exits(exitError).
		Decode(&said)
	if said.Status != 403 || said.TxID != "2.7" {
		t.Errorf("refused, as JSON: %+v", said)
	}
}

// The write has happened, so the caller must learn its id and not repeat it.
func TestCallNamesTheTransactionWhoseReceiptIsNotSaved(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", other)
	flags := pki.Flags(t, func(w http.ResponseWriter, _ *http.Request) {
		fixture.NoError(t, os.RemoveAll(dir))
		w.Header().Set("x-ms-ccf-transaction-id", "2.7")
		fmt.Fprint(w, `{"status":"Committed","transaction_id":"2.7"}`)
	})
	file := filepath.Join(dir, "receipt.json")
	runCLI(t, append([]string{"call", "/x", "-X", "PUT", "--save-receipt", file}, flags...)...).
		Exits(exitError).PrintsStderr("transaction 2.7 is committed", "is saved as "+other)
}

func TestCallUsageErrors(t *testing.T) {
	flags := pki.Flags(t, echoHandler)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"app/commit"}, "want one like /app/commit"},
		{[]string{"/x", "--as", "../carol"}, "want a plain name"},
		{[]string{"/x", "--as", "carol", "--cert", "a.pem"}, "leave out --cert and --key"},
		{[]string{"/x", "-H", "no colon"}, "want 'name: value'"},
	} {
		runCLI(t, slices.Concat([]string{"call"}, c.args, flags)...).Exits(exitUsage).
			PrintsOnly("").
			PrintsStderr(c.want)
	}
	runCLI(t, "gov", "constitution", "--output", "id").Exits(exitUsage).
		PrintsStderr("creates nothing that has an id")
}
