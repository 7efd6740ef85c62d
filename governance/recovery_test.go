package governance_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/share"
	"concordat/tests/fixture"
)

// newRecoveringWorld is a world whose service has lost its nodes. Its members still have shares of
// the old secret.
func newRecoveringWorld(t *testing.T, others ...string) *world {
	t.Helper()
	w := newWorld(t).foundService(2, []string{"alice", "bob"}, others...)
	fixture.Check(t, w.decide(t, openProposal(w.cert, "")))
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		service := rowOf(t, tx, tables.Service.Get)
		service.Status = tables.ServiceRecovering
		fixture.Check(t, tables.Service.Put(tx, service))
		return tables.PreviousIdentity.Put(tx, string(w.person("alice").cert))
	}))
	return w
}

func openProposal(next, previous string) string {
	args := `"next_service_identity":` + quote(next)
	if previous != "" {
		args += `,"previous_service_identity":` + quote(previous)
	}
	return `{"actions":[{"name":"transition_service_to_open","args":{` + args + `}}]}`
}

// decide makes a proposal, and both members vote for it.
func (w *world) decide(t *testing.T, text string) error {
	t.Helper()
	p, err := w.proposeNext("alice", text)
	for _, name := range []string{"alice", "bob"} {
		if err != nil {
			return err
		}
		p, err = w.vote(name, p.ID, yes)
	}
	return err
}

func (w *world) submitShare(name, path string, plain []byte) (*governance.Submission, error) {
	return request(w, name, cose.TypeRecoveryShare, w.clock, "", field(w.t, "share", plain),
		func(tx *kv.Tx, req *auth.Request) (*governance.Submission, error) {
			return w.engine.SubmitShare(tx, req, path)
		})
}

// submitOwn submits a share under the member's own name.
func (w *world) submitOwn(name string, plain []byte) (*governance.Submission, error) {
	return w.submitShare(name, w.id(name), plain)
}

// recovery is the proposal that opens a service which is recovering.
func (w *world) recovery() string { return openProposal(w.cert, string(w.person("alice").cert)) }

// combine is a node that only checks whether shares fit together.
func combine(_ *kv.Tx, shares [][]byte, threshold int) error {
	return fixture.Err(share.Combine(shares, threshold))
}

func (w *world) plainShare(t *testing.T, name string) []byte {
	t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	sealed := fixture.Must(governance.EncryptedShare(tx, w.id(name)))(t)
	return fixture.Must(w.person(name).box.Decrypt(sealed))(t)
}

// A certificate stays the same without its last line end, as $(cat FILE) gives it, or with text
// above.
func TestServicesAreToldApartByCertificate(t *testing.T) {
	for name, dress := range map[string]func(string) string{
		"no last line end": strings.TrimSpace,
		"text above":       func(pem string) string { return "subject=CN = Service\n" + pem },
		"of Windows": func(pem string) string {
			return strings.ReplaceAll(pem, "\n", "\r\n")
		},
	} {
		w := newRecoveringWorld(t)
		alice, bob := string(w.person("alice").cert), string(w.person("bob").cert)
		fixture.Fails(t, w.decide(t, openProposal(dress(alice), dress(alice))),
			"Service identity mismatch",
			name, "the certificate of somebody else opens the service")
		fixture.Fails(t, w.decide(t, openProposal(dress(w.cert), dress(bob))),
			"Previous service identity does not match", name, "another service is recovered")
		fixture.NoError(t, w.decide(t, openProposal(dress(w.cert), dress(alice))), name)
	}
}

func codeOf(err error) governance.Code {
	if refused, ok := errors.AsType[*governance.Error](err); ok {
		return refused.Code
	}
	return ""
}

// TestRecoveryNeedsBothIdentities: members say which service they recover.
func TestRecoveryNeedsBothIdentities(t *testing.T) {
	w := newRecoveringWorld(t)
	for text, want := range map[string]string{
		openProposal(w.cert, ""):     "Opening a recovering network requires both, the previous and the next service identity",
		openProposal(w.cert, w.cert): "Previous service identity does not match.",
		openProposal(string(w.person("bob").cert),
			w.cert): "Service identity mismatch",
		`{"actions":[{"name":"trigger_recovery_shares_refresh"}]}`:                             "recovery shares can only be issued while the service is opening or open",
		`{"actions":[{"name":"set_recovery_threshold","args":{"recovery_threshold":1}}]}`:      "recovery shares can only be issued while the service is opening or open",
		`{"actions":[{"name":"trigger_ledger_rekey"}]}`:                                        "Could not rekey ledger",
		`{"actions":[{"name":"set_service_configuration","args":{"recovery_threshold":254}}]}`: "recovery shares can only be issued",
	} {
		fixture.Fails(t, w.decide(t, text), want, text)
	}
	before := w.plainShare(t, "alice")
	fixture.Check(t, w.decide(t, w.recovery()))
	if string(before) != string(w.plainShare(t, "alice")) {
		t.Error("the shares that lead back to the old secrets were overwritten")
	}
	tx := w.store.Begin()
	defer tx.Release()
	fixture.Equal(t, rowOf(t, tx, tables.Service.Get).Status, tables.ServiceWaiting)
	fixture.Equal(t, rowOf(t, tx, tables.LastRecoveryType.Get), tables.RecoveryTypeShares)
}

// TestSubmittingShares: members submit their shares until there are enough. Shares that do not fit
// are forgotten, and that is written although the answer is an error.
func TestSubmittingShares(t *testing.T) {
	w := newRecoveringWorld(t)
	bob := w.person("bob")
	a, b := w.plainShare(t, "alice"), w.plainShare(t, "bob")
	if _, err := w.submitOwn("alice", a); codeOf(err) != governance.NotWaitingForShares {
		t.Errorf("before opening: %v", err)
	}
	fixture.Check(t, w.decide(t, w.recovery()))
	var got [][]byte
	w.engine.Node.Recover = func(_ *kv.Tx, shares [][]byte, threshold int) error {
		got = shares
		_, err := share.Combine(shares, threshold)
		return err
	}
	if _, err := w.submitShare("alice", bob.id,
		a); codeOf(err) != governance.InvalidAuthenticationInfo {
		t.Errorf("under another name: %v", err)
	}
	s, err := w.submitOwn("alice", a)
	if err != nil || s.Message != "1/2 recovery shares successfully submitted" ||
		s.RecoveryStarted || s.FullKey {
		t.Fatalf("first share: %+v, %v", s, err)
	}
	w.checkSealed(t, a)
	// The same share twice is not two shares.
	if _, err := w.submitOwn("bob", a); codeOf(err) != governance.Internal ||
		err.Error() != "Failed to initiate private recovery." {
		t.Errorf("the same share twice: %v", err)
	}
	fixture.Equal(t, w.submitted(), 0, "shares are left after a failure")
	fixture.Must(w.submitOwn("alice", a))(t)
	s, err = w.submitOwn("bob", b)
	want := "2/2 recovery shares successfully submitted\nEnd of recovery procedure initiated"
	if err != nil || s.Message != want || !s.RecoveryStarted || len(got) != 2 {
		t.Errorf("second share: %+v, %v", s, err)
	}
}

// An active member without an encryption key got no share, and whatever it submits is refused.
func TestShareFromNonHolderIsRefused(t *testing.T) {
	w := newRecoveringWorld(t, "eve")
	fixture.Check(t, w.decide(t, w.recovery()))
	w.engine.Node.Recover = combine
	a, b := w.plainShare(t, "alice"), w.plainShare(t, "bob")
	fixture.Must(w.submitOwn("alice", a))(t)
	if _, err := w.submitOwn("eve",
		[]byte("no share")); codeOf(err) != governance.AuthorizationFailed {
		t.Errorf("eve is told: %v", err)
	}
	if s, err := w.submitOwn("bob", b); err != nil || !s.RecoveryStarted {
		t.Errorf("%+v, %v", s, err)
	}
}

// TestAWrongShareIsNamed: with verifiable shares only the wrong one is refused, and those of others
// stay.
func TestAWrongShareIsNamed(t *testing.T) {
	w := newRecoveringWorld(t)

	fixture.Check(t, w.decide(t, w.recovery()))
	shares, _, commitments, key, err := share.SplitVerifiable(2, 2, rand.Reader)
	fixture.Check(t, err)
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		return tables.ShareCommitments.Put(tx, commitments)
	}))
	recovered := false
	w.engine.Node.Recover = func(_ *kv.Tx, shares [][]byte, threshold int) error {
		got, err := share.Combine(shares, threshold)
		recovered = got == key
		return err
	}
	fixture.Must(w.submitOwn("alice", shares[0]))(t)
	wrong := bytes.Clone(shares[1])
	wrong[7] ^= 1
	for want, plain := range map[string][]byte{
		" is wrong: the recovery share is not one":         wrong,
		"not a recovery share":                             make([]byte, 44),
		"Another member has submitted this recovery share": shares[0],
	} {
		if _, err := w.submitOwn("bob", plain); codeOf(err) != governance.InvalidInput ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		fixture.Equal(t, w.submitted(), 1, want, "shares are left")
	}
	if s, err := w.submitOwn("bob", shares[1]); err != nil ||
		!s.RecoveryStarted || !recovered {
		t.Errorf("%+v, %v", s, err)
	}
}

// checkSealed checks that a submitted share is on the ledger, but not readable for everybody.
func (w *world) checkSealed(t *testing.T, plain []byte) {
	t.Helper()
	if w.submitted() != 1 {
		t.Error("the share is not on the ledger")
	}
	for _, m := range w.ledger[len(w.ledger)-1].writes {
		if strings.Contains(fmt.Sprint(m), fmt.Sprint(plain)) {
			t.Error("the share is on the ledger in the clear")
		}
	}
}

func (w *world) submitted() int {
	tx := w.store.Begin()
	defer tx.Release()
	return len(tables.Bytes{Name: tables.SubmittedSharesTable}.Keys(tx))
}

// An owner needs no other member.
func TestFullKey(t *testing.T) {
	w := newRecoveringWorld(t)
	fixture.Check(t, w.decide(t, w.recovery()))
	w.engine.Node.Recover = combine
	_, full, _, err := share.Split(2, 2, testRand{})
	fixture.Check(t, err)
	s, err := w.submitOwn("alice", full)
	if err != nil || !s.FullKey || s.Submitted != 1 ||
		s.Message != "Full recovery key successfully submitted\nEnd of recovery procedure initiated" {
		t.Errorf("%+v, %v", s, err)
	}
}

// testRand is a source without randomness.
type testRand struct{}

func (testRand) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(7 * (i + 1))
	}
	return len(b), nil
}

// The vote is enough if the node has the old secret. Otherwise members continue with their shares.
func TestUnsealingByVote(t *testing.T) {
	for want, result := range map[string]error{
		tables.RecoveryTypeLocalUnsealing: nil,
		tables.RecoveryTypeShares:         errors.New("sealed by another machine"),
	} {
		w := newRecoveringWorld(t)
		asked := 0
		w.engine.Node.Unseal = func(*kv.Tx) error { asked++; return result }
		if err := w.decide(t, openProposal(w.cert, w.cert)); err == nil || asked > 0 {
			t.Errorf("of another service than members named, unsealed %d times: %v", asked, err)
		}
		fixture.Check(t, w.decide(t, w.recovery()))
		tx := w.store.Begin()
		defer tx.Release()
		fixture.Equal(t, rowOf(t, tx, tables.Service.Get).Status, tables.ServiceWaiting, want)
		fixture.Equal(t, rowOf(t, tx, tables.LastRecoveryType.Get), want)
		fixture.Equal(t, asked > 0, true, "the node is asked to unseal")
	}
}
