package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/history"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// TestShowGovernance prints a recorded ledger, for people and for programs.
func TestShowGovernance(t *testing.T) {
	dir := fixture.Dir(t, "ccf-services", "solo_js", "ledger")
	runCLI(t, "ledger", "show", dir, "--governance", "--replay").Exits(exitOK).PrintsNoStderr().
		Prints("2.1       the service is founded\n",
			"proposal a5b8f434… by member0 (f3054c55…), signature verified\n",
			"1. set_js_app bundle: 1 module, 20 endpoints",
			"ballot on a5b8f434… by member1 (3c9bfef9…): yes, signature verified\n          signed 20",
			"Accepted: member1 (3c9bfef9…) yes, member0 (f3054c55…) yes\n", "withdrawal of 776001f6…",
			"Withdrawn\n", "proposal e6212922… is dropped\n", "            +// tail\n",
			"172 entries, to 2.172; proposals: 23 (21 Accepted, 1 Dropped, 1 Withdrawn, 0 Open)\n",
			"signed requests verified: 89; run again: 82\n", "discrepancies: 0\n")
	var events []history.Event
	runCLI(t, "ledger", "show", dir, "--governance", "--from", "9", "--to", "11", "--output",
		"json").
		Exits(exitOK).Decode(&events)
	if len(events) != 4 {
		t.Fatalf("%+v", len(events))
	}
	if ev := events[2]; ev.ID != "2.11" || ev.Kind != history.Ballot || ev.Vote != history.Yes ||
		ev.State != "Accepted" || events[3].Kind != "summary" {
		t.Errorf("%+v", events)
	}
}

// TestShowGovernanceInFull: 2.156 proposes a constitution whose last line is new.
func TestShowGovernanceInFull(t *testing.T) {
	show := func(flags ...string) fixture.CommandResult {
		return runCLI(t, append([]string{
			"ledger", "show", fixture.Dir(t, "ccf-services", "solo_js", "ledger"),
			"--governance", "--transaction", "2.156",
		}, flags...)...).Exits(exitOK)
	}
	short := show().Prints("--full prints all of 2.156: the text of the proposal\n").Out
	if !strings.HasPrefix(short, "WARNING Incomplete: ") || strings.Contains(short, "// tail") {
		t.Errorf("without --full: %.400s", short)
	}
	show("--output", "json").Prints(`"kind":"proposal","incomplete":"the text of the proposal"`)
	for _, output := range []string{"text", "json"} {
		full := show("--full", "--output", output).Prints("// tail").Out
		if strings.Contains(full, "WARNING Incomplete") || strings.Contains(full, `"incomplete":`) {
			t.Errorf("with --full: %.400s", full)
		}
	}
}

// TestShowGovernanceOfAService: without a certificate to check it, a ledger may be anybody's.
func TestShowGovernanceOfAService(t *testing.T) {
	dir, other := fixture.Dir(t, "ccf-services", "trio_log"),
		fixture.Dir(t, "ccf-services", "solo_js")
	ledger := filepath.Join(dir, "ledger")
	runCLI(t, "ledger", "show", ledger, "--governance").Exits(exitOK).
		Prints("not checked whose ledger this is")
	runCLI(t, "ledger", "show", ledger, "--governance", "--service-cert",
		filepath.Join(dir, "common", "service_cert.pem")).Exits(exitOK).
		Prints("signed by the service of the certificate given, up to 4.124\n")
	runCLI(t, "ledger", "show", ledger, "--governance", "--service-cert",
		filepath.Join(other, "common", "service_cert.pem")).Exits(exitRefused).PrintsOnly("").
		PrintsStderr("its history proves nothing")
	dir = fixture.Dir(t, "ccf-ledgers", "cose_flipflop_service")
	byNode := []string{
		"ledger", "show", filepath.Join(dir, "ledger"),
		"--governance", "--service-cert", filepath.Join(dir, "common", "service_cert.pem"),
	}
	runCLI(t, byNode...).Exits(exitRefused)
	runCLI(t, append(byNode, "--accept-node-signatures")...).Exits(exitOK).
		Prints("signed by a node of the service of the certificate given, up to 2.46\n")
}

// Members signed in the older form. Some scripts call functions that no longer exist, but none of
// them decided anything.
func TestShowGovernanceOfOldReleases(t *testing.T) {
	runCLI(t, "ledger", "show", fixture.Dir(t, "ccf-ledgers", "expired_service", "ledger"),
		"--governance", "--replay").Exits(exitOK).
		Prints("ballot on 7538abba… by member1 (2154f6ef…): yes, signature verified, of an older form\n", "remark: not run again to the end: ", "signed requests verified: 15; verified, of an older form: 6; run again: 14\n", "discrepancies: 0\n")
}

// TestUnprovenDecisions: decisions that only the ledger's own word supports are accepted only on
// request.
func TestUnprovenDecisions(t *testing.T) {
	h := &historyPrinter{summary: historySummary{Summary: history.Summary{Unproven: 1}}}
	h.entrySelection = &entrySelection{flags: &showFlags{}}
	if err := h.exitError(nil); !errors.Is(err, errUnproven) || cmdutil.ExitCode(err) !=
		exitRefused {
		t.Errorf("%v", err)
	}
	h.flags.allowUnproven = true
	fixture.NoError(t, h.exitError(nil))
	h.summary.Discrepancies = 1
	fixture.Fails(t, h.exitError(nil), errDiscrepancies)
}

// TestShowGovernanceRefuses: one bit of a member's signature is wrong, or a chunk is missing.
func TestShowGovernanceRefuses(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js", "ledger")
	third := filepath.Base(fixture.Glob(t, "ccf-services/solo_js/ledger/ledger_3-*")[0])
	dir := copyLedgerWithChange(t, third, func(b []byte) []byte {
		i := bytes.Index(b, []byte("public:ccf.gov.cose_history")) + 200
		b[i] = b[i]%25 + 'a' // base64 before and after
		return b
	})
	runCLI(t, "ledger", "show", dir, "--governance").Exits(exitRefused).
		PrintsStderr("contradicts itself").
		Prints("DISCREPANCY: ")
	fixture.Check(t, os.Remove(filepath.Join(dir, third)))
	runCLI(t, "ledger", "show", dir, "--governance").Exits(exitRefused).
		PrintsStderr("the history ends").
		Prints("2 entries")
	first := filepath.Base(fixture.Glob(t, "ccf-services/solo_js/ledger/ledger_1-*")[0])
	fixture.Check(t, os.Remove(filepath.Join(dir, first)))
	runCLI(t, "ledger", "show", dir, "--governance").Exits(exitError).
		PrintsStderr("name the directory that has the older ones too")
	for _, args := range []string{"--governance --values", "--replay"} {
		runCLI(t, append([]string{"ledger", "show", from}, strings.Fields(args)...)...).
			Exits(exitUsage)
	}
}
