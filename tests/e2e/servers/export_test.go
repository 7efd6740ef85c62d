//go:build integration

package servers

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/operate/health"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

var printedTransaction = regexp.MustCompile(`transaction ([\d.]+)`)

// The backup is hourly, so a follower that has survived has more than the backup.
func TestARecoveryTakesTheFollowersLedgerAndLeavesNoKeyringHere(t *testing.T) {
	t.Parallel()
	alice, s := moveAlone(t)
	alice.Run("concordat gov new set_erasure --grace 7d --vote").Exits(0)
	s.Export()
	service.Wait(t, "the backup has a keyring", func() bool {
		r := s.RunBackup()
		files, _ := filepath.Glob(s.BackupPlace + "/keyring/keyring_*")
		return r.Code == 0 && len(files) > 0
	})
	alice.Run("concordat keygen --name clerk").Exits(0)
	voted := alice.Run("concordat gov new set_user --cert clerk_cert.pem --vote").Exits(0).Out
	last := printedTransaction.FindStringSubmatch(voted)[1]
	alice.Run("concordat follow status --wait --reached " + last).Exits(0)
	s.LoseDisk("node")

	started := alice.Run("concordat recover start " + s.BackupPlace + " --no-start").Exits(0)
	fixture.Equal(t, strings.Contains(started.Errs, "begins again"), false, started.Errs)
	fixture.Contains(t, s.Export(), "deletes the copies of the ledger and the keyring")
	s.Install("node")
	alice.Run("concordat recover approve --yes --accept SilentNodes " + s.BackupPlace).Exits(0)
	await(t, alice, "concordat gov users", "clerk")
	await(t, alice, "concordat status", "all is well")
	s.Export()
	fixture.Equal(t, len(fixture.Must(filepath.Glob(alice.Path("*/keyring/keyring_*")))(t)), 0)

	alice.Run("concordat up").Exits(2).PrintsStderr("copy node/ and follower/ back")
	fixture.Equal(t, slices.ContainsFunc(readChecklist(alice), func(c health.Check) bool {
		return c.Row == "exports" && c.Verdict == health.NotChecked
	}), true, "no program sees whether a server has the export")
}

func TestARefusedExportLeavesTheFollowerHere(t *testing.T) {
	t.Parallel()
	alice := orgs.Found(t, orgs.By(orgs.New(t, "alice")...), orgs.WithUp())[0]
	s := alice.NewServers()
	s.Stop("node")
	file := alice.Path("node/config.json")
	original := fixture.File(t, file)
	fixture.Write(t, file, bytes.Replace(original, []byte("node/ledger"), []byte("node/disk2"), 1))
	alice.Run(fmt.Sprint(exportAdvice, " --follower-address 127.0.0.1:", ports.Reserve(t, 1))).
		Fails().PrintsStderr("sets ledger.directory")
	fixture.Write(t, file, original)
	alice.StartUp()
	await(t, alice, "concordat follow status", "verified")
}

// The manual of 0.6.0 replaces the key in the follower's folder, which may be on its server.
func TestAnEndedKeyOfTheFollowerIsNotExported(t *testing.T) {
	t.Parallel()
	alice, s := moveAlone(t)
	key := alice.Path("follower_privk.pem")
	ended := fixture.File(t, key)
	alice.Run("concordat gov follower-key").Exits(0)
	inForce := fixture.File(t, key)
	fixture.Check(t, os.WriteFile(key, ended, 0o600))
	alice.Run(exportAdvice).Exits(4).PrintsStderr("copy that key here from the follower's server")
	fixture.Check(t, os.WriteFile(key, inForce, 0o600))
	s.Renew()
	s.RunBackup().Exits(0)
}
