package recovery

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"path/filepath"
	"testing"

	"concordat/governance"
	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/notary"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/recovered"
)

// TestWhatASnapshotNeedsWithoutMembers: to a machine that unseals without members, the receipt in a
// snapshot proves nothing.
func TestWhatASnapshotNeedsWithoutMembers(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "owner_p256")
	from := fixture.Must(snapshots.Load(filepath.Join(service,
		"snapshots", "snapshot_31_32.committed"), 0))(t)
	var entries []*ledger.Entry
	files := fixture.Must(chunk.OpenDir(filepath.Join(service, "ledger")))(t)
	fixture.Check(t, files.Entries(func(_ ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(bytes.Clone(raw))
		entries = append(entries, e)
		return err
	}))
	sealedWith, ok := recovered.Open(t, service, entries).At(31)
	other, err := secret.Generate(rand.Reader)
	if err != nil || !ok {
		t.Fatal(err, ok)
	}
	evidence, ok := entries[31].Public.Writes.Single(tables.SnapshotEvidenceTable)
	if !ok {
		t.Fatal("entry 32 does not name the snapshot")
	}
	r, store := New(Config{}), kv.NewMemory()
	defer store.Close()
	r.SetStartSnapshot(from)
	for name, c := range map[string]struct {
		named  bool
		secret *secret.Secret
		start  ledger.Seqno
		good   bool
	}{
		"named by the ledger, before a rekey": {true, other, 40, true},
		"not named, before a rekey":           {false, other, 40, false},
		"not named, behind the rekey":         {false, sealedWith, 31, true},
		"forged behind the rekey":             {false, other, 31, false},
	} {
		tx := store.Begin()
		if c.named {
			tx.Map(tables.SnapshotEvidenceTable).Put(tables.Z8, evidence)
		}
		if err := r.checkUnattendedSnapshot(tx, c.secret, c.start); (err == nil) != c.good {
			t.Errorf("%s: %v", name, err)
		}
		tx.Release()
	}
}

// tablesOnly is a Cluster that knows the nodes in the tables, and reaches none.
type tablesOnly struct{ Cluster }

func (tablesOnly) MembersAt(tx *kv.Tx) *membership.List { return new(membership.Roster).At(tx) }

// No node unseals in a recovery that such code or such a platform began, because the operator could
// read its memory.
func TestWhatMembersHadNotAccepted(t *testing.T) {
	key := pki.Key(t)
	enclave := &attest.Claims{
		Format: attest.FormatSGX, Measurement: "c0de", Status: "OutOfDate",
		Advisories: []string{"A"},
	}
	about := attest.BindKey(key.SPKI())
	copy(enclave.ReportData[:], about[:])
	type rows = map[string]tables.AcceptedTCB
	flaws := func(list ...string) rows { return rows{"OutOfDate": {Advisories: list}} }
	for name, c := range map[string]struct {
		code              string // on the members' list
		members, operator rows
		claims            *attest.Claims
		own               bool
	}{
		"what it was":             {"c0de", flaws("A", "B"), flaws("A"), enclave, true},
		"code that was voted out": {"new", flaws("A"), flaws("A"), enclave, false},
		"a flaw too many":         {"c0de", flaws("A"), flaws("A", "B"), enclave, false},
		"a status too many":       {"c0de", nil, flaws("A"), enclave, false},
		"virtual":                 {"", nil, nil, &attest.Claims{Format: attest.FormatVirtual}, true},
	} {
		r := New(Config{
			Cluster: tablesOnly{}, Claims: c.claims, SPKI: key.SPKI(),
			Log: fixture.Quiet,
		})
		state := memory.Store(t)
		r.RegisterHooks(state)
		members := governance.Trust{CodeID: cmp.Or(c.code, "none"), IntelTCB: c.members}
		memory.Write(state, func(tx *kv.Tx) { fixture.Check(t, members.Write(tx)) })
		b := r.Begin(Inputs{
			Trust: governance.Trust{CodeID: "c0de", IntelTCB: c.operator},
			Accept: func(row tables.AcceptedTCB) error {
				if membership.RequiredAdvisories(row, c.claims) != nil {
					return errors.New("this machine could not join")
				}
				return nil
			},
		})
		if err := b.checkPlatform(); err != nil || (r.origin.Load() == originAccepted) != c.own {
			t.Errorf("%s: vouches %v, %v", name, r.origin.Load(), err)
		}
	}
}

// Neither the snapshot's receipt nor the ledger's last signature proves the state that names the
// trusted nodes.
func TestNobodyGetsSecretsAfterAForgedSnapshot(t *testing.T) {
	s := notary.New(t)
	other := fixture.Must(secret.Generate(rand.Reader))(t)
	at := s.True.Name.Seqno
	for name, c := range map[string]struct {
		file  *notary.File // nil: the state began with the ledger
		links []secret.Link
		good  bool
	}{
		"none": {nil, []secret.Link{{Start: 1, Secret: s.Secret}}, true},
		"true": {&s.True, []secret.Link{{Start: 1, Secret: s.Secret}}, true},
		"true, before a rekey": {
			&s.True, []secret.Link{{Start: 1, Secret: s.Secret}, {Start: at + 1, Secret: other}},
			true,
		},
		"true, behind a rekey": {
			&s.True, []secret.Link{{Start: 1, Secret: other}, {Start: at, Secret: s.Secret}}, true,
		},
		"forged":                  {&s.Forged, []secret.Link{{Start: 1, Secret: s.Secret}}, false},
		"of an unknown time":      {&s.True, []secret.Link{{Start: at + 1, Secret: s.Secret}}, false},
		"with a secret of before": {&s.True, []secret.Link{{Start: 1, Secret: s.Secret}, {Start: at, Secret: other}}, false},
	} {
		r := New(Config{})
		if c.file != nil {
			from := fixture.Must(snapshots.Load(c.file.Put(t, t.TempDir()), 0))(t)
			r.SetStartSnapshot(from)
		}
		if err := r.verifyStartSnapshot(c.links); (err == nil) != c.good {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Below the configured floor a machine recovers only if members had admitted its firmware. No node
// unseals unless they had.
func TestARecoveryOnOldFirmware(t *testing.T) {
	key, below := pki.Key(t), errors.New("below the floor")
	const cpuid, old, patched = "00a00f11", "db18000000000004", "de1b000000000004"
	claims := &attest.Claims{
		Format: attest.FormatSNP, Measurement: "c0de", HostData: "00",
		TCB: &attest.TCBClaims{CPUID: cpuid, Version: patched, Launch: old},
	}
	about := attest.BindKey(key.SPKI())
	copy(claims.ReportData[:], about[:])
	for name, c := range map[string]struct {
		minimum string
		floor   error
		refusal string
		unseals bool
	}{
		"not admitted":                  {patched, below, "members had not admitted", false},
		"admitted by a vote":            {old, below, "", true},
		"the operator lowers the floor": {patched, nil, "", false},
	} {
		r := New(Config{
			Cluster: tablesOnly{}, Claims: claims, SPKI: key.SPKI(), Log: fixture.Quiet,
		})
		state := memory.Store(t)
		r.RegisterHooks(state)
		members := governance.Trust{
			SNPMeasurement: "c0de", SNPHostData: "00",
			TCB: fixture.Must(snpfloor.Floor{cpuid: c.minimum}.Rows())(t),
		}
		memory.Write(state, func(tx *kv.Tx) { fixture.Check(t, members.Write(tx)) })
		b := r.Begin(Inputs{
			BelowFloor: c.floor, Accept: func(tables.AcceptedTCB) error { return nil },
		})
		fixture.FailsOrNoError(t, b.checkPlatform(), c.refusal, name)
		fixture.Equal(t, r.IsOriginAccepted(), c.unseals, name)
	}
}
