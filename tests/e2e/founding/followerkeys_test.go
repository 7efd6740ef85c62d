//go:build integration

package founding

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

const needsVotingKey = "this takes the member's voting key"

// takeKeysAway moves the voting key and the recovery key out of a folder. It returns the flag that
// names the voting key.
func takeKeysAway(t *testing.T, o *orgs.Org) string {
	t.Helper()
	safe := t.TempDir()
	for _, name := range []string{"member_privk.pem", "member_enc_privk.pem"} {
		fixture.Check(t, os.Rename(o.Path(name), filepath.Join(safe, name)))
	}
	return " --member-key " + filepath.Join(safe, "member_privk.pem")
}

func waitSignsWith(t *testing.T, o *orgs.Org, key string) {
	t.Helper()
	service.RetryUntil(t, "the follower of "+o.Name+" signs with "+key, func() error {
		s, err := memdir.In(o.Path("follower")).Status()
		if err == nil && s.SignsWith != key {
			err = fmt.Errorf("it signs with %q", s.SignsWith)
		}
		return err
	})
}

func memberID(t *testing.T, o *orgs.Org) string {
	return fixture.Must(client.MemberIDOf(fixture.File(t, o.Path("member_cert.pem"))))(t)
}

// stolenKey is a copy of a follower's key, with the certificate that anybody can read.
type stolenKey struct {
	*client.Member
	flags, member, service string
}

func stealKey(t *testing.T, o *orgs.Org) *stolenKey {
	t.Helper()
	member := memberID(t, o)
	status := fixture.Must(o.Client().FollowerKey(t.Context(), member))(t)
	key := fixture.File(t, o.Path("follower_privk.pem"))
	return &stolenKey{
		fixture.Must(client.NewMember([]byte(status.Cert), key))(t),
		" --member-cert " + fixture.Save(t, "cert.pem", status.Cert) +
			" --member-key " + fixture.Save(t, "key.pem", string(key)),
		member, status.Service,
	}
}

func (k *stolenKey) checkIn(t *testing.T, at *orgs.Org) error {
	said := witness.CheckIn{Seqno: 1, Service: k.service}
	seal := fixture.Must(k.Seal(t.Context(), cose.TypeCheckIn, said.Marshal()))(t)
	return at.Client().CheckIn(t.Context(), k.member, seal.Message, true)
}

func (k *stolenKey) waitRefused(t *testing.T, at *orgs.Org) {
	t.Helper()
	service.Wait(t, "the key is refused", func() bool {
		err := k.checkIn(t, at)
		return err != nil && strings.Contains(err.Error(), "not a known member")
	})
}

func propose(o *orgs.Org, line string) (id string) {
	return strings.TrimSpace(o.Run(line + " --vote --output id").Exits(0).Out)
}

func TestVotingKeysStayOffline(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob, carol := list[0], list[1], list[2]
	keyOf := map[*orgs.Org]string{}
	for _, o := range list {
		waitSignsWith(t, o, follow.SignsWithOwnKey)
		keyOf[o] = takeKeysAway(t, o)
	}
	orgs.CutPower(list)
	for _, o := range list {
		o.StartUp()
	}
	checkOpen(t, list, 1)
	service.Wait(t, "the next power cut needs no person", func() bool {
		return strings.Contains(alice.Run("concordat status").Out, "needs no person")
	})
	checkCommandsWithoutKey(t, bob)

	thief := stealKey(t, bob)
	fixture.Check(t, thief.checkIn(t, alice))
	id := propose(alice, "concordat gov new trigger_snapshot"+keyOf[alice])
	for _, line := range []string{
		"gov vote " + id, "gov withdraw " + id, "gov new trigger_snapshot --vote", "gov activate",
		"gov new remove_follower_keys --dry-run", "gov expel alice",
	} {
		alice.Run("concordat " + line + thief.flags).Exits(exitError).PrintsStderr("not a known member")
	}
	bob.Run("concordat gov follower-key" + keyOf[bob]).Exits(0).Prints("committed")
	thief.waitRefused(t, alice)
	next := stealKey(t, bob)
	service.Wait(t, "the follower changes to the new key", func() bool {
		root, err := memdir.In(bob.Path("follower")).Root()
		return err == nil && root.Member == next.member && root.Follower == next.ID
	})

	leaver := stealKey(t, carol)
	fixture.Check(t, leaver.checkIn(t, alice))
	bob.Run("concordat gov vote " + propose(alice, "concordat gov expel carol"+keyOf[alice]) +
		keyOf[bob]).Exits(0).Prints("Accepted")
	leaver.waitRefused(t, alice)
	alice.Run("concordat ledger show follower/ledger --governance --replay").Exits(0).
		Prints("it signs with its own key", "for its follower")
}

// These are the steps of KEYS.md for a thief who has had the follower's file key and its folder.
func TestAFollowerBeginsAgainAfterATheft(t *testing.T) {
	t.Parallel()
	alice := orgs.Found(t)[0]
	stolen := map[string]string{}
	for _, name := range []string{"follower.key", "follower_privk.pem"} {
		stolen[name] = string(fixture.File(t, alice.Path(name)))
	}
	alice.Follower.Kill()
	for _, name := range []string{"follower", "follower.key"} {
		fixture.Check(t, os.Rename(alice.Path(name), filepath.Join(t.TempDir(), name)))
	}
	alice.StartFollower()
	alice.Run("concordat gov follower-key").Exits(0)
	waitSignsWith(t, alice, follow.SignsWithOwnKey)
	awaitStatus(t, alice, "all is well", "2 of 3 followers")
	for name, old := range stolen {
		fixture.Equal(t, string(fixture.File(t, alice.Path(name))) == old, false, name)
	}
}

// Without a certificate authority, the folder that is moved away has the trusted certificate.
func TestAFollowerBeginsAgainWithoutAnAuthority(t *testing.T) {
	t.Parallel()
	alice := orgs.Found(t, orgs.By(orgs.New(t, "alice")...))[0]
	alice.Run("concordat gov new remove_certificate_authority --vote").Exits(0)
	alice.Follower.Kill()
	keepOnly(t, alice, append(threeKeys, "node")...)
	alice.LoseHome()
	// A member of a service that was founded by hand gets its folder in this way.
	alice.Run("concordat join https://" + alice.Address + " --yes").Exits(0)
	settings := string(fixture.File(t, alice.Path(profile.FolderFile)))
	fixture.Contains(t, settings, "follower/service_cert.pem")

	fixture.Check(t, os.RemoveAll(alice.Path("follower")))
	fixture.Check(t, os.RemoveAll(alice.Path("follower.key")))
	fixture.Check(t, os.Mkdir(alice.Path("follower"), 0o755))
	fixture.Write(t, alice.Path("follower/service_cert.pem"),
		fixture.File(t, alice.Path("node/service_cert.pem")))
	alice.StartFollower()
	alice.Run("concordat gov follower-key").Exits(0)
	waitSignsWith(t, alice, follow.SignsWithOwnKey)
}

// checkCommandsWithoutKey runs in a folder from which the member's keys were taken.
func checkCommandsWithoutKey(t *testing.T, o *orgs.Org) {
	t.Helper()
	for _, line := range []string{
		"gov show", "gov members", "gov activate --dry-run", "gov new trigger_snapshot",
		"gov constitution --upgrade", "roots check", "backup run backup", "upgrade plan",
		"join " + invitation, "join https://" + o.Address, "login " + o.Name,
	} {
		o.Run("concordat " + line).Exits(0)
	}
	o.Run("concordat follow status").Prints("it signs with its own key")
	console := o.Start("concordat console")
	console.WaitOutput("http://127.0.0.1")
	console.Kill()
	for _, line := range []string{
		"gov new trigger_snapshot --vote", "gov follower-key", "gov activate", "recover approve",
	} {
		r := o.Run("concordat " + line).Exits(exitError).PrintsStderr(needsVotingKey)
		fixture.Equal(t, strings.Count(r.Errs, "\n"), 1, r.Errs)
	}
}

// A service whose constitution lacks the rule is as one of an earlier release. Bob's follower goes
// on with his voting key, and it takes his and the newcomer's to open the service again.
func TestARunningServiceGivesFollowersKeys(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob")
	alice, bob := list[0], list[1]
	older := regexp.MustCompile(`(?s)// Keys of followers.*?\n}\n`).
		ReplaceAllString(constitution.Development(), "")
	alice.Run(foundLine(alice) + " --constitution " + fixture.Save(t, "older.js", older)).Exits(0)
	alice.StartUp()
	bob.Run(joinLine(bob)).Exits(0)
	bob.StartUp()
	for _, o := range list {
		o.WaitFollowing()
		waitSignsWith(t, o, follow.SignsWithVotingKey)
	}
	alice.Run("concordat gov follower-key").Exits(exitRefused).PrintsStderr("set_follower_keys")
	fixture.Equal(t, exists(alice.Path("follower_privk.pem.new")), false)
	text := fixture.Save(t, "newer.js", alice.Run("concordat gov constitution --upgrade").Exits(0).Out)
	bob.Run("concordat gov vote " + propose(alice, "concordat gov new set_constitution --file "+text)).Exits(0)
	orgs.RunPage(t, list, manual.Read(t, "GOVERN.md").Section(t, "### In a running service"))
	waitSignsWith(t, alice, follow.SignsWithOwnKey)

	dave := initMembers(t, "dave")[0]
	admitted := alice.Run("concordat gov admit " + dave.Path("dave.card") + " --vote").Exits(0)
	bob.Run("concordat gov vote " + regexp.MustCompile(`(?m)^[0-9a-f]{64}`).FindString(admitted.Out)).Exits(0)
	told := regexp.MustCompile(`--fingerprint \S+`).FindString(admitted.Out + admitted.Errs)
	dave.Run("concordat join https://" + alice.Address + " " + told + " --address " + dave.Address).
		Exits(0).PrintsStderr("a key of its own")
	takeKeysAway(t, dave)
	dave.StartUp()
	waitSignsWith(t, dave, follow.SignsWithOwnKey)
	list = append(list, dave)
	service.Wait(t, "the next power cut needs no person", func() bool {
		return strings.Contains(alice.Run("concordat status").Out, "3 of 3 alive")
	})

	alice.Run("concordat gov follower-key --remove").Exits(0)
	takeKeysAway(t, alice)
	orgs.CutPower(list)
	alice.StartNode()
	alice.Follower = alice.Start("concordat follow --alert-after 1s")
	bob.StartUp()
	dave.StartUp()
	for _, o := range []*orgs.Org{bob, dave} {
		o.Follower.WaitOutput("the service was recovered at")
	}
	alice.Follower.WaitOutput("can neither check in nor approve")
}

// The flag's file is replaced only if it has the follower's own key, of this or an earlier release.
func TestANewFollowerKeyReplacesNoOtherKey(t *testing.T) {
	t.Parallel()
	alice := orgs.FoundAlone(t)
	const line = "concordat gov follower-key --follower-key "
	alice.Run("concordat keygen --name own").Exits(0)
	for _, name := range []string{
		"member_privk.pem", "member_enc_privk.pem", "operator_privk.pem", "own_privk.pem", "follower.key",
	} {
		before := fixture.File(t, alice.Path(name))
		alice.Run(line + name).Exits(exitUsage).PrintsStderr("Nothing was sent or changed")
		fixture.SlicesEqual(t, fixture.File(t, alice.Path(name)), before, name)
	}
	// By the name of the follower's folder, its key would be the member's or the operator's.
	for _, name := range []string{"member", "operator"} {
		alice.Run("concordat follow https://" + alice.Address + " --once --allow virtual --into " + name).Exits(0)
		alice.Run("concordat login " + name + " --memory " + name + " --url https://" + alice.Address +
			" --service-cert ca_cert.pem --member-cert member_cert.pem --member-key member_privk.pem").Exits(0)
		alice.Run("concordat gov follower-key --profile "+name).Exits(exitUsage).
			PrintsStderr(name+"_privk.pem", "Nothing was sent or changed")
	}
	fixture.Write(t, alice.Path("operator_privk.pem.new"), string(fixture.File(t, alice.Path("own_privk.pem"))))
	alice.Run(line + "operator_privk.pem own_cert.pem").Exits(exitUsage).PrintsStderr("Nothing was sent")
	alice.Run("concordat gov follower-key own_cert.pem").Exits(0)
	alice.Run(line + "own_privk.pem").Exits(0) // the ledger names it
	alice.Run("concordat gov follower-key --remove").Exits(0)
	alice.Run(line + "own_privk.pem").Exits(0) // this command made it
	fixture.Write(t, alice.Path("follower_privk.pem"), string(fixture.File(t, alice.Path("operator_privk.pem"))))
	alice.Run(line + "follower_privk.pem").Exits(0) // it lies beside the follower's folder
}
