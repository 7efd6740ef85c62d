package recovery

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/share"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/attest/virtual"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// fakeService is a service in recovery that counts what it receives.
type fakeService struct {
	t         *testing.T
	status    string
	sealed    map[string][]byte // shares by member id
	submitted [][]byte
	threshold int
	refuse    string // "STATUS CODE MESSAGE" for submitted shares
	evidence  *attest.Evidence
	id        string // of the answering node
	listed    []any  // its list of all nodes' evidence
	leader    string // "" for none
	// later replaces sealed after one answer, unless it is nil.
	later map[string][]byte
}

// evidenceJSON returns evidence in the form in which a node lists it.
func evidenceJSON(e *attest.Evidence, id string) map[string]any {
	return map[string]any{"format": e.Format, "raw": e.Quote, "node_id": id}
}

func (p *fakeService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, member, _ := strings.Cut(r.URL.Path, "/gov/recovery/encrypted-shares/")
	switch {
	case r.URL.Path == "/gov/service/info":
		fmt.Fprintf(w, `{"status":%q,"configuration":{"recoveryThreshold":%d}}`, p.status,
			p.threshold)
	case r.URL.Path == "/node/quotes/self":
		_ = json.NewEncoder(w).Encode(evidenceJSON(p.evidence, p.id))
	case r.URL.Path == "/node/network":
		_ = json.NewEncoder(w).Encode(map[string]any{"primary_id": p.leader})
	case r.URL.Path == "/node/quotes":
		_ = json.NewEncoder(w).Encode(map[string]any{"quotes": p.listed})
	case r.URL.Path == "/node/tx":
		fmt.Fprint(w, `{"status":"Committed","transaction_id":"4.44"}`)
	case r.Method == http.MethodPost && p.refuse != "":
		writeRefusal(w, p.refuse)
	case r.Method == http.MethodPost:
		p.acceptShare(w, r)
	case p.sealed[member] != nil:
		_ = json.NewEncoder(w).Encode(map[string]any{
			"memberId": member, "encryptedShare": p.sealed[member],
		})
		if p.later != nil {
			p.sealed = p.later
		}
	default:
		writeRefusal(w, `404 ResourceNotFound "Recovery share not found."`)
	}
}

func writeRefusal(w http.ResponseWriter, s string) {
	var status int
	var code, message string
	_, _ = fmt.Sscanf(s, "%d %s %q", &status, &code, &message)
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"error":{"code":%q,"message":%q}}`, code, message)
}

// acceptShare checks that a share is signed as a service demands.
func (p *fakeService) acceptShare(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	m, err := cose.ParseGov(body)
	if err != nil {
		p.t.Errorf("what was handed in: %v", err)
		return
	}
	if m.Type != cose.TypeRecoveryShare || r.URL.Path != "/gov/recovery/members/"+m.Kid+":recover" {
		p.t.Errorf("%s signed as %s, posted to %s", m.Kid, m.Type, r.URL.Path)
	}
	var payload struct{ Share []byte }
	fixture.NoError(p.t, json.Unmarshal(m.Payload, &payload))
	p.submitted = append(p.submitted, payload.Share)
	w.Header().Set("x-ms-ccf-transaction-id", "4.44")
	fmt.Fprintf(w,
		`{"fullKeySubmitted":%t,"message":"m","recoveryThreshold":%d,"submittedCount":%d}`,
		share.IsFullKey(payload.Share), p.threshold, len(p.submitted))
}

// recoveryFixture has members with shares, and their files.
type recoveryFixture struct {
	*fakeService
	url, cert string
	dir       string
	shares    [][]byte
}

func newRecoveryFixture(t *testing.T, members, threshold int) *recoveryFixture {
	t.Helper()
	w := &recoveryFixture{fakeService: &fakeService{
		t: t, status: "WaitingForRecoveryShares", sealed: map[string][]byte{}, threshold: threshold,
	}, dir: t.TempDir()}
	s := httptest.NewTLSServer(w)
	t.Cleanup(s.Close)
	w.url, w.cert = s.URL, w.writeText("service_cert.pem",
		keys.CertPEM(s.Certificate().Raw))
	parts, full, _, err := share.Split(threshold, members, rand.Reader)
	fixture.Check(t, err)
	w.shares = append(parts, full) // the last one is an owner
	for i, plain := range w.shares {
		m, err := keys.NewMember(rand.Reader, fmt.Sprintf("member%d", i),
			keys.ValidForDays(time.Now(), 1))
		fixture.Check(t, err)
		w.writeText(fmt.Sprintf("member%d_cert.pem", i), m.Cert)
		w.writeText(fmt.Sprintf("member%d_privk.pem", i), m.Key)
		w.writeText(fmt.Sprintf("member%d_enc_privk.pem", i), m.EncryptionKey)
		id, err := m.ID()
		fixture.Check(t, err)
		if w.sealed[id], err = keys.EncryptTo(rand.Reader, m.EncryptionPublic, plain); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func (w *recoveryFixture) writeText(name string, b []byte) string {
	path := filepath.Join(w.dir, name)
	fixture.Write(w.t, path, b)
	return path
}

func (w *recoveryFixture) memberFile(member int, what string) string {
	return filepath.Join(w.dir, fmt.Sprintf("member%d_%s.pem", member, what))
}

// runCLI runs one command line of the package in process. in is its standard input.
func runCLI(t *testing.T, in string, args ...string) fixture.CommandResult {
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		a := &cmdutil.App{
			Stdio: cmdutil.Stdio{In: strings.NewReader(in), Out: out, Err: errs},
			Env:   func(string) string { return "" },
		}
		c := Command(a)
		c.SilenceUsage, c.SilenceErrors = true, true
		c.PersistentFlags().StringVar(&a.Output, "output", "text", "")
		c.SetArgs(args)
		c.SetOut(out)
		if err := c.Execute(); err != nil {
			return a.ReportError(c.CommandPath(), err)
		}
		return cmdutil.ExitOK
	})
}

func (w *recoveryFixture) submit(member int, more ...string) fixture.CommandResult {
	args := []string{"submit-share", "--url", w.url, "--service-cert", w.cert,
		"--member-cert", w.memberFile(member, "cert"),
		"--member-key", w.memberFile(member, "privk"), "--recovery-key",
		w.memberFile(member, "enc_privk")}
	return runCLI(w.t, "", append(args, more...)...)
}

func TestShareIsDecryptedAndSubmitted(t *testing.T) {
	w := newRecoveryFixture(t, 3, 2)
	got := w.submit(0).Exits(cmdutil.ExitOK).
		Prints("transaction 4.44, committed", "1 of 2 shares are here: 1 more needed")
	if !strings.HasPrefix(got.Errs, "warning: ") || strings.Count(got.Errs, "\n") != 1 {
		t.Fatalf("%+v", got)
	}
	var r shareReport
	got = w.submit(1, "--output", "json").Exits(cmdutil.ExitOK).Decode(&r)
	if r.Missing != 0 || !r.Committed || r.Submitted != 2 {
		t.Fatalf("%+v", r)
	}
	for i := range 2 {
		fixture.DeepEqual(t, w.submitted[i], w.shares[i], "share", i, "arrived as other bytes")
		if strings.Contains(got.Out, base64.StdEncoding.EncodeToString(w.shares[i])) {
			t.Error("the share is printed")
		}
	}
}

// A host has recovered with nodes that take only plain shares. It leads the member's later requests
// to one that lags, and so has an older share of the member, or none.
func TestAHybridShareIsNotSentPlainAfterAnotherAnswer(t *testing.T) {
	for _, hasOlder := range []bool{true, false} {
		w := newRecoveryFixture(t, 1, 1)
		w.later = map[string][]byte{}
		if hasOlder {
			w.later = w.sealed
		}
		id := fixture.Must(client.MemberIDOf(fixture.File(t, w.memberFile(0, "cert"))))(t)
		key := fixture.Must(keys.GenerateHybridKey())(t)
		w.writeText("member0_enc_privk.pem", fixture.Must(key.PEM())(t))
		public := fixture.Must(keys.ParseRecipientPEM(fixture.Must(key.PublicPEM())(t)))(t)
		w.sealed = map[string][]byte{
			id: fixture.Must(public.Seal(rand.Reader, keys.ShareFor(id), w.shares[0]))(t),
		}
		w.submit(0).Exits(cmdutil.ExitRefused).PrintsStderr("would come under RSA")
		fixture.Equal(t, len(w.submitted), 0)
	}
}

func TestAShareIsSignedByTheSigner(t *testing.T) {
	w := newRecoveryFixture(t, 3, 2)
	signer := w.writeText("sign", []byte("#!/bin/sh\ncat > \"$0.asked\"\nexit 7\n"))
	fixture.Check(t, os.Chmod(signer, 0o755))
	got := w.submit(0, "--member-key=", "--signer", signer).Exits(cmdutil.ExitError)
	fixture.Contains(t, got.Errs, "exit status 7. Nothing was sent")
	var asked struct{ Value []byte }
	fixture.Decode(t, fixture.File(t, signer+".asked"), &asked)
	fixture.Equal(t, len(asked.Value) == 32 || len(asked.Value) == 48, true, "a digest")
}

// An operator can recover a service with a manipulated node, which would read the shares, also if
// another node receives them.
func TestSharesGoToPinnedCode(t *testing.T) {
	w := newRecoveryFixture(t, 3, 2)
	text := fixture.File(t, w.cert)
	cert := pki.Parse(t, text)
	other := pki.Key(t)
	prove := func(program string, key []byte) *attest.Evidence {
		p := fixture.Must(virtual.New(strings.NewReader(program)))(t)
		return fixture.Must(p.Attest(attest.BindKey(key)))(t)
	}
	const known, his = "program", "the operator's program"
	asked := cert.RawSubjectPublicKeyInfo
	w.id = keys.NodeID(asked)
	claims := fixture.Must(virtual.Verifier{}.Verify(prove(known, asked)))(t)
	before := &pin.Pin{Service: string(text)}
	before.Add(claims)
	written := fixture.Encode(t, before)
	file := w.writeText("pin.json", written)
	for name, c := range map[string]struct {
		evidence, behind *attest.Evidence // of the asked node, and of another one
		leader           string
		flag             string
		code             int
		want             string
	}{
		"virtual evidence without --allow": {prove(known, asked), prove(known, other.SPKI()), w.id, "--wait", cmdutil.ExitRefused, "not accepted"},
		"another program":                  {prove(his, asked), prove(known, other.SPKI()), w.id, "--allow=virtual", cmdutil.ExitRefused, "does not match the pin"},
		"another program behind it":        {prove(known, asked), prove(his, other.SPKI()), w.id, "--allow=virtual", cmdutil.ExitRefused, "node " + cmdutil.ShortID(other.ID()) + ": the service does not match the pin"},
		"evidence of another key":          {prove(known, asked), prove(known, asked), w.id, "--allow=virtual", cmdutil.ExitRefused, "is not about node " + other.ID()},
		"a leader that is not listed":      {prove(known, asked), prove(known, other.SPKI()), "beef", "--allow=virtual", cmdutil.ExitRefused, "beef, which leads"},
		"no leader":                        {prove(known, asked), prove(known, other.SPKI()), "", "--allow=virtual", cmdutil.ExitNotReady, "try again"},
	} {
		w.evidence, w.leader = c.evidence, c.leader
		w.listed = []any{evidenceJSON(c.evidence, w.id), evidenceJSON(c.behind, other.ID())}
		t.Log(name)
		w.submit(0, "--pin", file, c.flag).Exits(c.code).PrintsStderr(c.want)
	}
	w.evidence, w.leader = prove(known, asked), w.id
	w.listed = []any{evidenceJSON(w.evidence, w.id), map[string]any{"node_id": "unknown"}}
	w.submit(0, "--pin", file, "--allow=virtual").Exits(cmdutil.ExitRefused).
		PrintsStderr("node unknown")
	if len(w.submitted) != 0 {
		t.Error("a share went to a node that was refused")
	}
	w.evidence, w.leader = prove(known, asked), other.ID()
	w.listed = []any{evidenceJSON(w.evidence, w.id), evidenceJSON(prove(known, other.SPKI()),
		other.ID())}
	got := w.submit(0, "--pin", file, "--allow=virtual").Exits(cmdutil.ExitOK).PrintsNoStderr()
	fixture.Equal(t, len(w.submitted), 1, "the pinned program", got)
	w.submit(0, "--pin", w.dir+"/none").Exits(cmdutil.ExitError)
}

func TestOwnerShareSuffices(t *testing.T) {
	w := newRecoveryFixture(t, 3, 2)
	w.submit(3).Exits(cmdutil.ExitOK).Prints("full key of an owner", "no more shares are needed")
}

func TestShareDecryptedElsewhere(t *testing.T) {
	w := newRecoveryFixture(t, 1, 1)
	args := []string{
		"submit-share", "--url", w.url, "--service-cert", w.cert, "--member-cert",
		w.memberFile(0, "cert"),
		"--member-key", w.memberFile(0, "privk"), "--share", "-",
	}
	got := runCLI(t, base64.StdEncoding.EncodeToString(w.shares[0])+"\n", args...).Exits(cmdutil.ExitOK)
	fixture.SlicesEqual(t, w.submitted[0], w.shares[0], got)
	for in, want := range map[string]int{
		"no base64": cmdutil.ExitUsage, "AAAA": cmdutil.ExitRefused, "\xfa\x01\x02": cmdutil.ExitUsage,
	} {
		got = runCLI(t, in, args...).Exits(want)
		if len(w.submitted) != 1 || strings.Contains(got.Errs, "0xfa") {
			t.Errorf("%+v %+v", in, got)
		}
	}
}

// If a file has several certificates, every command uses that of the key.
func TestCertificateOfTheKey(t *testing.T) {
	w := newRecoveryFixture(t, 2, 2)
	w.writeText("member0_cert.pem",
		append(fixture.File(t, w.memberFile(1, "cert")),
			fixture.File(t, w.memberFile(0, "cert"))...))

	got := w.submit(0).Exits(cmdutil.ExitOK)
	fixture.SlicesEqual(t, w.submitted[0], w.shares[0], got)
}

// TestDryRun: it needs no signing key, works while the service is open, and sends nothing.
func TestDryRun(t *testing.T) {
	w := newRecoveryFixture(t, 2, 2)
	w.status = "Open"
	args := []string{
		"submit-share", "--dry-run", "--url", w.url, "--service-cert", w.cert,
		"--member-cert", w.memberFile(0, "cert"), "--recovery-key",
	}
	runCLI(t, "", append(args, w.memberFile(0, "enc_privk"))...).Exits(cmdutil.ExitOK).
		Prints("nothing was submitted", "takes 2 shares")
	runCLI(t, "", append(args, w.memberFile(1, "enc_privk"))...).Exits(cmdutil.ExitRefused).
		PrintsStderr("does not open the share of member")
	if len(w.submitted) != 0 {
		t.Error("a dry run handed in a share")
	}
}

func TestServiceAcceptsNoShares(t *testing.T) {
	w := newRecoveryFixture(t, 1, 1)
	for status, want := range map[string]string{
		"Open": "nothing to recover", "Opening": "was never open",
		"Recovering": "members must accept transition_service_to_open",
	} {
		w.status = status
		w.submit(0).Exits(cmdutil.ExitNotReady).PrintsOnly("").PrintsStderr(want)
	}
	if len(w.submitted) != 0 {
		t.Error("a share was handed in to a service that takes none")
	}
}

func TestSubmitShareRefusals(t *testing.T) {
	for refuse, want := range map[string]struct {
		code int
		text string
	}{
		`500 InternalError "Failed to initiate private recovery."`: {
			cmdutil.ExitRefused, "every member must check the share",
		},
		`403 NodeAlreadyRecovering "Node is already recovering."`: {
			cmdutil.ExitNotReady, "this one is not needed",
		},
		`401 InvalidAuthenticationInfo "Signer is not a known active member"`: {
			cmdutil.ExitError, "not a known active member",
		},
	} {
		w := newRecoveryFixture(t, 1, 1)
		w.refuse = refuse
		w.submit(0).Exits(want.code).PrintsStderr(want.text)
	}
}

func TestMemberWithoutShare(t *testing.T) {
	w := newRecoveryFixture(t, 1, 1)
	clear(w.sealed)
	w.submit(0).Exits(cmdutil.ExitRefused).PrintsStderr("has no recovery share")
}

func TestShareFlags(t *testing.T) {
	w := newRecoveryFixture(t, 1, 1)
	for _, args := range [][]string{
		{}, {"--member-cert", w.memberFile(0, "cert")}, {"--member-cert", w.memberFile(0, "cert"), "--member-key", w.memberFile(0, "privk")},
		{"--member-cert", w.memberFile(0, "cert"), "--dry-run", "--share", "-", "--recovery-key", "x"},
		{"--member-cert", w.memberFile(0, "cert"), "--dry-run", "--share", "-", "--timeout", "0s"}, {"extra"},
	} {
		runCLI(t, "", append([]string{"submit-share"}, args...)...).Fails()
	}
}
