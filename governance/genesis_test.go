package governance_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// readRecordedGenesis reads the first entry that a CCF service wrote.
func readRecordedGenesis(t *testing.T, dir string) ledger.WriteSet {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(t)
	raw := fixture.Must(d.ReadEntry(1))(t)
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	return e.Public.Writes
}

// Takes the operator's configuration from the first entry of recorded services and founds the same
// service. The writes must be the same, byte for byte.
func TestGenesisIsThatOfCCF(t *testing.T) {
	for _, name := range []string{"solo_js", "trio_log", "owner_p256", "rollback_trio"} {
		t.Run(name, func(t *testing.T) {
			want := readRecordedGenesis(t,
				filepath.Join(fixture.Dir(t, "ccf-services"), name, "ledger"))
			store := kv.NewMemory()
			defer store.Close()
			store.Apply(governance.GenesisID, want)
			recorded := store.Begin()
			defer recorded.Release()
			g := configurationOf(t, recorded)

			empty := kv.NewMemory()
			defer empty.Close()
			tx := empty.Begin()
			defer tx.Release()
			fixture.Check(t, g.Write(tx))
			compareWriteSets(t, tx.WriteSet(), want)
		})
	}
}

func configurationOf(t *testing.T, tx *kv.Tx) governance.Genesis {
	t.Helper()
	service := rowOf(t, tx, tables.Service.Get)
	config := rowOf(t, tx, tables.Config.Get)
	text := rowOf(t, tx, tables.ConstitutionText.Get)
	g := governance.Genesis{
		Constitution: text, Config: config, ServiceCert: service.Cert,
		ServiceData: service.ServiceData,
		Trust:       governance.Trust{VirtualMeasurement: tables.VirtualMeasurement},
	}
	for _, digest := range tables.VirtualHosts.Keys(tx) {
		g.Trust.VirtualHostData = digest
	}
	fixture.Check(t, tables.Nodes.Each(tx, func(id string, info tables.NodeInfo) bool {
		g.NodeID, g.Node = id, info
		g.EndorsedCert, _ = tables.EndorsedCerts.PEM(tx, id)
		return true
	}))
	fixture.Check(t, tables.Members.Each(tx, func(id string, info tables.MemberInfo) bool {
		cert, _ := tables.MemberCerts.PEM(tx, id)
		key, _ := tables.MemberKeys.PEM(tx, id)
		g.Members = append(g.Members, governance.FoundingMember{
			Name: id, CertPEM: cert, EncryptionKey: key, Data: info.MemberData,
			Role: info.RecoveryRole,
		})
		return true
	}))
	return g
}

func compareWriteSets(t *testing.T, got, want ledger.WriteSet) {
	t.Helper()
	fixture.Equal(t, len(got), len(want), "wrote", "tables")
	for i := range min(len(got), len(want)) {
		a, b := ledger.AppendMaps(nil, got[i:i+1], true), ledger.AppendMaps(nil, want[i:i+1], true)
		if !bytes.Equal(a, b) {
			t.Errorf("table %s differs from %s:\n%q\n%q", got[i].Name, want[i].Name, a, b)
		}
	}
}

// A configuration that cannot work is refused with one sentence.
func TestInvalidGenesisIsRefused(t *testing.T) {
	alice, keyless := newPerson(t, "alice", true), newPerson(t, "bob", false)
	with := governance.FoundingMember{
		Name: "alice", CertPEM: string(alice.cert), EncryptionKey: alice.encryptionKey(t),
	}
	without := governance.FoundingMember{Name: "bob", CertPEM: string(keyless.cert)}
	as := func(m governance.FoundingMember, role tables.RecoveryRole) governance.FoundingMember {
		m.Role = role
		return m
	}
	for name, c := range map[string]struct {
		members   []governance.FoundingMember
		threshold uint64
		want      string
	}{
		"no certificate":      {[]governance.FoundingMember{{Name: "x", CertPEM: "nope"}}, 0, "member x: certificate"},
		"same member twice":   {[]governance.FoundingMember{with, with}, 0, "another member has the same certificate"},
		"bad encryption key":  {[]governance.FoundingMember{{Name: "x", CertPEM: string(alice.cert), EncryptionKey: "nope"}}, 0, "member x: encryption public key"},
		"role without key":    {[]governance.FoundingMember{as(without, tables.Owner)}, 0, "needs an encryption public key"},
		"key without role":    {[]governance.FoundingMember{as(with, tables.NonParticipant)}, 0, "must be Participant or Owner"},
		"unknown role":        {[]governance.FoundingMember{as(with, "King")}, 0, "must be Participant or Owner"},
		"threshold too high":  {[]governance.FoundingMember{with, without}, 2, "the recovery threshold (2) cannot be met"},
		"owners need just 1":  {[]governance.FoundingMember{as(with, tables.Owner)}, 2, "the recovery threshold (2) cannot be met"},
		"nobody can recover":  {[]governance.FoundingMember{without}, 1, "the recovery threshold (1) cannot be met"},
		"member data no JSON": {[]governance.FoundingMember{{Name: "x", CertPEM: string(alice.cert), Data: jsondoc.Opaque("{")}}, 0, "member x: data"},
	} {
		t.Run(name, func(t *testing.T) {
			store := kv.NewMemory()
			defer store.Close()
			tx := store.Begin()
			defer tx.Release()
			g := governance.Genesis{
				Members: c.members, Constitution: "x",
				Config: tables.ServiceConfig{RecoveryThreshold: c.threshold},
			}
			fixture.Fails(t, g.Write(tx), c.want)
		})
	}
}

// TestThresholdDefault: without a threshold every participant is needed.
func TestThresholdDefault(t *testing.T) {
	a, b, c := newPerson(t, "a", true), newPerson(t, "b", true), newPerson(t, "c", false)
	member := func(p *person, role tables.RecoveryRole) governance.FoundingMember {
		return governance.FoundingMember{
			Name: p.name, CertPEM: string(p.cert), EncryptionKey: p.encryptionKey(t), Role: role,
		}
	}
	for name, test := range map[string]struct {
		members []governance.FoundingMember
		want    uint64
	}{
		"two participants": {[]governance.FoundingMember{member(a, ""), member(b, tables.Participant), member(c, "")}, 2},
		"one and an owner": {[]governance.FoundingMember{member(a, ""), member(b, tables.Owner)}, 1},
		"only owners":      {[]governance.FoundingMember{member(a, tables.Owner), member(b, tables.Owner)}, 1},
		"nobody":           {[]governance.FoundingMember{member(c, "")}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			store := kv.NewMemory()
			defer store.Close()
			tx := store.Begin()
			defer tx.Release()
			g := governance.Genesis{Members: test.members, Constitution: "x"}
			fixture.Check(t, g.Write(tx))
			fixture.Equal(t, rowOf(t, tx, tables.Config.Get).RecoveryThreshold, test.want)
		})
	}
}
