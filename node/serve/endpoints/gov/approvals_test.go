package gov_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"concordat/governance/approval"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

func TestApprovalsOverHTTP(t *testing.T) {
	const path = "/gov/recovery/approvals"
	s := newService(t, "member0", "member1")
	own := path + "/" + s.people["member0"].id
	s.expect(s.get(path), 404, "not Recovering")
	s.expect(s.signed(own, "member0", cose.TypeApproval, "", "{}"), 404, "never recovered")

	tx := s.store.Begin()
	info, _, err := tables.Service.Get(tx)
	info.Status = tables.ServiceRecovering
	fixture.Check(t, errors.Join(err, tables.Service.Put(tx, info),
		tables.PreviousIdentity.Put(tx, s.people["stranger"].cert),
		tables.PreviousRoot.Put(tx, strings.Repeat("0", 64)),
		tables.Seating.Put(tx, tables.SeatingRecord{Holders: map[string]bool{}}),
		tables.ApprovingRecoveries.Put(tx, tables.ApprovalRule{})))
	payload := string(fixture.Must(approval.Expected(tx))(t).Marshal())
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(t)
	h := gov.New(s.engine, nil)
	h.SetApprovalStatus(func(context.Context) (*witness.ApprovalStatus, error) {
		tx := s.store.Begin()
		defer tx.Release()
		tally, err := approval.Count(tx)
		return new(tally.Status(approval.Primary{}, strings.ToLower)), err
	})
	s.serve(h.Endpoints())

	s.expect(s.get(path), 200, `"approved":[]`, `"needed":2`, `"ready":false`, payload)
	s.expect(s.signed(own, "member0", cose.TypeApproval, "", payload+" "), 400, "not an approval")
	s.expect(s.signed(own, "member0", cose.TypeRoot, "", payload), 401)
	s.expect(s.signed(own, "member1", cose.TypeApproval, "", payload), 400)
	s.expect(s.signed(path+"/"+s.people["member2"].id, "member2", cose.TypeApproval, "", payload),
		401, "not an ACTIVE member")
	for range 2 {
		s.expect(s.signed(own, "member0", cose.TypeApproval, "", payload), 204)
	}
	s.expect(s.get(path), 200, `"approved":["`+s.people["member0"].id+`"]`)
}
