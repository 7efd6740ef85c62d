package governance_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/tests/fixture"
)

// registrationProposal returns a proposal that registers somebody.
func (w *world) registrationProposal(name, role string) string {
	more := map[string]any{}
	if role != "" {
		more["recovery_role"] = role
	}
	return proposalJSON(w.setMember(name, more))
}

// consortium is an open service with a threshold of two. alice and bob have a share, carol has the
// full key, and dave has a key but no part in recovery.
func consortium(t *testing.T) *world {
	t.Helper()
	w := newWorld(t).foundService(2, []string{"alice", "bob"})
	for name, role := range map[string]string{"carol": "Owner", "dave": "NonParticipant"} {
		w.addPerson(name, true)
		fixture.Check(t, w.decide(t, w.registrationProposal(name, role)))
	}
	fixture.Check(t, w.decide(t, openProposal(w.cert, "")))
	return w
}

func (w *world) activate(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		digest, err := w.update(name)
		if err == nil {
			err = w.ack(name, digest)
		}
		fixture.Check(t, err)
	}
}

func (w *world) sharesRow(t *testing.T) tables.RecoveryShares {
	t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	row, ok, err := tables.Shares.Get(tx)
	if err != nil || !ok {
		t.Fatalf("recovery shares: %t, %v", ok, err)
	}
	return row
}

// sharesOpenSecret reports whether shares lead to the current ledger secret.
func (w *world) sharesOpenSecret(row tables.RecoveryShares, threshold int, shares ...[]byte) bool {
	key, err := share.Combine(shares, threshold)
	if err != nil {
		return false
	}
	s, err := share.Unwrap(key, row.WrappedLatestLedgerSecret)
	return err == nil && s.Equal(w.latestSecret())
}

// plainOAEP decrypts with the standard library what members' tools decrypt with openssl: RSA-OAEP,
// SHA-256 for both, no label.
func plainOAEP(t *testing.T, p *person, sealed []byte) []byte {
	t.Helper()
	text := fixture.Must(p.box.PEM())(t)
	block, _ := pem.Decode(text)
	parsed := fixture.Must(x509.ParsePKCS8PrivateKey(block.Bytes))(t)
	plain := fixture.Must(rsa.DecryptOAEP(sha256.New(), rand.Reader, parsed.(*rsa.PrivateKey),
		sealed, nil))(t, "share of", p.name)
	return plain
}

// Participants get one share each, numbered in the order of their ids. Owners get the full key.
// Others get nothing.
func TestWhoGetsWhichShare(t *testing.T) {
	w := consortium(t)
	before := w.sharesRow(t)
	fixture.Equal(t, len(before.EncryptedShares), 2, "shares before carol is active")
	w.activate(t, "carol")
	withOwner := w.sharesRow(t)
	w.activate(t, "dave")
	row := w.sharesRow(t)
	if bytes.Equal(withOwner.WrappedLatestLedgerSecret, row.WrappedLatestLedgerSecret) {
		t.Error("a member with a key became active and no new shares were dealt")
	}
	plain := map[string][]byte{}
	for name, p := range w.people {
		if sealed, ok := row.EncryptedShares[p.id]; ok {
			plain[name] = plainOAEP(t, p, sealed)
		}
	}
	if len(row.EncryptedShares) != 3 || plain["dave"] != nil {
		t.Fatalf("shares are dealt to %d", len(row.EncryptedShares))
	}
	participants := []string{"alice", "bob"}
	slices.SortFunc(participants, func(a, b string) int {
		return strings.Compare(w.id(a), w.id(b))
	})
	for i, name := range participants {
		if x := binary.LittleEndian.Uint32(plain[name]); len(plain[name]) != share.Size ||
			x != uint32(i+1) {
			t.Errorf("the share of %s has %d bytes and is number %d, want %d", name,
				len(plain[name]), x, i+1)
		}
	}
	if !share.IsFullKey(plain["carol"]) {
		t.Error("the owner's is no whole key")
	}
	if !w.sharesOpenSecret(row, 2, plain["alice"], plain["bob"]) ||
		!w.sharesOpenSecret(row, 1, plain["carol"]) {
		t.Error("the shares do not open the secret")
	}
	if w.sharesOpenSecret(row, 1, plain["alice"]) || w.sharesOpenSecret(row, 2, plain["alice"],
		plain["alice"]) {
		t.Error("one share opens the secret")
	}
	old := plainOAEP(t, w.person("alice"), before.EncryptedShares[w.id("alice")])
	if w.sharesOpenSecret(row, 2, old, plain["bob"]) {
		t.Error("a share of before fits those of now")
	}
}

// TestRefreshKeepsTheSecret: there are new shares of the old secret, and the chain is as before.
// After a rekey they name the seqno of the secret before.
func TestRefreshKeepsTheSecret(t *testing.T) {
	w := consortium(t)
	refresh := `{"actions":[{"name":"trigger_recovery_shares_refresh"}]}`
	before, links := w.sharesRow(t), len(w.chain.Links())
	fixture.Check(t, w.decide(t, refresh))
	row := w.sharesRow(t)
	if bytes.Equal(row.WrappedLatestLedgerSecret, before.WrappedLatestLedgerSecret) ||
		row.PreviousSecretStoredVersion != nil || len(w.chain.Links()) != links {
		t.Errorf("after a refresh: %+v", row)
	}
	if w.lastWroteTable(tables.HistoricalSecretTable) ||
		w.lastWroteTable(tables.EncryptedSecretsTable) {
		t.Error("a refresh wrote secrets")
	}
	fixture.Check(t, w.decide(t, rekeyProposal))
	rekeyed := w.ledger[len(w.ledger)-1].id.Seqno
	if !w.lastWroteTable(tables.HistoricalSecretTable) ||
		!w.lastWroteTable(tables.EncryptedSecretsTable) ||
		w.sharesRow(t).PreviousSecretStoredVersion != nil {
		t.Error("a rekey did not write what it must")
	}
	fixture.Check(t, w.decide(t, refresh))
	if at := w.sharesRow(t).PreviousSecretStoredVersion; at == nil || *at != rekeyed {
		t.Errorf("the secret before is said to be stored at %v, want %d", at, rekeyed)
	}
	if !w.recoverSecret(t).Equal(w.latestSecret()) {
		t.Error("the shares open another secret")
	}
}

func (w *world) latestSecret() *secret.Secret {
	link, _ := w.chain.Latest()
	return link.Secret
}

// lastWroteTable reports whether the newest transaction wrote to a table.
func (w *world) lastWroteTable(table string) bool {
	for _, m := range w.ledger[len(w.ledger)-1].writes {
		if m.Name == table {
			return true
		}
	}
	return false
}

// TestThresholdsThatNobodyCanMeet: they are refused when they would take effect, and the shares
// stay as they were.
func TestThresholdsThatNobodyCanMeet(t *testing.T) {
	w := consortium(t)
	w.activate(t, "carol")
	before := w.sharesRow(t)
	// Carol counts for the constitution, but an owner's key is not a share.
	for text, want := range map[string]string{
		proposalJSON(setThreshold(3)):  "the recovery threshold (3) is greater than the number of active recovery participants (2)",
		proposalJSON(setThreshold(4)):  "would be greater than the number of recovery members 3",
		proposalJSON(setThreshold(0)):  string(governance.ProposalFailedToValidate),
		proposalJSON(setThreshold(-1)): string(governance.ProposalFailedToValidate),
	} {
		err := w.decide(t, text)
		if err == nil || !strings.Contains(err.Error()+string(codeOf(err)), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	fixture.SlicesEqual(t, w.sharesRow(t).WrappedLatestLedgerSecret,
		before.WrappedLatestLedgerSecret,
		"what was refused dealt shares")
}

// TestOwnersOnly: without participants the threshold can only be one.
func TestOwnersOnly(t *testing.T) {
	for threshold, want := range map[uint64]string{
		1: "", 2: "the recovery threshold (2) must be 1 as all recovery members are owners",
	} {
		w := newWorld(t).foundService(1, []string{"alice", "bob"})
		fixture.Check(t, w.commit(func(tx *kv.Tx) error { // as two founding owners
			for _, name := range []string{"alice", "bob"} {
				id := w.id(name)
				info, _, err := tables.Members.Get(tx, id)
				fixture.Check(t, err)
				info.RecoveryRole = tables.Owner
				fixture.Check(t, tables.Members.Put(tx, id, info))
			}
			config := rowOf(t, tx, tables.Config.Get)
			config.RecoveryThreshold = threshold
			return tables.Config.Put(tx, config)
		}))
		err := w.decide(t, openProposal(w.cert, ""))
		if want == "" && err != nil || want != "" && !fixture.ErrorContains(err, want) {
			t.Errorf("threshold %d: %v", threshold, err)
		}
		if want != "" {
			continue
		}
		for _, name := range []string{"alice", "bob"} {
			if plain := w.plainShare(t, name); !share.IsFullKey(plain) ||
				!w.sharesOpenSecret(w.sharesRow(t), 1, plain) {
				t.Errorf("%s alone cannot recover the service", name)
			}
		}
	}
}

// Members come and go during a recovery. The shares on the ledger stay, because they lead to the
// old secrets.
func TestNoSharesWhileRecovering(t *testing.T) {
	w := newRecoveringWorld(t)
	before := w.sharesRow(t)
	w.addPerson("carol", true)
	fixture.Check(t, w.decide(t, w.registrationProposal("carol", "")))
	for _, waiting := range []bool{false, true} {
		if waiting {
			fixture.Check(t, w.decide(t, w.recovery()))
		}
		// becomes active in the first round, acknowledges again in the second
		w.activate(t, "carol")
		for text, want := range map[string]string{
			`{"actions":[{"name":"remove_member","args":{"member_id":"` + w.id("carol") +
				`"}}]}`: "Could not rekey ledger",
			`{"actions":[{"name":"trigger_recovery_shares_refresh"}]}`: "recovery shares can only be issued while",
		} {
			fixture.Fails(t, w.decideAll(text), want, "waiting", waiting, text)
		}
	}
	after := w.sharesRow(t)
	if !bytes.Equal(before.WrappedLatestLedgerSecret, after.WrappedLatestLedgerSecret) ||
		len(after.EncryptedShares) != 2 {
		t.Error("the shares that lead back to the old secrets were overwritten")
	}
}

// decideAll makes a proposal, and as many members vote for it as needed.
func (w *world) decideAll(text string) error {
	return fixture.Err(w.proposeAndVote(text, "alice", "bob", "carol"))
}

// Each has to acknowledge the state again. The first ones do that while fewer members than the
// threshold can have shares.
func TestMembersGetNewKeysTogether(t *testing.T) {
	w, names := threeActive(t, 2), []string{"alice", "bob", "carol"}
	fixture.Check(t, w.decideAll(openProposal(w.cert, "")))
	var changes []string
	for _, name := range names {
		p := w.person(name)
		p.box = newBox(t)
		changes = append(changes, w.setMember(name, nil))
	}
	fixture.Check(t, w.decideAll(proposalJSON(changes...)))
	w.sign()
	w.activate(t, names...)
	if !w.sharesOpenSecret(w.sharesRow(t), 2, w.plainShare(t, "alice"), w.plainShare(t, "carol")) {
		t.Error("the shares for the new keys do not open the ledger secret")
	}
}

// TestMalformedShares: they count until they are combined. Then all are forgotten, and the members
// can start again.
func TestMalformedShares(t *testing.T) {
	w := newRecoveringWorld(t)
	a, b := w.plainShare(t, "alice"), w.plainShare(t, "bob")
	fixture.Check(t, w.decide(t, w.recovery()))
	w.engine.Node.Recover = combine
	for what, bad := range map[string][]byte{
		"nothing": {}, "too short": a[:share.Size-1], "too long": append(slices.Clone(a), 0),
		"large": make([]byte, 1<<20),
	} {
		s, err := w.submitOwn("alice", bad)
		if err != nil || s.Submitted != 1 || s.RecoveryStarted || s.FullKey {
			t.Errorf("%s: %+v, %v", what, s, err)
		}
		if _, err := w.submitOwn("bob", b); codeOf(err) != governance.Internal ||
			w.submitted() != 0 {
			t.Errorf("%s, and a good one: %v, %d are kept", what, err, w.submitted())
		}
	}
	fixture.Must(w.submitOwn("alice", a))(t)
	if s, err := w.submitOwn("bob", b); err != nil || !s.RecoveryStarted {
		t.Errorf("two good ones: %+v, %v", s, err)
	}
}

// TestMembersChooseVerifiableShares: one vote deals them, and another one deals CCF's shares again.
func TestMembersChooseVerifiableShares(t *testing.T) {
	w := threeActive(t, 2)
	fixture.Check(t, w.decideAll(openProposal(w.cert, "")))
	for _, on := range []bool{true, false} {
		text := fmt.Sprintf(`{"actions":[{"name":"set_service_configuration","args":{"verifiable_shares":%t}}]}`, on)
		fixture.Check(t, w.decideAll(text))
		tx := w.store.Begin()
		commitments, ok, err := tables.ShareCommitments.Get(tx)
		tx.Release()
		if err != nil || ok != on {
			t.Fatalf("verifiable shares %t: commitments %t, %v", on, ok, err)
		}
		var shares [][]byte
		for _, name := range []string{"alice", "bob", "carol"} {
			plain := w.plainShare(t, name)
			if err := share.Verify(plain, commitments); (err == nil) != on {
				t.Errorf("verifiable shares %t: that of %s: %v", on, name, err)
			}
			shares = append(shares, plain)
		}
		if !w.sharesOpenSecret(w.sharesRow(t), 2, shares[1:]...) {
			t.Errorf("verifiable shares %t: two of them do not open the ledger secret", on)
		}
	}
}
