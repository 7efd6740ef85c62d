package cli

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/node/client/profile"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

// enterWithHome is enterStoredService for a user whose commands can remember something.
func enterWithHome(t *testing.T) (run func(line string) fixture.CommandResult, notes string) {
	enterStoredService(t)
	home := t.TempDir()
	return func(line string) fixture.CommandResult {
		return runCLIWithEnv(t, map[string]string{"HOME": home}, strings.Fields(line)...)
	}, filepath.Join(home, ".local", "state", "concordat", "backups")
}

func TestVerifiersTrustTheKnownCertificate(t *testing.T) {
	foreign := fixture.Dir(t, "ccf-services", "solo_js")
	run := enterStoredService(t)
	own := fixture.File(t, "service_cert.pem")
	fixture.Check(t, os.Remove("service_cert.pem"))
	genuine := []string{
		"ledger verify ledger", "receipt verify 2.23.json",
		"snapshot verify snapshots/snapshot_34_35.committed",
	}
	for _, line := range genuine {
		run(line).Exits(exitUsage).PrintsStderr("--service-cert").PrintsOnly("")
	}
	strangers := []string{
		"ledger verify " + foreign + "/ledger",
		"ledger show " + foreign + "/ledger --governance",
		"ledger show " + foreign + "/ledger --node-evidence --allow virtual",
	}
	// Each source takes precedence over those before it, which are a stranger's by then.
	for _, file := range []string{"service_cert.pem", "ca_cert.pem", "named.pem"} {
		fixture.Write(t, file, own)
		if file == "named.pem" {
			fixture.Check(t, (&profile.Profile{ServiceCert: file}).Write(profile.FolderFile))
		}
		for _, line := range genuine {
			run(line).Exits(exitOK).Prints("is valid")
		}
		for _, line := range strangers {
			run(line).Exits(exitRefused)
			run(line + " --untrusted").Exits(exitOK)
		}
		fixture.Write(t, file, fixture.File(t, foreign, "common", "service_cert.pem"))
	}
}

func TestNothingIsValidWithoutACertificate(t *testing.T) {
	run := enterStoredService(t)
	out := run("ledger verify ledger --untrusted").Exits(exitOK).Prints("is consistent").Out
	fixture.Equal(t, strings.Contains(out, "valid"), false, out)
	var result auditResult
	run("ledger verify ledger --untrusted --output json").Exits(exitOK).Decode(&result)
	fixture.Equal(t, result.Consistent && !result.Valid, true, result)
	run("ledger verify altered --untrusted").Exits(exitRefused)
	run("ledger verify ledger --untrusted" + withCert).Exits(exitUsage)
	runCLI(t, "ledger", "verify", "ledger", "--service-cert", "").Exits(exitUsage)
}

func TestEachAuditMakesAllChecks(t *testing.T) {
	old := fixture.Dir(t, "ccf-ledgers", "expired_service")
	run := enterStoredService(t)
	run("ledger verify ledger").Exits(exitOK).
		Prints("governance passed", "nodes passed", "reservation: Confidentiality is not proven")
	run("ledger verify ledger --allow debug").Exits(exitRefused).Prints("NOT valid", "nodes failed")
	run("ledger verify late --partial").Exits(exitOK).Prints("governance not run")
	run("ledger verify " + old + "/ledger --accept-node-signatures --service-cert " + old +
		"/common/service_cert.pem").Exits(exitOK).Prints("a node has no evidence")
}

func TestALedgerMustHaveWhatTheFollowerHasSeen(t *testing.T) {
	foreign := fixture.Dir(t, "ccf-services", "solo_js")
	run := enterStoredService(t)
	run("ledger verify short").Exits(exitOK)
	run("follow ledger --into follower --once --allow virtual").Exits(exitOK)
	check := func() {
		t.Helper()
		run("ledger verify ledger").Exits(exitOK).Prints("has transaction 2.46, as your follower")
		for _, flags := range []string{"", withCert, " --partial", withReport + "r.html"} {
			run("ledger verify short"+flags).Exits(exitRefused).
				Prints("NOT valid", "your follower has transaction 2.46").PrintsStderr("--at-least")
		}
		run("ledger verify short --at-least none").Exits(exitOK)
		run("ledger verify short --at-least 2.34").Exits(exitOK)
		run("ledger verify " + foreign + "/ledger --service-cert " + foreign +
			"/common/service_cert.pem").Exits(exitOK)
	}
	check()
	fixture.Check(t, os.Rename("follower", "witness"))
	runCLIWithEnv(t, map[string]string{"CONCORDAT_MEMORY": "witness"}, "ledger", "verify", "short").
		Exits(exitRefused)
	p := &profile.Profile{ServiceCert: "service_cert.pem", Memory: "witness"}
	fixture.Check(t, p.Write(profile.FolderFile))
	check()
	fixture.Write(t, "witness/memory/root.json", "{")
	run("ledger verify ledger").Exits(exitError).PrintsStderr("the memory of your follower")
}

func TestACopyMustReachTheLastBackup(t *testing.T) {
	run, notes := enterWithHome(t)
	run("backup run ../nas --ledger short").Exits(exitOK)
	fixture.Check(t, os.CopyFS("../older", os.DirFS("../nas")))
	run("backup restore ../nas ../restored").Exits(exitOK)
	run("backup run ../nas --ledger ledger").Exits(exitOK)
	run("backup verify ../nas").Exits(exitOK)
	run("ledger verify ledger").Exits(exitOK)
	run("ledger verify short").Exits(exitRefused).Prints("your backup ")
	run("ledger verify ../restored/ledger").Exits(exitOK).Prints("the backup that you restored")
	fixture.Check(t, os.Remove("../restored/ledger/ledger_21-34.committed"))
	run("ledger verify ../restored/ledger").Exits(exitRefused)

	// A ledger of the same length may have another history.
	fork := fixture.Must(backup.Notes(notes).Find(fixture.Must(filepath.Abs("../nas"))(t)))(t)
	fork.Place, fork.Label, fork.Last = "fork", "fork", ledger.TxID{View: 3, Seqno: 34}
	backup.Notes(notes).Write(fork)
	run("ledger verify ledger").Exits(exitRefused).Prints("another history")

	fixture.Check(t, os.RemoveAll("../nas"))
	fixture.Check(t, os.Rename("../older", "../nas"))
	for _, line := range []string{"backup verify ../nas", "backup restore ../nas ../again"} {
		run(line).Exits(exitRefused).PrintsStderr("taken back").PrintsOnly("")
		run(line + " --at-least none").Exits(exitOK)
	}
}

func TestABackupThatIsGoneFailsUntilItIsRetired(t *testing.T) {
	run, notes := enterWithHome(t)
	const job, exitBehind = "backup run ../nas --ledger ledger", 5
	for name, lose := range map[string]func() error{
		"no folder":        func() error { return nil },
		"a mount point":    func() error { return os.Mkdir("../nas", 0o700) },
		"only the folders": func() error { return os.MkdirAll("../nas/ledger", 0o700) },
	} {
		run(job).Exits(exitOK).Prints("this backup is new")
		fixture.Check(t, os.RemoveAll("../nas"))
		fixture.Check(t, lose())
		for _, flags := range []string{"", "", " --label other"} {
			run(job + flags).Exits(exitBehind).PrintsStderr("backup retire ../nas")
		}
		fixture.Equal(t, backup.HasHadRun("../nas"), false, name)
		run("backup retire ../nas").Exits(exitOK)
	}
	run("backup retire ../nas").Exits(exitUsage)

	// Release 0.7.0 has noted a run by an empty file.
	fixture.Write(t, filepath.Join(notes, fmt.Sprintf("%.16x", sha256.Sum256([]byte("tape")))), "")
	run(job + " --label tape").Exits(exitBehind)
	run("backup retire --label tape").Exits(exitOK)
	run(job + " --label tape").Exits(exitOK)
}
