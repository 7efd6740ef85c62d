//go:build integration

package rival

import (
	"bytes"
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"concordat/node/tools/govern/founding"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var closedRoutes = []string{
	"GET /ledger_entries?since=1", "GET /ledger_chunk?since=1", "HEAD /ledger-chunk/ledger_1",
	"GET /ledger_chunk/committed_prefix/x", "GET /snapshot", "HEAD /snapshot/x", "GET /keyring",
	"GET /keyring_files", "GET /keyring_files/x", "GET /model_files", "GET /metrics",
	"GET /metrics/history", "GET /memory", "POST /backup:report", "POST /keyring_files:report",
}

func TestAClosedServiceAdmitsOnlyItsOwnKeys(t *testing.T) {
	list := orgs.Found(t, orgs.WithUp())
	alice, bob, carol := list[0], list[1], list[2]
	pass := func(line string) {
		const accept = " --accept ReaderAdded,StrangersRead "
		id := alice.Run("concordat gov " + line + accept + "--vote --output id").Exits(0).Out
		bob.Run("concordat gov vote" + accept + strings.TrimSpace(id)).Exits(0).Prints("Accepted")
	}
	expect := func(o *orgs.Org, name string, isAdmitted bool) {
		t.Helper()
		var identity []tls.Certificate
		if name != "" {
			identity = append(identity, fixture.Must(
				tls.LoadX509KeyPair(o.Path(name+"_cert.pem"), o.Path(name+"_privk.pem")))(t))
		}
		c := service.HTTP(t, fixture.File(t, bob.Path("ca_cert.pem")), identity)
		for _, route := range closedRoutes {
			method, path, _ := strings.Cut(route, " ")
			r := service.Send(t, c, method, "https://"+bob.Address+"/node"+path, nil, "")
			// A keyring report also gets 401 from its handler, unless it has a reporter's key.
			isShutOut := r.Status == 401 &&
				(path != "/keyring_files:report" || strings.Contains(string(r.Body), "closed"))
			fixture.Equal(t, !isShutOut, isAdmitted, name, route, r.Status)
		}
	}
	alice.Run("concordat keygen --name dave").Exits(0)
	pass("new set_user --cert dave_cert.pem")
	pass("new set_erasure")
	expect(alice, "", false)
	expect(alice, "dave", false)
	expect(carol, "member", true)
	expect(carol, "operator", true)

	stranger := "concordat follow https://" + bob.Address +
		" --profile none --service-cert ca_cert.pem --once --allow virtual --into copy"
	alice.Run(stranger).Fails().PrintsStderr("CONCORDAT_READER_KEY")
	pass("new set_reader --name dave --cert dave_cert.pem")
	alice.Run(stranger + " --reader-key dave_privk.pem").Exits(0)
	pass("new remove_reader --name dave")
	expect(alice, "dave", false)

	// Each of an organisation's keys is enough for its commands.
	files := []string{
		"follower_privk.pem", "operator_privk.pem", "node/operator_privk.pem", "member_privk.pem",
	}
	for _, name := range files {
		fixture.Check(t, os.Rename(carol.Path(name), carol.Path(name+".away")))
	}
	carol.Run("concordat backup run none").Fails().PrintsStderr("is closed to strangers")
	for _, name := range files {
		fixture.Check(t, os.Link(carol.Path(name+".away"), carol.Path(name)))
		carol.Run("concordat backup run backup").Exits(0)
		fixture.Check(t, os.Remove(carol.Path(name)))
	}
	// `kubernetes export` moves the node's folder, and its copy of the operator's key with it.
	fixture.Tree(t, carol.Path("kubernetes"), map[string]string{
		"node/operator_privk.pem": string(fixture.File(t, carol.Path("node/operator_privk.pem.away"))),
		"node/operator_cert.pem":  string(fixture.File(t, carol.Path("node/operator_cert.pem"))),
	})
	carol.Run("concordat backup run backup").Exits(0)
	fixture.Check(t, os.RemoveAll(carol.Path("kubernetes")))
	for _, name := range files {
		fixture.Check(t, os.Rename(carol.Path(name+".away"), carol.Path(name)))
	}

	// Neither a rehearsal nor a member who has kept only its keys has a profile.
	bare := orgs.New(t, "carol")[0]
	bare.Run("concordat recover rehearse " + carol.Path("backup") + " --service-cert " +
		carol.Path("ca_cert.pem") + " --member " + alice.Path("member") + " --member " +
		bob.Path("member")).Exits(0)
	for _, name := range []string{"member_privk.pem", "member_enc_privk.pem", "operator_privk.pem"} {
		fixture.Check(t, os.Link(carol.Path(name), bare.Path(name)))
	}
	authority := fixture.File(t, bob.Path("ca_cert.pem"))
	bare.Run("concordat join https://" + bob.Address + " --allow virtual --address " + bare.Address +
		" --fingerprint " + founding.KeyFingerprint(authority)).Exits(0)

	// Followers approve a recovery, also one whose key has changed, and the rule outlasts it.
	bob.Run("concordat gov follower-key").Exits(0)
	orgs.CutPower(list)
	for _, o := range list {
		o.StartUp()
	}
	bob.Run("concordat status --wait").Exits(0).Prints("Keyring:")
	expect(alice, "", false)

	pass("new set_reader --name carol --cert ../carol/member_cert.pem")
	authority = fixture.File(t, bob.Path("ca_cert.pem"))
	pass("expel carol") // on this platform she may have the key of the authority
	for _, o := range []*orgs.Org{alice, bob} {
		service.Wait(t, o.Name+" has the new authority", func() bool {
			return !bytes.Contains(fixture.File(t, o.Path("ca_cert.pem")), authority)
		})
	}
	expect(carol, "member", false)
	expect(carol, "operator", false)
	pass("new remove_closed_service")
	expect(alice, "", true)
}
