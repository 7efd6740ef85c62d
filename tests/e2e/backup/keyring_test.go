//go:build integration

package backup

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// keyringService is the service of docs/DEPLOY.md, which goes through docs/KEYRING.md.
type keyringService struct {
	*testing.T
	orgs []*orgs.Org
	node *client.Client // Alice's
}

func (s keyringService) runSection(heading string, oldNew ...string) {
	s.Helper()
	orgs.RunPage(s, s.orgs, manual.Read(s, "KEYRING.md").Section(s, heading).Replace(oldNew...))
}

func (s keyringService) status() *keyring.Status {
	return fixture.Must(s.node.LocalKeyring(s.Context()))(s)
}

// voteGrace returns the new file that each change of the grace period brings, as an erasure does.
func (s keyringService) voteGrace(seconds uint64) (current keyring.Name) {
	s.runSection("## Switch erasure on", "7d", fmt.Sprint(seconds, "s"),
		"concordat gov vote ", "concordat gov vote --accept GraceShort,KeyringPublic ", "--vote", "--vote --accept GraceShort,KeyringPublic")
	for _, o := range s.orgs {
		node := o.Client()
		service.Wait(s, "the node of "+o.Name+" serves the new file", func() bool {
			if status, err := node.LocalKeyring(s.Context()); err == nil && status.Current != nil {
				current = *status.Current
				return current.Grace == seconds
			}
			return false
		})
	}
	return current
}

// awaitReport waits until a member has reported these files. The last is the current one.
func (s keyringService) awaitReport(o *orgs.Org, files ...keyring.Name) {
	s.Helper()
	id := service.CertID(s, fixture.File(s, o.Path("member_cert.pem")))
	service.RetryUntil(s, "the report of "+o.Name, func() error {
		members := s.status().Members
		i := slices.IndexFunc(members, func(m keyring.MemberStatus) bool {
			return m.MemberID == id
		})
		if r := members[i].Report; r == nil || r.Current != files[len(files)-1] ||
			!slices.Equal(r.Files, files) {
			return fmt.Errorf("it is %v, want %v", r, files)
		}
		return nil
	})
}

// awaitOnly waits until a copy has one file, which verifies.
func (s keyringService) awaitOnly(dir string, want keyring.Name) {
	s.Helper()
	service.Wait(s, dir+" has only "+want.String(), func() bool {
		files, _ := os.ReadDir(filepath.Join(dir, "keyring"))
		content, _ := os.ReadFile(filepath.Join(dir, "keyring", want.String()))
		name, _ := keyring.Verify(content)
		return len(files) == 1 && name == want
	})
}

func TestCopiesOfTheKeyring(t *testing.T) {
	list := orgs.Found(t, orgs.WithFlags("--closed=false")) // copies without a key count too
	alice, bob, carol := list[0], list[1], list[2]
	s, folder := keyringService{t, list, alice.Client()}, alice.Path("../backup")
	bucket, cert := newStore(t).target("x"), alice.Path("ca_cert.pem")
	from := []string{"--url", "https://" + alice.Address}
	alice.Run("concordat gov report-keyring --none").Exits(4).PrintsStderr("set_erasure")
	_, err := os.Stat(alice.Path("follower/keyring"))
	fixture.Fails(t, err, os.ErrNotExist, "a folder before the vote")

	first := s.voteGrace(2)
	for _, o := range list {
		s.awaitReport(o, first)
	}
	s.runSection("## Back it up")
	s.runSection("## Report your copies")
	alice.Run("concordat gov report-keyring ../unmounted").Exits(1)
	s.reportWithOfflineKey(bob)
	signed := append(slices.Clip(from), "--label", "bucket", "--reader-key", bob.Path("follower_privk.pem"))
	bucket.mustRun(t, "run", cert, signed...)
	s.checkStrangers(first)
	firstFile := fixture.File(t, folder, "keyring", first.String())
	s.runPreviousRelease(folder, from)
	s.awaitOnly(folder, first)

	// Alice has declared a copy, and Carol's node stops with its file.
	carol.Node.Signal(os.Interrupt)
	carol.Node.WaitExit()
	s.orgs = list[:2]
	second := s.voteGrace(1)
	s.awaitReport(bob, second)
	for _, o := range []*orgs.Org{alice, carol} {
		s.awaitOnly(o.Path("follower"), second)
		s.awaitReport(o, first, second)
	}
	fixture.Check(t, os.RemoveAll(carol.Path("node/keyring")))
	s.awaitReport(carol, second)
	fixture.Write(t, bob.Path("follower/keyring/"+second.String()), firstFile)
	s.awaitOnly(bob.Path("follower"), second)

	// The nodes wait for the backup in the folder until it is retired.
	bucket.mustRun(t, "run", cert, signed...)
	fixture.SlicesEqual(t, s.status().Nodes[0].BackupFiles, []keyring.Name{first, second})
	alice.Run("concordat backup retire ../backup").Exits(4).PrintsStderr("still has files")
	fixture.Check(t, os.RemoveAll(alice.Path("../restored/keyring")))
	fixture.Check(t, os.RemoveAll(alice.Path("../backup/keyring")))
	s.runSection("## Give up a copy")
	s.awaitReport(alice, second)
	fixture.SlicesEqual(t, s.status().Nodes[0].BackupFiles, []keyring.Name{second})
	alice.Run("concordat backup retire --label bucket").Exits(4).PrintsStderr("has no backup")
	bob.Run("concordat backup retire --label bucket").Exits(0).Prints("no longer wait")
	fixture.Equal(t, len(s.status().Nodes[0].BackupFiles), 0)
	alice.Run("concordat backup verify ../backup").Exits(4).Prints("LOSES all sealed values")
	alice.Run("concordat backup run ../backup").Exits(0)

	// Files expire without a source, and a follower that cannot report takes none.
	orgs.CutPower(list)
	for _, dir := range []string{folder, alice.Path("follower")} {
		fixture.Write(t, filepath.Join(dir, "keyring", first.String()), firstFile)
	}
	alice.Run("concordat backup verify ../backup").Exits(0).Prints(first.String() + " has EXPIRED")
	alice.Run("concordat backup run ../backup --ledger gone").Exits(1)
	alice.Run("concordat follow --once").Exits(3)
	alice.Run("concordat follow follower/ledger --uncommitted --into second --once --feed -").
		Exits(0).Prints(keyring.GenerationKey)
	for _, dir := range []string{folder, alice.Path("follower")} {
		s.awaitOnly(dir, second)
	}
	alice.Run("concordat backup verify second").Exits(4).PrintsStderr("needs a keyring")
	fixture.Check(t, os.Rename(filepath.Join(folder, "keyring"), alice.Path("second/keyring")))
	alice.Run("concordat follow status second").Prints("defeats later erasures")
	alice.Run("concordat follow follower/ledger --uncommitted --into second --once").
		Exits(0).PrintsStderr(second.String())
}

// checkStrangers shows that only an organisation's key adds a backup, or withdraws one.
func (s keyringService) checkStrangers(current keyring.Name) {
	alice, stranger := s.orgs[0], orgs.New(s, "stranger")[0]
	at := " https://" + alice.Address + " --service-cert " + alice.Path("ca_cert.pem")
	stranger.Run("concordat follow" + at + " --into audit --once --allow virtual").Exits(0)
	stranger.Run("concordat follow" + at + " --into signed --once --allow virtual --member-cert " +
		alice.Path("member_cert.pem") + " --member-key " + alice.Path("member_privk.pem")).Exits(0)
	fixture.SlicesEqual(s, fixture.Must(filepath.Glob(stranger.Path("*/keyring")))(s), nil)
	alice.Run("concordat backup run ../other --reader-key ../bob/follower_privk.pem").
		Exits(0).PrintsStderr("cannot report")
	for _, key := range []string{"", " --reader-key " + s.orgs[1].Path("operator_privk.pem")} {
		stranger.Run("concordat backup run copy --url" + at + key).Exits(0).PrintsStderr("cannot report")
		stranger.Run("concordat backup retire --label bucket --url" + at + key).
			Exits(0).PrintsStderr("withdraws no")
	}
	fixture.Fails(s, s.node.ReportBackupKeyring(s.Context(), "bucket", keyring.Report{Current: current}),
		"Only the key of a member or of its follower")
	backups := 0
	for _, m := range s.status().Members {
		backups += len(m.Backups)
	}
	fixture.Equal(s, backups, 2, "the folder and the bucket")
}

// reportWithOfflineKey signs a report outside the command, as a vault does.
func (s keyringService) reportWithOfflineKey(o *orgs.Org) {
	var digest struct{ Value []byte }
	o.Run("concordat gov report-keyring --none --prepare report.cose").Exits(0).Decode(&digest)
	fixture.Write(s, o.Path("digest"), digest.Value)
	signature := fixture.Must(exec.CommandContext(s.Context(), "openssl", "pkeyutl", "-sign",
		"-inkey", o.Path("member_privk.pem"), "-in", o.Path("digest")).Output())(s)
	fixture.Write(s, o.Path("signature"), base64.StdEncoding.EncodeToString(signature))
	o.Run("concordat gov report-keyring --finish report.cose --signature signature").
		Exits(0).Prints("reported 1 file of the keyring")
}

// runPreviousRelease has that release continue and verify a backup with a keyring.
func (s keyringService) runPreviousRelease(folder string, from []string) {
	released := service.ReleasedBinary(s)
	for _, args := range [][]string{append([]string{"run"}, from...), {"verify"}} {
		args = append(args, folder, "--service-cert", s.orgs[0].Path("node/service_cert.pem"))
		out, err := exec.CommandContext(s.Context(), released,
			append([]string{"backup"}, args...)...).CombinedOutput()
		fixture.NoError(s, err, args, string(out))
	}
}
