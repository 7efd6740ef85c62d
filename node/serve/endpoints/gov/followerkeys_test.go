package gov_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/governance/approval"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

const (
	followersPath = "/gov/members/followers/"
	approvalsPath = "/gov/recovery/approvals/"
	checkInsPath  = "/gov/recovery/readiness/"
)

// keyedService is open, and has the rules for approvals and for keys of followers. The key of user0
// stands for the follower of member0.
type keyedService struct {
	*service
	endpoints []frontend.Endpoint
	member    string // the id of member0
}

func newKeyedService(t *testing.T) *keyedService {
	s := &keyedService{service: newService(t, "member0", "member1")}
	h := gov.New(s.engine, nil)
	h.SetReadiness(&readiness.Monitor{Now: time.Now})
	s.endpoints, s.member = h.Endpoints(), s.people["member0"].id
	s.serve(s.endpoints)
	s.setStatus(tables.ServiceOpen)
	s.expect(s.nameKey("member0", "user0"), 403, "not voted for set_follower_keys")
	s.change(func(tx *kv.Tx) error {
		return errors.Join(tables.AllowingFollowerKeys.Put(tx, tables.FollowerKeyRule{}),
			tables.ApprovingRecoveries.Put(tx, tables.ApprovalRule{}))
	})
	s.expect(s.nameKey("member0", "user0"), 204)
	return s
}

func (s *keyedService) change(f func(*kv.Tx) error) {
	tx := s.store.Begin()
	fixture.Check(s.t, f(tx))
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(s.t)
}

func (s *keyedService) setStatus(status tables.ServiceStatus) {
	s.change(func(tx *kv.Tx) error {
		info, _, err := tables.Service.Get(tx)
		info.Status = status
		return errors.Join(err, tables.Service.Put(tx, info))
	})
}

func (s *keyedService) readKey(member string) (status witness.FollowerKeyStatus) {
	s.decode(s.get(followersPath+s.people[member].id), &status)
	return status
}

// nameKey names the certificate of somebody, or with "" ends the key.
func (s *keyedService) nameKey(member, holder string) *server.Response {
	status, cert := s.readKey(member), ""
	if holder != "" {
		cert = s.people[holder].cert
	}
	return s.sendKey(member, status.Next(cert))
}

func (s *keyedService) sendKey(member string, k witness.FollowerKey) *server.Response {
	return s.signed(followersPath+s.people[member].id, member, cose.TypeFollowerKey, "",
		string(k.Marshal()))
}

func (s *keyedService) checkIn(signer string) *server.Response {
	said := witness.CheckIn{Seqno: 1, Service: s.readKey("member1").Service}
	return s.signed(checkInsPath+s.member, signer, cose.TypeCheckIn, "", string(said.Marshal()))
}

// beginRecovery returns the payload of an approval.
func (s *keyedService) beginRecovery() (payload string) {
	s.setStatus(tables.ServiceRecovering)
	s.change(func(tx *kv.Tx) error {
		err := errors.Join(tables.PreviousIdentity.Put(tx, s.people["stranger"].cert),
			tables.PreviousRoot.Put(tx, strings.Repeat("0", 64)),
			tables.Seating.Put(tx, tables.SeatingRecord{Holders: map[string]bool{}}))
		payload = string(fixture.Must(approval.Expected(tx))(s.t).Marshal())
		return err
	})
	return payload
}

func (s *keyedService) approved() []string {
	tx := s.store.Begin()
	defer tx.Release()
	return fixture.Must(approval.Count(tx))(s.t).Approved
}

// The test finds the routes by itself, so that it also tries those that are added later.
func TestAFollowersKeyOpensTwoRoutes(t *testing.T) {
	s := newKeyedService(t)
	s.people["forger"] = &signer{id: s.member, key: s.people["user0"].key}
	proposal := strings.Repeat("a", 64)
	paths := strings.NewReplacer("{memberId}", s.member, "{proposalId}", proposal)
	types := []string{
		cose.TypeProposal, cose.TypeBallot, cose.TypeWithdrawal, cose.TypeAck, cose.TypeStateDigest,
		cose.TypeRecoveryShare, cose.TypePreview, cose.TypeRoot, cose.TypeLoss,
		cose.TypeCheckpoints, cose.TypeApproval, cose.TypeCheckIn, cose.TypeFollowerKey,
		cose.TypeKeyringReport,
	}
	var opened []string
	for _, e := range s.endpoints {
		if e.Verb == "GET" && len(e.Auth) == 0 {
			continue
		}
		if e.Path == "/service/authorities/{name}:revoke" {
			continue // it takes a list that an authority has signed, and no message of a member
		}
		path, isTried := "/gov"+paths.Replace(e.Path), false
		for _, kind := range types {
			passes := func(name string) bool {
				return s.signed(path, name, kind, proposal, "{}").Status != 401
			}
			isTried = passes("member0") || isTried
			if passes("user0") {
				opened = append(opened, e.Path+" "+kind)
			}
			fixture.Equal(t, passes("forger"), false, "in the member's name:", e.Path, kind)
		}
		fixture.Equal(t, isTried, true, "the member's key opens", e.Path)
	}
	fixture.SlicesEqual(t, opened, []string{
		"/recovery/approvals/{memberId} recovery_approval",
		"/recovery/readiness/{memberId} follower_check_in",
		"/recovery/keyring/{memberId} keyring_report",
	})
}

func TestAFollowersKeyApprovesOnlyWhatItsMemberCould(t *testing.T) {
	s := newKeyedService(t)
	s.expect(s.nameKey("member2", "user1"), 204)
	approve := func(member, signer, payload string) *server.Response {
		return s.signed(approvalsPath+s.people[member].id, signer, cose.TypeApproval, "", payload)
	}
	s.expect(approve("member0", "user0", "{}"), 404, "never recovered")
	payload := s.beginRecovery()
	s.expect(approve("member0", "user0", strings.Replace(payload, "0000", "1111", 1)), 400)
	s.expect(approve("member1", "user0", payload), 401)
	s.expect(approve("member2", "user1", payload), 401, "not an ACTIVE member")
	s.expect(s.nameKey("member0", "stranger"), 400, "being recovered")
	fixture.Equal(t, len(s.approved()), 0)

	s.expect(approve("member0", "user0", payload), 204)
	s.expect(approve("member0", "member0", payload), 204)
	fixture.SlicesEqual(t, s.approved(), []string{s.member}, "the two keys count once")
	s.change(func(tx *kv.Tx) error { tx.Map(tables.FollowerKeyRuleTable).Clear(); return nil })
	fixture.Equal(t, len(s.approved()), 0, "without the rule")
}

func TestAFollowersKeyEnds(t *testing.T) {
	readmit := func(s *keyedService) {
		s.change(func(tx *kv.Tx) error {
			tx.Map(tables.MembersCerts).Put([]byte(s.member), []byte(s.people["member0"].cert))
			return nil
		})
	}
	remove := func(s *keyedService) {
		s.change(func(tx *kv.Tx) error {
			tx.Map(tables.MembersCerts).Delete([]byte(s.member))
			return nil
		})
	}
	for how, end := range map[string]func(*keyedService){
		"replaced": func(s *keyedService) {
			s.expect(s.nameKey("member0", "user1"), 204)
			s.expect(s.checkIn("user1"), 204)
		},
		"ended":                  func(s *keyedService) { s.expect(s.nameKey("member0", ""), 204) },
		"the member is reset":    readmit,
		"the member is removed":  remove,
		"the member is returned": func(s *keyedService) { remove(s); readmit(s) },
	} {
		t.Run(how, func(t *testing.T) {
			s := newKeyedService(t)
			s.expect(s.checkIn("user0"), 204)
			tx := s.store.Begin()
			row, _, err := tables.FollowerKeys.Get(tx, s.member)
			tx.Release()
			fixture.Check(t, err)
			end(s)
			again := s.call("POST", followersPath+s.member+version, row.Message,
				map[string]any{"content-type": "application/cose"})
			fixture.Equal(t, again.Status/100, 4, "the public message, sent again")
			s.expect(s.checkIn("user0"), 401)
		})
	}
}

func TestKeysThatNoFollowerMayHave(t *testing.T) {
	s := newKeyedService(t)
	for _, holder := range []string{"member0", "member1", "user0"} {
		s.expect(s.nameKey("member1", holder), 400, "has this key already")
	}
	status, cert := s.readKey("member1"), s.people["user1"].cert
	for _, text := range []string{"x", cert + cert, "note\n" + cert} {
		s.expect(s.sendKey("member1", status.Next(text)), 400, "exactly one certificate")
	}
	s.expect(s.sendKey("member1", status.Next(strings.Repeat(cert, 9))), 400, "at most")
	s.expect(s.nameKey("member1", ""), 400, "has no key")
	elsewhere := status.Next(cert)
	elsewhere.Service = strings.Repeat("0", 64)
	s.expect(s.sendKey("member1", elsewhere), 400, "another service")
	s.expect(s.signed(followersPath+s.member, "member1", cose.TypeFollowerKey, "",
		string(status.Next(cert).Marshal())), 400)
	s.expect(s.get(followersPath+s.people["stranger"].id), 404)

	s.change(func(tx *kv.Tx) error { tx.Map(tables.FollowerKeyRuleTable).Clear(); return nil })
	s.expect(s.checkIn("user0"), 401)
	s.expect(s.checkIn("member0"), 204)
	s.expect(s.nameKey("member0", ""), 204)
}
