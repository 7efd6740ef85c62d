package models

import (
	"testing"

	"concordat/governance/tables"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestRightsFollowARenewedUser(t *testing.T) {
	tx := memory.Store(t).Begin()
	defer tx.Release()
	for id, account := range map[string]string{"a1": "a1", "a2": "a1", "a3": "a1", "b2": "b1"} {
		tables.Bytes{Name: tables.UsersAccounts}.Put(tx, id, []byte(account))
	}
	tables.UserCerts.Put(tx, "a3", nil)
	tables.UserCerts.Put(tx, "b2", nil)
	for _, listed := range []string{"a1", "a2"} {
		var v Version
		v.Owner, v.Auditors, v.Callers.Users = listed, []string{listed}, []string{listed}
		for id, want := range map[string]bool{"a3": true, "a2": false, "b2": false} {
			who := &frontend.Identity{ID: id, CertPEM: "a certificate"}
			fixture.SlicesEqual(t, []bool{
				v.admitsCaller(tx, Caller{Identity: who}), v.Audits(tx, who),
				v.allowsUploadBy(tx, who),
			}, []bool{want, want, want}, listed, id)
		}
	}
}
