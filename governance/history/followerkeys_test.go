package history_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/approval"
	"concordat/governance/followerkey"
	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// newKeyedWorld is an open service in which the person "watcher" is alice's follower.
func newKeyedWorld(t *testing.T) *successor {
	s := newOpenService(t, true)
	s.decideAction("set_follower_keys", "{}")
	s.addPerson("watcher")
	s.addPerson("next")
	s.nameKey("alice", "watcher")
	return s
}

// naming returns the row by which a signer names the key of a holder as alice's follower's.
func (s *successor) naming(signer, holder string) tables.FollowerKey {
	tx := s.store.Begin()
	defer tx.Release()
	status := fixture.Must(followerkey.ReadStatus(tx, s.people["alice"].id))(s.t)
	cert := string(s.people[holder].cert)
	return tables.FollowerKey{
		Cert: cert, Message: s.signAs(signer, cose.TypeFollowerKey, status.Next(cert).Marshal()),
	}
}

func (s *successor) signAs(name, kind string, payload []byte) []byte {
	p := s.people[name]
	h := cose.RequestHeader{Kid: p.id, Type: kind, CreatedAt: s.clock}
	return fixture.Must(cose.SignGov(rand.Reader, p.key, h, payload))(s.t)
}

func (s *successor) nameKey(member, holder string) {
	s.commit(func(tx *kv.Tx) error {
		status := fixture.Must(followerkey.ReadStatus(tx, s.people[member].id))(s.t)
		payload := status.Next(string(s.people[holder].cert)).Marshal()
		return governance.SetFollowerKey(tx,
			s.authenticate(tx, member, cose.TypeFollowerKey, "", payload))
	})
}

func (s *successor) plantKey(row tables.FollowerKey) {
	s.commit(func(tx *kv.Tx) error {
		return tables.FollowerKeys.Put(tx, s.people["alice"].id, row)
	})
}

func (s *successor) approvalBy(name string) []byte {
	tx := s.store.Begin()
	defer tx.Release()
	return s.signAs(name, cose.TypeApproval, fixture.Must(approval.Expected(tx))(s.t).Marshal())
}

func TestTheAuditFollowsKeysOfFollowers(t *testing.T) {
	s := newKeyedWorld(t)
	ev := s.lastEvent()
	fixture.Equal(t, ev.Kind, history.FollowerKey)
	fixture.Equal(t, ev.Signature, history.Verified)
	fixture.Contains(t, strings.Join(ev.Sentences, "\n"), "alice", s.people["watcher"].id[:8])

	s.recover()
	s.plant("alice", s.approvalBy("watcher"))
	ev = s.lastEvent()
	fixture.Equal(t, ev.Signature, history.Verified)
	fixture.Contains(t, strings.Join(ev.Effects, "\n"), "its own key")
	fixture.Check(t, s.approve("bob"))
	fixture.Check(t, s.reopen())
	fixture.Equal(t, s.lastEvent().Kind, history.ApprovedOpening)
	s.checkNoDiscrepancies()
}

func TestApprovalsByKeysThatDoNotCount(t *testing.T) {
	for how, c := range map[string]struct {
		member string
		before func(*successor)
	}{
		"of another member": {"bob", func(*successor) {}},
		"replaced":          {"alice", func(s *successor) { s.nameKey("alice", "next") }},
		"without the rule":  {"alice", func(s *successor) { s.decideAction("remove_follower_keys", "{}") }},
	} {
		t.Run(how, func(t *testing.T) {
			s := newKeyedWorld(t)
			c.before(s)
			s.recover()
			s.plant(c.member, s.approvalBy("watcher"))
			saysOf(t, s.world, len(s.entries), "as its signer")
			fixture.Check(t, s.approve("carol"))
			s.forceOpen()
			saysOf(t, s.world, len(s.entries), "it has 1 of the 2 approvals")
		})
	}
}

func TestKeysThatNoMemberNamed(t *testing.T) {
	for want, forge := range map[string]func(*successor){
		"as its signer": func(s *successor) { s.plantKey(s.naming("watcher", "next")) },
		"signed something else": func(s *successor) {
			row := s.naming("alice", "bob")
			row.Cert = string(s.people["next"].cert)
			s.plantKey(row)
		},
		"before the member's last one": func(s *successor) { // the row stays as it is
			row := s.naming("alice", "next")
			s.plantKey(row)
			s.plantKey(row)
		},
		"being recovered": func(s *successor) {
			s.recover()
			s.plantKey(s.naming("alice", "next"))
		},
		"is removed": func(s *successor) {
			s.commit(func(tx *kv.Tx) error { tx.Map(tables.FollowerKeysTable).Clear(); return nil })
		},
		"no proposal is accepted": func(s *successor) {
			s.commit(func(tx *kv.Tx) error {
				tx.Map(tables.FollowerKeyRuleTable).Clear()
				return nil
			})
		},
	} {
		t.Run(want, func(t *testing.T) {
			s := newKeyedWorld(t)
			forge(s)
			saysOf(t, s.world, len(s.entries), want)
		})
	}
}
