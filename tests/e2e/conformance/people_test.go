//go:build integration

package conformance

import (
	"strings"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
)

// fetchShares returns every member's encrypted share, as the service serves it.
func (t *tester) fetchShares() map[string]string {
	t.Helper()
	list := map[string]string{}
	for _, m := range t.members {
		if m.enc != nil {
			list[m.name] = t.getGov("/gov/recovery/encrypted-shares/" +
				m.id).Must(200).Str("encryptedShare")
		}
	}
	return list
}

// wantShares checks for every share whether it has changed.
func (t *tester) wantShares(before map[string]string, change bool) {
	t.Helper()
	after := t.fetchShares()
	for name, share := range before {
		if (after[name] != share) != change {
			t.Errorf("share of %s: changed %v, want %v", name, after[name] != share, change)
		}
	}
}

func (t *tester) memberStatus(m *member) string {
	t.Helper()
	return t.getGov("/gov/service/members/" + m.id).Must(200).Str("status")
}

var peopleChecks = []check{
	{56, "life_of_a_member", func(t *tester) {
		dave := unregisteredIdentity(t, "dave")
		t.register(dave, args{"member_data": args{"organisation": "Dave & Co"}})
		r := t.getGov("/gov/service/members/" + dave.id).Must(200)
		r.HasValue("Accepted", "status").HasValue(string(dave.cert), "certificate").
			HasValue("Dave & Co",
				"memberData", "organisation").HasValue("NonParticipant", "recoveryRole")
		update := t.postSigned(dave, digestPath(dave)+":update",
			cose.RequestHeader{Type: cose.TypeStateDigest}, nil).Must(200)
		if update.Str("memberId") != dave.id || len(update.Str("stateDigest")) != 64 {
			t.Errorf("%s", update.Body)
		}
		t.getGov(digestPath(dave)).Must(200).Text(string(update.Body))
		t.postSigned(dave, digestPath(dave)+":ack", cose.RequestHeader{Type: cose.TypeAck},
			[]byte(update.Body)).Must(204).Text("")
		t.members = append(t.members, dave)
		fixture.Equal(t, t.memberStatus(dave), "Active", "status")
	}},
	{57, "acks_that_are_refused", func(t *tester) {
		dave := unregisteredIdentity(t, "dave")
		t.passProposal(t.setMember(dave, nil))
		ack := func(digest string) *reply {
			payload := fixture.Encode(t, map[string]string{"stateDigest": digest})
			return t.postSigned(dave, digestPath(dave)+":ack",
				cose.RequestHeader{Type: cose.TypeAck}, payload)
		}
		ack(strings.Repeat("0", 64)).Refused(400, "StateDigestMismatch")
		fixture.Equal(t, t.memberStatus(dave), "Accepted", "status")
		t.passProposal(action{"remove_member", args{"member_id": dave.id}})
		ack("").Unauthorized("member_cose_sign1", "Signer is not a known member")
	}},
	{58, "role_without_a_key", func(t *tester) {
		for _, role := range []string{"Participant", "Owner", "NonParticipant", "Nobody"} {
			t.expectInvalid("set_member at position 0 failed validation",
				t.setMember(unregisteredIdentity(t, "dave"), args{"recovery_role": role}))
		}
	}},
	{59, "activation_changes_shares", func(t *tester) {
		before := t.fetchShares()
		t.addActiveMember(unregisteredIdentity(t, "dave"), nil)
		t.wantShares(before, false)
		t.addActiveMember(newRecoveryMember(t, "erin"), nil)
		t.wantShares(before, true)
		owner := newRecoveryMember(t, "owner")
		before = t.fetchShares()
		t.addActiveMember(owner, args{"recovery_role": "Owner"})
		t.wantShares(before, true)
	}},
	{60, "removing_members", func(t *tester) {
		dave := unregisteredIdentity(t, "dave")
		t.passProposal(t.setMember(dave, nil))
		for range 2 {
			t.passProposal(action{"remove_member", args{"member_id": dave.id}})
		}
		t.passProposal(action{"set_recovery_threshold", args{"recovery_threshold": founders}})
		t.expectApplyFails("Failed to apply(): Error: ",
			action{"remove_member", args{"member_id": t.members[2].id}})
		fixture.Equal(t, t.memberStatus(t.members[2]), "Active", "status")
		t.passProposal(action{"set_recovery_threshold", args{"recovery_threshold": threshold}})
	}},
	{61, "recovery_threshold", func(t *tester) {
		for _, bad := range []args{
			{"recovery_threshold": 0}, {"recovery_threshold": 255}, {}, {"recovery_threshold": "2"}, {"recovery_threshold": 1.5},
		} {
			t.expectInvalid("set_recovery_threshold at position 0 failed validation",
				action{"set_recovery_threshold", bad})
		}
		t.expectApplyFails("Failed to apply(): Error: ",
			action{"set_recovery_threshold", args{"recovery_threshold": founders + 1}})
		before := t.fetchShares()
		t.passProposal(action{"set_recovery_threshold", args{"recovery_threshold": threshold}})
		t.wantShares(before, false)
	}},
	{62, "rekey", checkRekey},
	{87, "share_when_nobody_waits", func(t *tester) {
		m := t.members[0]
		t.postSigned(m, "/gov/recovery/members/"+m.id+":recover",
			cose.RequestHeader{Type: cose.TypeRecoveryShare}, []byte(`{"share":"AAAA"}`)).
			Refused(403, "ServiceNotWaitingForRecoveryShares")
	}},
}

// checkRekey: later private entries open only with the new secret.
func checkRekey(t *tester) {
	t.expectInvalid("trigger_ledger_rekey at position 0 failed validation",
		action{"trigger_ledger_rekey", args{}})
	old := t.ledgerSecret()
	before := t.fetchShares()
	t.passProposal(action{Name: "trigger_ledger_rekey"})
	t.wantShares(before, true)
	fresh := t.ledgerSecret()
	t.writePrivate("after the rekey")
	for _, p := range t.peers {
		e := t.readEntry(p, t.last)
		if _, err := old.Open(e); err == nil {
			t.Errorf("%s: the old secret opens %s", p.name, t.last)
		}
		if ws, err := fresh.Open(e); err != nil || len(ws) == 0 {
			t.Errorf("%s: the new secret opens %s: %v, %v", p.name, t.last, ws, err)
		}
	}
}
