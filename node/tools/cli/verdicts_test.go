package cli

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/tests/fixture"
)

const (
	withCert = " --service-cert service_cert.pem"
	withKeys = " --recovery-key ../common/member0_enc_privk.pem --recovery-key ../common/member1_enc_privk.pem"
)

// enterStoredService goes to a folder with the certificate of a service, receipts such as 2.23.json
// and 2.23.cose, its ledger, and these copies of it:
//
//	altered   the table of nodes has another name in the first entry
//	late      without entries 1 and 2
//	gap       without entries 21 to 34
//	short     without entries 35 to 46
//	unsigned  entries 1 to 3, of which the last is not signed
//
// It returns a function that runs a command line.
func enterStoredService(t *testing.T) func(line string) fixture.CommandResult {
	t.Chdir(fixture.StoredBackup(t))
	var facts struct {
		Writes []struct {
			Transaction string
			Receipt     []byte
			COSE        []byte `json:"cose_receipt"`
		}
	}
	fixture.Decode(t, fixture.File(t, "../facts.json"), &facts)
	for _, w := range facts.Writes {
		fixture.Write(t, w.Transaction+".json", w.Receipt)
		fixture.Write(t, w.Transaction+".cose", w.COSE)
	}
	for dir, lost := range map[string]string{
		"altered": "1-2", "late": "1-2", "gap": "21-34", "short": "35-46",
	} {
		fixture.Check(t, os.CopyFS(dir, os.DirFS("ledger")))
		fixture.Check(t, os.Remove(filepath.Join(dir, "ledger_"+lost+".committed")))
	}
	first := fixture.File(t, "ledger/ledger_1-2.committed")
	third := fixture.Must(fixture.Must(chunk.OpenDir("ledger"))(t).ReadEntry(3))(t)
	fixture.Check(t, os.Mkdir("unsigned", 0o700))
	fixture.Write(t, "unsigned/ledger_1-2.committed", first)
	fixture.Write(t, "unsigned/ledger_3", append(make([]byte, 8), third...))
	first[bytes.Index(first, []byte("\x00"+tables.NodesInfo))+len(tables.NodesInfo)] = 'x'
	fixture.Write(t, "altered/ledger_1-2.committed", first)
	return func(line string) fixture.CommandResult { return runCLI(t, strings.Fields(line)...) }
}

// forEachPair calls f with each flag of a command, and each pair of them. values must name all.
func forEachPair(t *testing.T, command string, values map[string]string,
	f func(a, b, flags string)) {
	c, _, err := Commands().Find(strings.Fields(command))
	fixture.Check(t, err)
	c.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
		if _, ok := values[flag.Name]; !ok && !hasWord("service-cert profile untrusted", flag.Name) {
			t.Errorf("--%s is not tested", flag.Name)
		}
	})
	names := slices.Sorted(maps.Keys(values))
	for i, a := range names {
		for _, b := range names[i:] {
			f(a, b, fmt.Sprintf(" --%s %s --%s %s", a, values[a], b, values[b]))
		}
	}
}

// Under a certificate no pair of flags accepts an altered ledger. On the true one, the pair is
// refused, or each of its flags changes the result.
func TestEachPairOfFlagsOfShow(t *testing.T) {
	run := enterStoredService(t)
	values := map[string]string{
		"from": "16", "to": "17", "transaction": "2.1", "member": "1b761a1e",
		"values": "", "full": "",
		"table": tables.ProposalsInfoTable, "governance": "", "replay": "", "node-evidence": "",
		"recovery-key": strings.TrimPrefix(withKeys, " --recovery-key"), "receipt": "2.23.json",
		"accept-node-signatures": "", "allow-unproven": "", "allow": "virtual",
		"at": "2030-01-01T00:00:00Z",
	}
	// For each flag, the others beside which this ledger leaves it nothing to change.
	satisfied := map[string]string{
		"values":       "full recovery-key transaction",                 // which imply it
		"full":         "values recovery-key transaction node-evidence", // which leave nothing out
		"recovery-key": "transaction",                                   // 2.1 has no private part
		"receipt":      "node-evidence",                                 // it is of this ledger
	}
	alone := map[string]string{}
	for name, value := range values {
		got := run("ledger show ledger --output json --" + name + " " + value + withCert)
		alone[name] = got.Out + got.Errs
	}
	forEachPair(t, "ledger show", values, func(a, b, flags string) {
		got := run("ledger show ledger --output json" + flags + withCert)
		if got.Code == exitUsage {
			got.PrintsOnly("")
			return
		}
		if altered := run("ledger show altered" + flags + withCert); a == "from" && b == "to" {
			altered.Exits(exitOK).PrintsStderr("the ledger as a whole does not verify")
		} else {
			altered.Exits(exitRefused)
		}
		for flag, other := range map[string]string{a: b, b: a} {
			if a == b || flag == "accept-node-signatures" { // the service signed this ledger
				continue
			}
			fixture.Equal(t, got.Out+got.Errs == alone[other],
				slices.Contains(strings.Fields(satisfied[flag]), other), flag, "beside", other)
		}
	})
}

// No flag switches off the check that another one asks for.
func TestEachPairOfFlagsOfVerify(t *testing.T) {
	run := enterStoredService(t)
	run("ledger verify ledger --allow virtual --report floor.html" + withCert).Exits(exitOK)
	failing := map[string]string{
		"at-least": "known to be committed", "floor": "the earlier audit ended at 2.46",
		"receipt": "no signature in the ledger covers", "snapshot": "vouches for no snapshot",
		"report": "the audit failed",
	}
	forEachPair(t, "ledger verify", map[string]string{
		"at-least": "2.40", "floor": "floor.html", "receipt": "2.23.json", "report": "r.html",
		"snapshot": "snapshots/snapshot_34_35.committed", "partial": "", "committed-only": "",
		"recovery-key": "../common/member0_enc_privk.pem", "accept-node-signatures": "",
		"max-findings": "9", "allow": "debug", "allow-unproven": "", "at": "2030-01-01T00:00:00Z",
	}, func(a, b, flags string) {
		has := func(names ...string) bool {
			return slices.Contains(names, a) || slices.Contains(names, b)
		}
		got := run("ledger verify unsigned" + flags + withCert)
		switch {
		case has("report") && has("partial"):
			got.Exits(exitUsage)
			return
		case failing[a]+failing[b] == "" && has("allow"):
			got.Exits(exitRefused).Prints("nodes failed")
		case failing[a]+failing[b] == "":
			got.Exits(exitOK)
		default:
			got.Exits(exitRefused).Prints(failing[a], failing[b])
		}
		if has("recovery-key") {
			got.Prints("the ledger holds no recovery shares")
		}
		run("ledger verify altered" + flags + withCert).Exits(exitRefused).Prints("NOT valid")
	})
}

func TestNoVerdictSaysMoreThanWasChecked(t *testing.T) {
	run := enterStoredService(t)
	const nodes = " --node-evidence --allow virtual"
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"ledger show ledger" + nodes + withCert, exitOK, "verified as of"},
		{"ledger show ledger" + nodes + " --untrusted", exitOK, "not checked whose ledger"},
		{"ledger show altered" + nodes, exitRefused, "a list of its nodes proves nothing"},
		{"ledger show late" + nodes + withCert, exitRefused, "the files before it are missing"},
		{"ledger show unsigned" + nodes + withCert, exitOK, "2.3 to 2.3 are not signed yet"},
		{"ledger show unsigned --receipt 2.23.json" + nodes + withCert, exitRefused, "2.23.json"},
		{"ledger show ledger --service-cert ../common/member0_cert.pem" + nodes, exitRefused, "proves nothing"},
		{"ledger show ledger --governance --replay" + nodes, exitUsage, "--node-evidence excludes --governance"},
		{"ledger show ledger --governance --node-evidence=false", exitOK, "time of the entry 20"},
		{"ledger show ledger --accept-node-signatures", exitOK, "has no effect without --service-cert"},

		{"ledger show ledger --transaction 2.23" + withCert, exitOK, "signed, commit not proven"},
		{"ledger show ledger --transaction 2.23 --receipt 2.23.cose" + withCert, exitOK, "signed and committed"},
		{"ledger show ledger --transaction 2.23 --receipt 2.25.json --output json" + withCert, exitOK, `"commit_proven":true`},
		{"ledger show ledger --transaction 2.24 --receipt 2.23.json --output json" + withCert, exitOK, `"commit_proven":false`},
		{"ledger show altered --transaction 2.23 --receipt 2.23.json" + withCert, exitRefused, "commit not proven"},
		{"ledger show ledger --receipt 2.23.json", exitUsage, "--receipt needs --service-cert"},
		{"ledger show unsigned --governance --transaction 2.3" + withCert, exitNotReady, "the entry is not signed yet"},
		{"ledger verify ledger --at-least 2.23" + withCert, exitOK, "commit not proven"},
		{"ledger verify ledger --receipt 2.25.json --receipt 2.23.json" + withCert, exitOK, "committed up to 2.25,"},
		{"ledger verify late --partial --at-least 9.1" + withCert, exitOK, "its view is not checked"},
		{"ledger verify late --partial" + withCert, exitOK, "entries from 2.3 up to 2.46"},
		{"ledger verify ledger --untrusted --output json", exitOK, `"verdict": "consistent"`},

		{"ledger show ledger --table records --from 23 --to 26", exitOK, "1 entry with private tables could not be opened"},
		{"ledger show ledger --table records --output json" + withCert, exitRefused, "could not be opened"},
		{"ledger show ledger --table records" + withKeys + withCert, exitOK, "k0 = value 0,"},
		{"ledger show ledger --table records --governance", exitUsage, "reads no private table"},
		{"ledger show altered --to 9 --table " + tables.NodesInfo + withCert, exitRefused, "incomplete"},
		{"ledger show late --from 2020-01" + withCert, exitOK, "entries 1 to 2 are not in these files"},
		{"ledger show gap --from 2020-01" + withCert, exitRefused, "it starts with 35"},
		{"ledger show gap --from 3 --to 25" + withCert, exitRefused, "it starts with 35"},
		{"ledger show gap --transaction 2.23" + withCert, exitRefused, "entries 21 to 34 are missing"},
		{"ledger show altered --member carol" + withCert, exitRefused, "but the ledger does not verify"},
		{"ledger show short --to 40" + withCert, exitOK, "end with entry 34, before the range does"},
		{"ledger show short --to 2100-01" + withCert, exitOK, "before the period does"},
		{"ledger show unsigned --from 2020-01", exitOK, "no signature gives them a time: 1 entry"},

		{"explore altered --export site" + withCert, exitRefused, "the ledger is altered"},
		{"explore --export site" + withCert, exitUsage, "the ledger's directories"},
		{"receipt verify 2.23.json --anchors a.json", exitOK, "--anchors has no effect without --require"},
	} {
		run(c.line).Exits(c.code).PrintsAnywhere(c.want)
	}
	run("ledger show ledger --table public:records --values" + withCert).Exits(exitOK).
		PrintsNoStderr()
}

func TestAnAuditEndsWithItsVerdict(t *testing.T) {
	run := enterStoredService(t)
	fixture.Write(t, "short/ledger_35-46.committed (1)",
		fixture.File(t, "ledger/ledger_35-46.committed"))
	const signed = " are as the service itself signed them. "
	for line, want := range map[string]string{
		"ledger": "2.46" + signed + "To prove that they were committed, add --receipt.",
		"ledger --receipt 2.25.json": "2.46" + signed + "They are committed up to 2.25. " +
			"To rule out an old copy, add --at-least with a recent transaction.",
		"ledger --receipt 2.25.json --at-least 2.25": "2.46" + signed + "They are committed up to 2.25.",
	} {
		got := run("ledger verify " + line + withCert).Exits(exitOK)
		fixture.Equal(t, strings.HasSuffix(got.Out, "\nThe entries up to "+want+"\n"), true, got)
	}
	run("ledger verify short"+withCert).Exits(exitRefused).Prints("NOT valid", "rename it to")
}

// Anybody with the files can make the receipt of a signature, also of one that never committed.
func TestTheReceiptOfASignatureProvesNoCommit(t *testing.T) {
	t.Chdir(fixture.Dir(t, "ccf-services", "solo_js"))
	runCLI(t, "ledger", "verify", "ledger", "--service-cert", "common/service_cert.pem", "--receipt",
		"receipts/signature_2.12.json").Exits(exitOK).Prints("commit not proven")
}

func TestAdjacentPeriodsShareNoEntry(t *testing.T) {
	t.Chdir(fixture.Dir(t, "ccf-services", "trio_log"))
	type entry struct {
		ID       string `json:"transaction_id"`
		SignedAt string `json:"signed_at"`
	}
	list := func(flags ...string) (entries []entry) {
		runCLI(t, append([]string{"ledger", "show", "ledger", "--output", "json"}, flags...)...).
			Exits(exitOK).Decode(&entries)
		return entries
	}
	all := list()
	border := all[len(all)/2].SignedAt
	before := list("--to", border, "--service-cert", "common/service_cert.pem")
	fixture.SlicesEqual(t, slices.Concat(before, list("--from", border)), all)
	fixture.Equal(t, before[len(before)-1].SignedAt < border, true)
	fixture.SlicesEqual(t, list("--to", "1", "--service-cert", "common/service_cert.pem"), all[:1])
}

func TestTwoKeysAreTwoRows(t *testing.T) {
	table := (&showFlags{values: true}).renderTable(&ledger.MapWrites{Writes: []ledger.Write{
		{Key: []byte{0, 1}, Value: []byte("a")}, {Key: []byte("0x0001"), Value: []byte("b")},
	}})
	fixture.DeepEqual(t, table.Rows, map[string]string{"0x0001": "a", "0x307830303031": "b"})
}

func TestOnlyAuditedAndSignedEntriesCount(t *testing.T) {
	enterStoredService(t)
	visited := 0
	walk := func(audited, read string) error {
		r := fixture.Must(audit.Verify([]string{audited}, audit.Options{}))(t)
		dirs := []string{read}
		return ledgercheck.WalkSigned(dirs, audit.Options{}, r, func(*ledger.Entry) error {
			visited++
			return nil
		})
	}
	fixture.Check(t, walk("unsigned", "unsigned"))
	fixture.Equal(t, visited, 2)
	for _, exchanged := range []string{"altered", "short", "gap"} {
		fixture.Fails(t, walk("ledger", exchanged), ledgercheck.ErrChanged, exchanged)
	}
}
