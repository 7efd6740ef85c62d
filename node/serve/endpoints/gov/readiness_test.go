package gov_test

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/serve/endpoints/gov"
	"concordat/tests/fixture"
)

func TestCheckIns(t *testing.T) {
	const path = "/gov/recovery/readiness"
	s := newService(t, "member0", "member1")
	h, monitor := gov.New(s.engine, nil), &readiness.Monitor{}
	h.SetReadiness(monitor)
	s.serve(h.Endpoints())
	tx := s.store.Begin()
	defer tx.Release()
	info, _, err := tables.Service.Get(tx)
	fixture.Check(t, err)
	own := path + "/" + s.people["member0"].id
	payload := string(witness.CheckIn{Seqno: 7, Service: lineage.KeyOf(info.Cert)}.Marshal())

	s.expect(s.signed(own, "member0", cose.TypeRoot, "", payload), 401)
	s.expect(s.signed(own, "stranger", cose.TypeCheckIn, "", payload), 401)
	s.expect(s.signed(own, "member1", cose.TypeCheckIn, "", payload), 400)
	s.expect(s.signed(own, "member0", cose.TypeCheckIn, "", `{"seqno":7,"service":"ab"}`), 400)
	s.expect(s.get(path+"?local=true"), 200, `"followers":{}`)
	s.expect(s.signed(own, "member0", cose.TypeCheckIn, "", payload), 204)
	s.expect(s.get(path+"?local=true"), 200, `"ready":false,"seqno":7`)
	fixture.Equal(t, s.store.Head(), tx.SnapshotID(), "a check-in writes nothing")

	monitor.OnSnapshotLoaded(tx)
	history := fixture.Must(monitor.Read(tx))(t).Electorate
	activated, _ := tx.Map(tables.MembersInfo).Version([]byte(s.people["member1"].id))
	fixture.Equal(t, len(history.Active), 2)
	fixture.Equal(t, history.Written, activated)
}
