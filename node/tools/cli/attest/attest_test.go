package attest

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/attest"
	"concordat/node/attest/snp"
	"concordat/node/attest/virtual"
	"concordat/node/client/attested"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/tests/fixture"
	"concordat/tests/processor"
)

// runCLI runs one command line in process.
func runCLI(t *testing.T, args ...string) fixture.CommandResult {
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		a := &cmdutil.App{
			Stdio: cmdutil.Stdio{Out: out, Err: errs}, Env: func(string) string { return "" },
			Output: "json",
		}
		c := Command(a)
		c.SetArgs(args)
		c.SilenceErrors, c.SilenceUsage = true, true
		if err := c.Execute(); err != nil {
			return a.ReportError("attest", err)
		}
		return cmdutil.ExitOK
	})
}

// TestRecordedEvidence checks the evidence of real machines. An empty reason is for evidence that
// verifies.
func TestRecordedEvidence(t *testing.T) {
	dir := fixture.Dir(t, "attestation")
	const june, intel = "--at=2026-06-20T00:00:00Z", "--allow=OutOfDate"
	for _, c := range []struct {
		format, evidence string
		collateral       []string
		flags            []string
		reason           string
		says             string
	}{
		{"snp", "snp/milan.bin", []string{"snp/milan.pem"}, nil, "", "AMD-SB-3020"},
		{"snp", "snp/milan.bin", []string{"snp/milan.pem"}, nil, "", "AMD-SB-3059"},
		{"snp", "snp/milan.bin", []string{"snp/milan.pem"}, nil, "", "5feee30d6d7e1a29"},
		{"snp", "snp/npm.bin", []string{"snp/npm.uvm.cose", "snp/npm.pem"}, nil, "", "ContainerPlat-AMD-UVM"},
		{"snp", "snp/npm.bin", []string{"snp/npm.endorsements.bin"}, nil, "", "db18000000000004"},
		{"snp", "snp/npm.bin", []string{"snp/npm.pem", "uvm/rsa_test1.cose"}, nil, "another measurement", ""},
		{"snp", "snp/milan.bin", []string{"snp/npm.pem"}, nil, "SEV-SNP", ""},
		{"snp", "snp/milan.bin", []string{"snp/milan.pem"}, []string{"--at=2040-01-01T00:00:00Z"}, "SEV-SNP", ""},
		{"uvm", "uvm/int_svn.cose", nil, nil, "", "did:x509"},
		{"uvm", "snp/npm.uvm.cose", []string{"snp/npm.bin"}, nil, "", "101"},
		{"uvm", "uvm/rsa_test1.cose", []string{"snp/npm.bin"}, nil, "another measurement", ""},
		{"tdx", "tdx/quote_v5.bin", []string{"tdx/quote_v5.collateral.bin"}, []string{june, intel}, "", "INTEL-SA-00960"},
		{"tdx", "tdx/quote_v5.bin", []string{"tdx/quote_v5.collateral.bin"}, []string{june}, "OutOfDate", ""},
		{"tdx", "tdx/quote_v4.bin", []string{"tdx/quote_v4.wrong-fmspc-collateral.bin"}, []string{june, intel, "--allow=expired-collateral"}, "does not verify", ""},
		{"sgx", "sgx/untrusted-root-report.bin", []string{"sgx/endorsements0.bin"}, []string{"--allow=expired-collateral"}, "does not verify", ""},
	} {
		args := append([]string{
			"check", "--format", c.format, "--evidence", filepath.Join(dir, c.evidence),
		}, c.flags...)
		for _, name := range c.collateral {
			args = append(args, "--collateral", filepath.Join(dir, name))
		}
		if c.reason == "" {
			runCLI(t, args...).Exits(cmdutil.ExitOK).Prints(c.says).Decode(new(any))
		} else {
			runCLI(t, args...).Exits(cmdutil.ExitRefused).PrintsStderr(c.reason).PrintsOnly("")
		}
	}
}

// TestAListOfRevokedCertificates: the list is read, and one that AMD did not sign is refused.
func TestAListOfRevokedCertificates(t *testing.T) {
	from := time.Now().AddDate(0, -1, 0)
	p := fixture.Must(processor.NewVendor(snp.Milan, false, from))(t)
	list := fixture.Must(p.CRL(nil, from))(t)
	name, dir := fixture.Save(t, "crl", list.Raw), fixture.Dir(t, "attestation", "snp")
	runCLI(t, "check", "--format=snp", "--evidence", filepath.Join(dir, "npm.bin"), "--collateral",
		filepath.Join(dir, "npm.pem"), "--collateral", name).Exits(cmdutil.ExitRefused).
		PrintsStderr("none of the lists")
}

// TestVirtualEvidence: it is accepted only with the flag that says that it may prove nothing.
func TestVirtualEvidence(t *testing.T) {
	p := fixture.Must(virtual.New(strings.NewReader("code")))(t)
	e := fixture.Must(p.Attest(attest.ReportData{7}))(t)
	name := fixture.Save(t, "evidence.bin", e.Quote)
	runCLI(t, "check", "--format=virtual", "--evidence", name).Exits(cmdutil.ExitRefused).
		PrintsOnly("")
	runCLI(t, "check", "--format=virtual", "--evidence", name, "--allow=virtual").
		Exits(cmdutil.ExitOK).
		Prints(`"report_data": "07`)
}

// TestRecordedEnclaves: their collateral ended long ago, and at least one is a debug build.
func TestRecordedEnclaves(t *testing.T) {
	debug := 0
	for _, quote := range fixture.Glob(t, "attestation/sgx/quote*.bin") {
		endorsements := strings.Replace(quote, "quote", "endorsements", 1)
		args := []string{
			"check", "--format=sgx", "--evidence", quote, "--collateral", endorsements,
			"--allow", "SWHardeningNeeded,ConfigurationNeeded,ConfigurationAndSWHardeningNeeded,OutOfDate,OutOfDateConfigurationNeeded",
		}
		runCLI(t, args...).Exits(cmdutil.ExitRefused)
		args = append(args, "--allow=expired-collateral")
		got := runCLI(t, args...)
		if got.Code == cmdutil.ExitRefused && strings.Contains(got.Errs, "debug") {
			debug++
			got = runCLI(t, append(args, "--allow=debug")...)
		}
		got.Exits(cmdutil.ExitOK)
	}
	if debug == 0 {
		t.Error("no debug enclave was refused")
	}
}

func TestUsageErrors(t *testing.T) {
	dir := fixture.Dir(t, "attestation")
	report, chain, uvm := filepath.Join(dir, "snp", "npm.bin"),
		filepath.Join(dir, "snp", "npm.pem"), filepath.Join(dir, "snp", "npm.uvm.cose")
	quote, intel := filepath.Join(dir, "tdx/quote_v5.bin"), filepath.Join(dir, "tdx/quote_v5.collateral.bin")
	for _, args := range [][]string{
		{"check", "--format=sgx", "--evidence", quote, "--collateral", intel},
		{"check", "--format=tdx", "--evidence", report, "--collateral", intel},
		{"check", "--format=tdx", "--evidence", quote, "--collateral", chain},
		{"check", "--format=snp", "--evidence", quote, "--collateral", chain},
		{"check", "--format=snp", "--evidence", report, "--collateral", chain, "--collateral", quote},
		{"check"},
		{"check", "--format=snp"},
		{"check", "--format=sev", "--evidence", report},
		{"check", "--format=snp", "--evidence", report},
		{"check", "--format=snp", "--evidence", report, "--collateral", report, "--at=yesterday"},
		{"check", "--format=sgx", "--evidence", report, "--collateral", report},
		{"check", "--format=maa", "--evidence", report},
		{"check", "--format=tdx", "--evidence", report, "--allow=Revoked"},
		{"check", "--format=uvm", "--evidence", uvm, "--allow=everything"},
		{"check", "--format=uvm", "--evidence", uvm, "--at=yesterday"},
		{"check", "--format=snp", "--evidence", report, "--collateral", chain, "--collateral", uvm, "--collateral", uvm},
	} {
		got := runCLI(t, args...).Exits(cmdutil.ExitUsage).PrintsOnly("")
		if got.Errs == "" {
			t.Errorf("%+v %+v", args, got)
		}
	}
}

// TestNodesOfRecordedLedgers checks services of CCF without enclaves.
func TestNodesOfRecordedLedgers(t *testing.T) {
	for _, allow := range []bool{false, true} {
		var out, errs bytes.Buffer
		a := &cmdutil.App{Stdio: cmdutil.Stdio{Out: &out, Err: &errs}, Output: "json"}
		p := &cmdutil.EvidenceFlags{}
		if allow {
			p.Allow = []string{attested.AllowVirtual}
		}
		err := PrintNodes(a, recordedNodes(t), p)
		var nodes []NodeVerdict
		if json.Unmarshal(out.Bytes(), &nodes) != nil || len(nodes) < 3 {
			t.Fatalf("%d nodes, %v: %s", len(nodes), err, out.String())
		}
		for _, n := range nodes {
			if n.Valid != allow || allow && n.Claims.Measurement == "" ||
				!allow && !strings.Contains(n.Reason, "virtual") {
				t.Errorf("%+v", n)
			}
			// the certificate of a service's first node is in the same entry as its row
			if time.Since(n.At) < time.Minute {
				t.Errorf("node %s, which joined long ago, is judged as of now", n.ID)
			}
		}
		if allow != (err == nil) || !allow && cmdutil.ExitCode(err) != cmdutil.ExitRefused {
			t.Errorf("allowed %v: %v", allow, err)
		}
	}
}

func recordedNodes(t *testing.T) nodeevidence.LedgerNodes {
	nodes := nodeevidence.LedgerNodes{}
	d := fixture.Must(chunk.OpenDir(fixture.Dir(t, "ccf-services", "trio_log", "ledger")))(t)
	fixture.Check(t, d.WalkParsed(1, func(e *ledger.Entry, _ chunk.Item) error {
		return nodes.AddEntry(e)
	}))
	return nodes
}
