//go:build integration

package founding

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/node/tools/govern/founding"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// awaitStatus waits until `status` prints all of some texts.
func awaitStatus(t *testing.T, o *orgs.Org, texts ...string) {
	t.Helper()
	service.RetryUntil(t, "the status of "+o.Name, func() error {
		out := o.Run("concordat status").Out
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("it lacks %q:\n%s", text, out)
			}
		}
		return nil
	})
}

func TestJoinAfterTheOpening(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "dora", "erin")
	alice, dora, erin := list[0], list[1], list[2]
	orgs.Found(t, orgs.By(alice), orgs.WithUp())
	for _, o := range list[1:] {
		o.Run("concordat init member " + o.Name).Exits(0)
	}
	authority := fixture.File(t, alice.Path("ca_cert.pem"))
	bare := "concordat join https://" + alice.Address
	join := bare + " --fingerprint " + founding.KeyFingerprint(authority)

	dora.Run(joinLine(dora)).Exits(exitRefused).PrintsStderr("gov admit")
	dora.Run(bare + " --yes").Exits(exitUsage).PrintsStderr("--fingerprint")
	early := dora.Start(join + " --wait --address " + dora.Address)
	early.WaitOutput("gov admit dora.card")
	early.Kill()

	// Members voted for Erin's certificate, but with another recovery key.
	alice.Run("concordat keygen --name other --enc-key").Exits(0)
	alice.Run("concordat gov new set_member --cert ../erin/member_cert.pem --encryption-key other_enc_pubk.pem --vote" +
		" --accept ThresholdBehind,DecryptsAlone").Exits(0)
	erin.Run(bare + " --fingerprint " + strings.Repeat("0", 40)).Exits(exitRefused)
	erin.Run(join + " --address " + erin.Address).Exits(exitRefused).PrintsStderr("another recovery key")
	fixture.Equal(t, exists(erin.Path("node")) || exists(erin.Path("follower")), false)
	checkLogin(t, erin, alice)

	// The printed line outlives a new authority, and a power cut.
	admitted := alice.Run("concordat gov admit ../dora/dora.card --vote --accept ThresholdBehind,DecryptsAlone").Exits(0)
	line := regexp.MustCompile(`concordat join .* --address `).FindString(admitted.Out + admitted.Errs)
	alice.Run("concordat gov new set_certificate_authority --vote --wait=false").Exits(0)
	alice.Node.WaitOutput("members have replaced the certificate authority")
	alice.Node.Kill()
	alice.StartUp()
	alice.Node.WaitOutput("the service was recovered at")
	for _, dir := range fixture.Must(filepath.Glob(dora.Path("follower.*")))(t) {
		fixture.Check(t, os.RemoveAll(dir)) // of the early attempt
	}
	dora.Run(line + alice.Address).Exits(exitUsage).PrintsStderr("alice's operator")
	dora.Run(line+dora.Address).Exits(0).Prints("dora (you)", "is an active member", "concordat up")
	dora.StartUp()
	awaitStatus(t, dora, "2 of 2 alive")
	dora.WaitFollowing()

	// It may be repeated, and then knows service and address.
	config := string(fixture.File(t, dora.Path("node/config.json")))
	dora.Run(line + erin.Address).Exits(exitUsage).PrintsStderr("other addresses")
	dora.Run(bare + " --fingerprint " + strings.Repeat("0", 40)).Exits(exitRefused)
	fixture.Check(t, os.Remove(dora.Path("node/config.json")))
	dora.Run(bare).Exits(0)
	fixture.Equal(t, string(fixture.File(t, dora.Path("node/config.json"))), config)
	checkBareKeys(t, bare, alice, dora, erin)
}

// checkBareKeys joins with only the three keys. They take the place of the fingerprint only for a
// member who has signed a root of that ledger.
func checkBareKeys(t *testing.T, join string, founder, active, inactive *orgs.Org) {
	withKeysOf := func(o *orgs.Org) *orgs.Org {
		bare := *o
		bare.Dir = t.TempDir()
		bare.Run(join).Fails().PrintsStderr("concordat init member")
		for _, name := range []string{"member_privk.pem", "member_enc_privk.pem", "operator_privk.pem"} {
			fixture.Check(t, os.WriteFile(bare.Path(name), fixture.File(t, o.Path(name)), 0o600))
		}
		return &bare
	}
	withKeysOf(inactive).Run(join).Exits(exitRefused).PrintsStderr("never became active")
	withNode := withKeysOf(founder) // active since before the new authority and the recovery
	fixture.Check(t, os.Mkdir(withNode.Path("node"), 0o700))
	fixture.Check(t, os.WriteFile(withNode.Path("node/config.json"),
		fixture.File(t, founder.Path("node/config.json")), 0o600))
	withNode.Run(join + " --address " + inactive.Address).Exits(exitUsage).
		PrintsStderr("other addresses")
	withNode.Run(join).Exits(0)
	rebuilt := withKeysOf(active)
	rebuilt.Run(join + " --fingerprint " + strings.Repeat("0", 40)).Exits(exitRefused)
	rebuilt.Run(join + " --address " + founder.Address).Exits(exitUsage).PrintsStderr("its node at")
	rebuilt.Run(join).Exits(0)
	for _, name := range []string{"ca_cert.pem", "node/config.json", "node/operator_cert.pem"} {
		fixture.Equal(t, string(fixture.File(t, rebuilt.Path(name))),
			string(fixture.File(t, active.Path(name))), name)
	}
}

// checkLogin logs in from a folder without a service, and then as somebody else.
func checkLogin(t *testing.T, o, founder *orgs.Org) {
	flags := " --url https://" + founder.Address + " --service-cert " + founder.Path("ca_cert.pem")
	own := o.Run("concordat login own --member-cert member_cert.pem --member-key member_privk.pem" + flags)
	fixture.Equal(t, own.Exits(0).Errs, "")
	o.Run("concordat gov members").Exits(0).Prints(founder.Name)
	o.Run("concordat login reader" + flags).Exits(0).PrintsStderr("concordat.profile.json")
}
