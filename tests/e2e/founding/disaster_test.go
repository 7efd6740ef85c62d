//go:build integration

package founding

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

var threeKeys = []string{"member_privk.pem", "member_enc_privk.pem", "operator_privk.pem"}

// keepOnly empties an organisation's folder, apart from some files.
func keepOnly(t *testing.T, o *orgs.Org, names ...string) {
	for _, e := range fixture.Must(os.ReadDir(o.Dir))(t) {
		if !slices.Contains(names, e.Name()) {
			fixture.Check(t, os.RemoveAll(o.Path(e.Name())))
		}
	}
}

// encryptKeys gives keys a passphrase as KEYS.md says, and returns the flag that supplies it.
func encryptKeys(t *testing.T, o *orgs.Org, names ...string) (flag string) {
	flag = " --passphrase-file " + fixture.Save(t, "passphrase", "a long sentence\n")
	for _, name := range names {
		o.Run("concordat encrypt-key " + name + " copy.pem" + flag).Exits(0)
		fixture.Check(t, os.Rename(o.Path("copy.pem"), o.Path(name)))
	}
	return flag
}

// The offline copies have a passphrase, which no node can ask for, and all machines are new.
func TestEncryptedKeysRecoverOnNewMachines(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob := list[0], list[1]
	alice.Run("concordat backup run ../backup").Exits(0)
	orgs.CutPower(list)
	passphrase, flags := map[*orgs.Org]string{}, map[*orgs.Org]string{}
	for _, o := range list[:2] {
		keepOnly(t, o, threeKeys...)
		o.LoseHome()
		o.Address = orgs.New(t, "machine")[0].Address
		passphrase[o] = encryptKeys(t, o, threeKeys...)
		flags[o] = passphrase[o] + " --address " + o.Address
	}
	alice.Start("concordat recover start ../backup" + flags[alice]).
		WaitOutput("the public ledger is read")
	const approve = "concordat recover approve --yes --accept SilentNodes ../backup"
	first := alice.Start(approve + flags[alice])
	bob.Run(approve + flags[bob] + " --url https://" + alice.Address).Exits(0).
		Prints("the service is open")
	fixture.Equal(t, first.WaitExit(), 0)
	bob.Run("concordat gov follower-key" + passphrase[bob]).Exits(0) // as `recover approve` says
	bob.StartUp()
	bob.Node.WaitOutput("this node is part of the service")
	waitSignsWith(t, bob, follow.SignsWithOwnKey)
	awaitOutput(t, bob, "concordat ledger verify node/ledger --service-cert ca_cert.pem",
		"the ledger is valid")
}

// No node runs, so each command would wait for ever if it needed the passphrase only afterwards.
func TestJoinAsksForAPassphraseBeforeItWaits(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "bob")
	alice, bob := list[0], list[1]
	for _, o := range list {
		o.Run("concordat init member " + o.Name).Exits(0)
	}
	alice.Run(foundLine(alice)).Exits(0)
	encryptKeys(t, bob, "operator_privk.pem")
	byURL := "concordat join https://" + alice.Address + " --fingerprint " + strings.Repeat("0", 40) +
		" --address " + bob.Address
	for _, line := range []string{joinLine(bob), byURL} {
		bob.Run(line+" --wait").Fails().PrintsStderr("operator_privk.pem", "--passphrase-file")
	}
}

// The service is closed, and only the node's copy of the operator's key has no passphrase.
func TestABackupNeedsNoPassphrase(t *testing.T) {
	t.Parallel()
	alice := orgs.Found(t, orgs.By(orgs.New(t, "alice")...), orgs.WithFlags("--closed"))[0]
	encryptKeys(t, alice, threeKeys...)
	fixture.Check(t, os.Remove(alice.Path("follower_privk.pem")))
	alice.Run("concordat backup run ../backup").Exits(0)
}

// The new keys get a passphrase before the switch, and the node must still restart by itself.
func TestARotationGivesTheNodeAKeyWithoutAPassphrase(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	bob := list[1]
	id := regexp.MustCompile(`(?m)^[0-9a-f]{64}`).FindString(
		bob.Run("concordat gov rotate --vote").Exits(0).Out)
	flag := encryptKeys(t, bob, "new-keys/operator_privk.pem")
	bob.Run("concordat gov switch-keys --wait").Fails().PrintsStderr("passphrase") // before the vote
	awaitOutput(t, list[2], "concordat gov show "+id, "Open")
	list[2].Run("concordat gov vote " + id).Exits(0)
	bob.Run("concordat gov switch-keys --wait" + flag).Exits(0)
	fixture.Contains(t, string(fixture.File(t, bob.Path("operator_privk.pem"))), "ENCRYPTED")
	bob.Node.Signal(syscall.SIGTERM)
	bob.Node.WaitExit()
	bob.StartNode()
	bob.Node.WaitOutput("this node is part of the service")
}

// Alice and Bob have kept their three keys, and Carol the folder of `init member`.
func TestAllDisksAreLost(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "bob", "carol")
	alice, bob, carol := list[0], list[1], list[2]
	page, kept := manual.Read(t, "DEPLOY.md"), t.TempDir()
	founded := page.Section(t, "## Found a service")
	makeKeys := founded.Steps()[0]
	orgs.RunStep(t, list, makeKeys)
	fixture.Check(t, exec.Command("cp", "-a", carol.Dir, kept).Run())
	for _, o := range list {
		o.UsesUp = true
	}
	orgs.RunPage(t, list, founded.Replace(makeKeys.Script, "# alice\n"))
	orgs.RunPage(t, list, page.Section(t, "## Deploy your app"))
	alice.Run("concordat backup run ../backup").Exits(0)
	checkAnchor(t, alice)
	steps := manual.Read(t, "RECOVER.md").Section(t, "## Survive the loss of all disks").Steps()
	start, approve := strings.Split(steps[0].Script, "\n")[1], strings.Split(steps[1].Script, "\n")[1]
	alice.Run(start).Exits(exitRefused).PrintsStderr("still answers")
	authority := string(fixture.File(t, alice.Path("ca_cert.pem")))

	orgs.CutPower(list)
	keepOnly(t, alice, append(threeKeys, "dave_cert.pem", "dave_privk.pem", "receipt.json")...)
	keepOnly(t, bob, threeKeys...)
	fixture.Check(t, os.RemoveAll(carol.Dir))
	fixture.Check(t, os.Rename(filepath.Join(kept, "carol"), carol.Dir))
	alice.Run(start + " --at-least 9.999").Exits(exitRefused).PrintsStderr("9.999 was committed")
	interrupted := alice.Start(start)
	interrupted.WaitOutput("the public ledger is read")
	interrupted.Kill()

	alice.StartUp() // which obeys the instruction that the folder still has
	alice.Node.WaitOutput("the public ledger is read")
	first := alice.Start(approve)
	const newKey = "concordat gov follower-key"
	bob.Run(approve).Exits(0).Prints("the service is open", newKey).
		PrintsStderr("cannot tell what came later", "every node proves to run")
	fixture.Equal(t, first.WaitExit(), 0)
	fixture.Contains(t, first.Output(), newKey)
	carol.Run(approve).Exits(0).Prints("nothing to approve", newKey)
	orgs.RunStep(t, list, steps[2])
	awaitStatus(t, bob, "3 of 3 alive", "needs no person", newKey)
	for _, o := range list { // the page's last step: do what `recover approve` has listed
		o.Run(newKey).Exits(0)
	}
	for _, o := range list {
		awaitStatus(t, o, "all is well", "3 of 3 alive", "needs no person")
	}

	fixture.Equal(t, string(fixture.File(t, alice.Path("node/instruction"))), "none\n")

	orgs.CutPower(list)
	alice.Run(start).Exits(exitRefused).PrintsStderr("a later service")
	orgs.RunPage(t, list, page.Section(t, "## Survive a power cut"))
	checkOpen(t, list, 2)
	orgs.RunPage(t, list, page.Section(t, "## Verify a receipt"))
	fixture.Equal(t, string(fixture.File(t, alice.Path("ca_cert.pem"))), authority)
}

// editedLedger is a ledger in which one text has taken the place of another.
type editedLedger struct {
	*follow.Folder
	was, is []byte
}

func (l editedLedger) Entries(ctx context.Context, from ledger.Seqno, limit int) ([]byte, error) {
	run, err := l.Folder.Entries(ctx, from, limit)
	return bytes.ReplaceAll(run, l.was, l.is), err
}

// checkAnchor shows that a member's key accepts only the ledger that it has signed.
func checkAnchor(t *testing.T, o *orgs.Org) {
	o.Run("concordat backup restore ../backup ../restored").Exits(0)
	files := &follow.Folder{Dirs: []string{o.Path("../restored/ledger")}, Uncommitted: true}
	keyOf := func(name string) string {
		return keys.CertKeyID(fixture.Must(keys.ParseCertPEM(fixture.File(t, o.Path(name))))(t))
	}
	member, serviceCert := keyOf("member_cert.pem"), fixture.File(t, o.Path("service_cert.pem"))
	found := fixture.Must(founding.FindAcknowledged(t.Context(), files, member))(t)
	fixture.Equal(t, string(found), string(serviceCert))

	line := bytes.Split(serviceCert, []byte("\n"))[3]
	for why, edited := range map[string]editedLedger{
		"not the ledger that you signed": {files, line, bytes.ToUpper(line)},
		"never became active":            {files, []byte(`"cose_sign1_req":"0`), []byte(`"cose_sign1_req":"1`)},
	} {
		_, err := founding.FindAcknowledged(t.Context(), edited, member)
		fixture.Equal(t, errors.Is(err, founding.ErrRefused), true, why, err)
		fixture.Contains(t, err.Error(), why)
	}
	_, err := founding.FindAcknowledged(t.Context(), files, keyOf("dave_cert.pem"))
	fixture.Equal(t, errors.Is(err, founding.ErrRefused), true, err)
}
