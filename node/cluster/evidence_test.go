package cluster_test

import (
	"strings"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/cluster/membership"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func recorded(t testing.TB, parts ...string) []byte {
	return fixture.Read(t, append([]string{"attestation"}, parts...)...)
}

func TestScriptVerifierResults(t *testing.T) {
	v := cluster.ScriptVerifier(cluster.Verifiers(attest.FormatVirtual, time.Now))
	report, chain, uvm := recorded(t, "snp", "npm.bin"), recorded(t, "snp", "npm.pem"),
		recorded(t, "snp", "npm.uvm.cose")
	for name, c := range map[string]struct {
		report, chain, uvm []byte
		tcb                *string
		want               string // "" if accepted
	}{
		"a report":         {report, chain, nil, nil, ""},
		"with its machine": {report, chain, uvm, new("db18000000000004"), ""},
		"in upper case":    {report, chain, uvm, new("DB18000000000004"), ""},
		"another version": {report, chain, nil, new("db18000000000005"),
			"does not match reported TCB db18000000000004"},
		"no version":              {report, chain, nil, new(""), "empty"},
		"no number":               {report, chain, nil, new("newest"), "does not match"},
		"another machine":         {report, chain, recorded(t, "uvm", "int_svn.cose"), nil, "another measurement"},
		"an empty endorsement":    {report, chain, []byte{}, nil, "empty"},
		"another processor":       {report, recorded(t, "snp", "milan.pem"), nil, nil, "did not sign"},
		"an older kind of report": {recorded(t, "snp", "v2_format_milan.bin"), chain, nil, nil, "version is 2"},
		"no certificates":         {report, nil, nil, nil, "not 0"},
	} {
		got, err := v.VerifySNP(c.report, c.chain, c.uvm, c.tcb)
		switch {
		case (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want):
			t.Errorf("%s: %v, want %q", name, err, c.want)
		case err == nil && (string(got.Attestation) != string(report) ||
			(got.UVM != nil) != (c.uvm != nil)):
			t.Errorf("%s: %+v", name, got)
		case err == nil && got.UVM != nil &&
			(got.UVM.Feed != "ContainerPlat-AMD-UVM" || got.UVM.SVN != "101"):
			t.Errorf("%s: %+v", name, got.UVM)
		}
	}
}

func TestVirtualEvidenceIsForVirtualNodes(t *testing.T) {
	if cluster.Verifiers(attest.FormatSNP, time.Now)[attest.FormatVirtual] != nil {
		t.Error("a node on real hardware believes what anybody can write")
	}
	if cluster.Verifiers(attest.FormatVirtual, time.Now)[attest.FormatVirtual] == nil {
		t.Error("nodes for development do not believe each other")
	}
}

// A channel that breaks after a month must reconnect. A node that wants to join must show evidence
// that is valid now.
func TestJoinedNodesOutliveCollateral(t *testing.T) {
	now := func() time.Time { return time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC) }
	sgx := func(i string) *attest.Evidence {
		return &attest.Evidence{
			Format: attest.FormatSGX, Quote: recorded(t, "sgx", "quote"+i+".bin"),
			Endorsements: recorded(t, "sgx", "endorsements"+i+".bin"),
		}
	}
	fixture.Fails(t, fixture.Err(cluster.Verifiers(attest.FormatSGX, now).Verify(sgx("1"))),
		"fetch newer collateral", "to join")
	fixture.NoError(t, fixture.Err(cluster.JoinedVerifiers(attest.FormatSGX, now).Verify(sgx("1"))),
		"to connect")
	fixture.Fails(t, fixture.Err(cluster.JoinedVerifiers(attest.FormatSGX, now).Verify(sgx("0"))),
		"debug",
		"a debug enclave, to connect")
}

// Uses a real TDX machine that was out of date when its quote was made. It passes as far as members
// allow. The quote is about the key of another node, which is checked last.
func TestMembersDecideOnFlaws(t *testing.T) {
	now := func() time.Time { return time.Date(2026, 6, 20, 0, 0, 0, 0, time.UTC) }
	e := &attest.Evidence{
		Format: attest.FormatTDX, Quote: recorded(t, "tdx", "quote_v5.bin"),
		Endorsements: recorded(t, "tdx", "quote_v5.collateral.bin"),
	}
	claims := fixture.Must(cluster.Verifiers(attest.FormatTDX, now).Verify(e))(t)
	if claims.Machine.Booted() {
		t.Errorf("the firmware of this machine did not measure the kernel: %+v", claims.Machine)
	}
	claims.Machine.RTMR[1] = claims.Machine.RTMR[2] // as if it had
	store := memory.Store(t)
	tx := store.Begin()
	defer tx.Release()
	fixture.Check(t, tables.CodeIDs.Put(tx, claims.Measurement, tables.AllowedToJoin))
	refused := func(why string) {
		t.Helper()
		fixture.Fails(t, membership.CheckPolicy(tx, claims, []byte("key")), why)
	}
	accept := func(advisories []string) {
		t.Helper()
		rows, err := cluster.AcceptedTCBRows(map[string][]string{"OutOfDate": advisories})
		if err == nil {
			err = (&governance.Trust{IntelTCB: rows}).Write(tx)
		}
		fixture.Check(t, err)
	}
	const vote = `set_intel_tcb_status {"status":"OutOfDate","advisories":["INTEL-SA-`
	refused(vote)
	accept(nil)
	refused(vote)
	accept(claims.Advisories[1:])
	refused(claims.Advisories[0])
	accept(claims.Advisories)
	refused("does not contain node's public key hash")
}

func TestUnacceptableTCBStatuses(t *testing.T) {
	for _, status := range []string{"UpToDate", "Revoked", "", "outofdate"} {
		if rows, err := cluster.AcceptedTCBRows(map[string][]string{status: nil}); err == nil {
			t.Errorf("%q: %v", status, rows)
		}
	}
	// A status without flaws is accepted by an empty list, not by none.
	rows, err := cluster.AcceptedTCBRows(map[string][]string{"ConfigurationNeeded": nil})
	c := &attest.Claims{Format: attest.FormatSGX, Status: "ConfigurationNeeded"}
	if err != nil || membership.RequiredAdvisories(rows[c.Status], c) != nil ||
		membership.RequiredAdvisories(tables.AcceptedTCB{}, c) == nil {
		t.Errorf("%v, %v", rows, err)
	}
}

func TestAFounderTrustsItsOwnCode(t *testing.T) {
	tdx := &attest.Claims{
		Format: attest.FormatTDX, Measurement: "ab",
		Machine: &attest.MachineClaims{RTMR: [4]string{"ab", "ab", "00", "00"}},
	}
	if got, err := cluster.InitialTrust(tdx, ""); err != nil || got.CodeID != "ab" {
		t.Errorf("%+v, %v", got, err)
	}
	tdx.Machine.RTMR[1], tdx.Machine.RTMR[2] = "00", "ab"
	if got, err := cluster.InitialTrust(tdx, ""); !fixture.ErrorContains(err, "kernel") {
		t.Errorf("whatever the firmware starts is trusted: %+v, %v", got, err)
	}
	r := cluster.Verifiers(attest.FormatSNP, time.Now)
	e := &attest.Evidence{
		Format: attest.FormatSNP, Quote: recorded(t, "snp", "npm.bin"),
		Endorsements: recorded(t, "snp", "npm.pem"),
	}
	trust := func() governance.Trust {
		t.Helper()
		c := fixture.Must(r.Verify(e))(t)
		return fixture.Must(cluster.InitialTrust(c, "policy"))(t)
	}
	got := trust()
	least := got.TCB["00a00f11"]
	if !strings.HasPrefix(got.SNPMeasurement, "5feee30d") ||
		!strings.HasPrefix(got.SNPHostData, "4f4448c6") ||
		got.SNPPolicy != "policy" || got.UVM != nil ||
		least.HexString != "db18000000000004" || *least.Microcode != 0xdb || *least.SNP != 0x18 ||
		*least.BootLoader != 4 || least.FMC != nil {
		t.Errorf("%+v", got)
	}
	e.UVMEndorsements = recorded(t, "snp", "npm.uvm.cose")
	got = trust()
	if got.SNPMeasurement != "" || len(got.UVM) != 1 {
		t.Errorf("the endorsement does not stand for the measurement: %+v", got)
	}
	for _, feeds := range got.UVM {
		fixture.Equal(t, feeds["ContainerPlat-AMD-UVM"].SVN, "101", feeds)
	}
}

// The host provides the file with the endorsement. Otherwise it could make a genuine node trust any
// endorser.
func TestAFounderTrustsNoEndorserOfTheHosts(t *testing.T) {
	e := &attest.Evidence{
		Format: attest.FormatSNP, Quote: recorded(t, "snp", "npm.bin"),
		Endorsements:    recorded(t, "snp", "npm.pem"),
		UVMEndorsements: recorded(t, "snp", "npm.uvm.cose"),
	}
	c := fixture.Must(cluster.Verifiers(attest.FormatSNP, time.Now).Verify(e))(t)
	genuine := *c.UVM
	for _, forged := range []attest.UVMClaims{
		{DID: "did:x509:0:sha256:" + strings.Repeat("A", 43) + "::eku:1.3.6.1.4.1.311.76.59.1.2", Feed: genuine.Feed, SVN: genuine.SVN},
		{DID: genuine.DID, Feed: "another", SVN: genuine.SVN}, {DID: genuine.DID, Feed: genuine.Feed, SVN: "99"},
	} {
		c.UVM = &forged
		if got, err := cluster.InitialTrust(c, "policy"); !fixture.ErrorContains(err,
			"snp_uvm_endorsements_file") || got.UVM != nil {
			t.Errorf("%+v: %+v, %v", forged, got, err)
		}
	}
	c.UVM = &genuine
	if got, err := cluster.InitialTrust(c, "policy"); err != nil || len(got.UVM) != 1 {
		t.Errorf("%+v, %v", got, err)
	}
}
