package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/ledger/cose"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// loginService lists alice as its member, and records who signed each request.
type loginService struct {
	url, cert string
	mu        sync.Mutex
	signers   []string
}

// loginWorld is a user with the keys of alice and bob, logged in as alice to the service bank.
type loginWorld struct {
	t           *testing.T
	env         map[string]string
	keys        string
	names       map[string]string // by id
	bank, other *loginService
}

func newLoginWorld(t *testing.T) *loginWorld {
	w := &loginWorld{t: t, env: map[string]string{"HOME": t.TempDir()}, keys: t.TempDir(), names: map[string]string{}}
	t.Chdir(w.keys)
	var id string
	for _, name := range []string{"bob", "alice"} {
		w.run("keygen --name " + name).Exits(exitOK)
		id = fixture.Must(client.MemberIDOf(fixture.File(t, name+"_cert.pem")))(t)
		w.names[id] = name
	}
	w.bank, w.other = w.startService(id), w.startService(id)
	w.run("login bank --url $BANK --service-cert $BANKCERT --member-cert alice_cert.pem --member-key alice_privk.pem").Exits(exitOK)
	t.Chdir(t.TempDir())
	return w
}

func (w *loginWorld) startService(member string) *loginService {
	s := &loginService{}
	flags := pki.Flags(w.t, func(to http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if signed, err := cose.ParseGov(body); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.signers = append(s.signers, w.names[signed.Kid])
		}
		fmt.Fprintf(to, `{"value":[{"memberId":%q}],"proposalId":"p1","proposalState":"Accepted"}`, member)
	})
	s.url, s.cert = flags[1], flags[3]
	return s
}

func (w *loginWorld) run(line string) fixture.CommandResult {
	if w.bank != nil {
		line = strings.NewReplacer("$BANKCERT", w.bank.cert, "$BANK", w.bank.url, "$OTHERCERT", w.other.cert, "$OTHER", w.other.url, "$KEYS", w.keys).Replace(line)
	}
	return runCLIWithEnv(w.t, w.env, strings.Fields(line)...)
}

// expectSigned runs a command, and checks who signed for which service.
func (w *loginWorld) expectSigned(line, want string) {
	w.t.Helper()
	result, got := w.run(line), ""
	for name, s := range map[string]*loginService{"bank": w.bank, "other": w.other} {
		s.mu.Lock()
		for _, signer := range slices.Compact(s.signers) { // a preview is signed too
			got += signer + " for " + name
		}
		s.signers = nil
		s.mu.Unlock()
	}
	fixture.Equal(w.t, got, want, line, result)
}

func TestLogin(t *testing.T) {
	w := newLoginWorld(t)
	stored := fixture.File(t, w.env["HOME"], ".config", "concordat", "profiles", "bank.json")
	fixture.Contains(t, stored, filepath.Join(w.keys, "alice_privk.pem"))
	for flags, want := range map[string]string{
		"--service-cert $OTHERCERT":        "does not belong to the service",
		"--member-cert $KEYS/bob_cert.pem": "the service has no member",
		"--member-key $KEYS/bob_privk.pem": "key",
		"--signer no-such-program":         "there is no such program",
		"--signer sh --member-key k":       "exclude each other",
		"--remove --member-key k":          "--remove excludes",
		"--url http://127.0.0.1:1":         "want https://",
	} {
		w.run("login bank " + flags).Fails().PrintsStderr(want)
	}
	w.run("login nosuch").Fails().PrintsStderr("no such profile")
	w.run("login other --url $OTHER --service-cert $OTHERCERT").Exits(exitOK)
	w.run("login").Prints("*        other")
	w.expectSigned("gov vote p1 --no", "")
	w.expectSigned("gov vote p1 --no --profile bank", "alice for bank")
	w.run("login bank").Exits(exitOK)
	w.expectSigned("gov vote p1 --no", "alice for bank")
	w.run("login bank --remove").Exits(exitOK)
	w.run("gov vote p1 --no").Exits(exitUsage)
}

func TestFlagsWinOverTheProfile(t *testing.T) {
	w := newLoginWorld(t)
	const bob = " --member-cert $KEYS/bob_cert.pem --member-key $KEYS/bob_privk.pem"
	const other = " --url $OTHER --service-cert $OTHERCERT"
	for line, want := range map[string]string{
		"gov vote p1 --no":                                  "alice for bank",
		"gov vote p1 --no --url $OTHER,$BANK":               "alice for bank",
		"gov vote p1 --no" + bob:                            "bob for bank",
		"gov vote p1 --no --member-cert $KEYS/bob_cert.pem": "",
		"gov vote p1 --no --url $OTHER":                     "",
		"gov vote p1 --no" + other:                          "",
		"gov vote p1 --no" + other + bob:                    "bob for other",
		"gov vote p1 --no --profile bank" + other:           "alice for other",
		"gov vote p1 --no --profile none":                   "",
		"gov new trigger_ledger_rekey":                      "",
		"gov new trigger_ledger_rekey --vote=false":         "",
		"gov new trigger_ledger_rekey --vote":               "alice for bank",
	} {
		w.expectSigned(line, want)
	}
	w.run("gov vote p1 --no --signer no-such-program").PrintsStderr("there is no such program")
	w.run("gov vote p1 --no --prepare request").Exits(exitOK)
	w.run("gov new trigger_ledger_rekey --add-to p.json").Exits(exitOK)
	w.run("__complete gov new remove_member --member a").Prints(fixture.Must(client.MemberIDOf(fixture.File(t, w.keys, "alice_cert.pem")))(t))
	w.env["CONCORDAT_PROFILE"] = "nosuch"
	w.run("gov members").Fails().PrintsStderr("nosuch: there is no such profile")
	w.run("version").Exits(exitOK)
}

func TestLoginLeavesASandboxAlone(t *testing.T) {
	w := newLoginWorld(t)
	w.env["CONCORDAT_URL"] = w.other.url
	fixture.Tree(t, sandboxFolder, map[string]string{"service_cert.pem": string(fixture.File(t, w.other.cert))})
	w.run("call /app/commit").Exits(exitOK)
	t.Chdir(sandboxFolder)
	w.expectSigned("gov vote p1 --no", "")
	w.expectSigned("gov vote p1 --no --member-cert $KEYS/bob_cert.pem --member-key $KEYS/bob_privk.pem", "bob for other")
}

func TestProfileOfTheFolder(t *testing.T) {
	w := newLoginWorld(t)
	t.Chdir(w.keys)
	p := &profile.Profile{URLs: []string{w.other.url}, ServiceCert: w.other.cert, MemberCert: "alice_cert.pem", MemberKey: "alice_privk.pem"}
	fixture.Check(t, p.Write(profile.FolderFile))
	w.expectSigned("gov vote p1 --no", "alice for other")
	w.expectSigned("gov vote p1 --no --profile bank", "alice for bank")
	w.expectSigned("gov vote p1 --no --url $BANK --service-cert $BANKCERT", "")

	fixture.Check(t, os.WriteFile("sign", []byte("#!/bin/sh\n: > ran\n"), 0o700))
	p.MemberKey, p.Signer = "", "./sign"
	fixture.Check(t, p.Write(profile.FolderFile))
	w.run("gov vote p1 --no").Fails().PrintsStderr("names the program", "concordat login NAME")
	w.run("login adopted").Exits(exitOK).Prints(filepath.Join(w.keys, "sign"))
	fixture.Equal(t, fileExists("ran"), false)
	w.run("gov vote p1 --no")
	fixture.Equal(t, fileExists("ran"), true)
}

// An operator may send a folder with the certificate of a recovered service, and a memory that fits
// an older copy.
func TestAFolderDoesNotChooseTheMemoryForAnotherKey(t *testing.T) {
	w := newLoginWorld(t)
	p := &profile.Profile{
		URLs: []string{w.other.url}, ServiceCert: w.other.cert, Memory: "planted",
		MemberCert: filepath.Join(w.keys, "alice_cert.pem"),
	}
	fixture.Check(t, p.Write(profile.FolderFile))
	w.expectSigned("gov new trigger_snapshot --vote --member-key $KEYS/alice_privk.pem", "alice for other")

	fixture.Write(t, "key.pem", fixture.File(t, w.keys, "alice_privk.pem"))
	fixture.Check(t, os.Chmod("key.pem", 0o600))
	p.MemberKey = "key.pem"
	fixture.Check(t, p.Write(profile.FolderFile))
	w.run("gov new trigger_snapshot --vote").Fails().PrintsStderr("planted")
}
