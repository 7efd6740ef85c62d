//go:build integration

// Package servers tests organisations whose roles run from exports, each on a machine of its own.
package servers

import (
	"archive/zip"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

const exportAdvice = "concordat systemd export"

// await repeats a line until it succeeds and prints a text.
func await(t *testing.T, o *orgs.Org, line, text string) {
	t.Helper()
	service.RetryUntil(t, line+" prints "+text, func() error {
		if r := o.Run(line); r.Code != 0 || !strings.Contains(r.Out, text) {
			return fmt.Errorf("it exits with %d:\n%s%s", r.Code, r.Out, r.Errs)
		}
		return nil
	})
}

// moveAlone founds a closed service of one node, and takes it to its servers.
func moveAlone(t *testing.T) (*orgs.Org, *orgs.Servers) {
	alice := orgs.Found(t, orgs.By(orgs.New(t, "alice")...), orgs.WithUp(), orgs.WithFlags("--closed"))[0]
	s := alice.NewServers()
	alice.Run(exportAdvice + " --follower-address 127.0.0.1:1").Exits(4).PrintsStderr("stop them first")
	s.Stop("node")
	alice.Run(exportAdvice).Exits(2).PrintsStderr("--follower-address")
	s.Renew()
	await(t, alice, "concordat status", "all is well")
	return alice, s
}

var privateKey = regexp.MustCompile(`BEGIN [A-Z ]*PRIVATE KEY`)

// listKeys returns the files of an archive that have a private key.
func listKeys(t *testing.T, file string) (names []string) {
	r := fixture.Must(zip.OpenReader(file))(t)
	defer r.Close()
	for _, entry := range r.File {
		if privateKey.Match(fixture.Must(io.ReadAll(fixture.Must(entry.Open())(t)))(t)) {
			names = append(names, path.Base(entry.Name))
		}
	}
	return names
}

func TestEachRoleGetsOnlyItsKeyAndTheWorkstationKeepsNoLedger(t *testing.T) {
	t.Parallel()
	alice, s := moveAlone(t)
	for role, want := range map[string][]string{
		"node": {"operator_privk.pem"}, "backup": {"follower_privk.pem"},
		"follower": {"follower_link.json", "follower_privk.pem"},
	} {
		fixture.SlicesEqual(t, listKeys(t, alice.Path("systemd/"+role+".zip")), want, role)
	}
	for _, line := range []string{"concordat up", "concordat follow", "concordat kubernetes export -n a"} {
		alice.Run(line).Exits(2).PrintsStderr("run under systemd")
	}
	fixture.Contains(t, s.Export(), "removed follower, node/ledger", "nothing has changed")
	for _, dir := range []string{"follower", "node/ledger"} {
		fixture.Fails(t, fixture.Err(os.Stat(alice.Path(dir))), os.ErrNotExist)
	}
	alice.Run("concordat follow status").Exits(0).Prints("it signs with its own key")

	// The recovery alert of the move is acknowledged from the workstation.
	alert := regexp.MustCompile(`acknowledge DIR ([\d.]+)`)
	await(t, alice, "concordat follow status", "ALERT recovered")
	began := alert.FindStringSubmatch(alice.Run("concordat follow status").Out)[1]
	alice.Run("concordat follow acknowledge follower " + began).Exits(0)
	await(t, alice, "concordat follow status", "no alerts")
	checkLinkRefuses(t, alice)
}

// checkLinkRefuses tries the link with another key, and with its own for a file that no command
// writes.
func checkLinkRefuses(t *testing.T, o *orgs.Org) {
	link := fixture.Must(memdir.ReadLink(o.Path("follower_remote/link.json")))(t)
	post := func(cert, key []byte, body string) (*http.Response, error) {
		transport := &http.Transport{TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true,
			Certificates:       []tls.Certificate{fixture.Must(tls.X509KeyPair(cert, key))(t)},
		}}
		t.Cleanup(transport.CloseIdleConnections)
		return (&http.Client{Transport: transport}).Post("https://"+link.Address+"/memory", "",
			strings.NewReader(body))
	}
	_, err := post(fixture.File(t, o.Path("operator_cert.pem")),
		fixture.File(t, o.Path("operator_privk.pem")), "{}")
	fixture.Equal(t, err != nil, true, "the node's key")
	for _, name := range []string{"root.json", "../../follower_privk.pem", "losses/../root.json"} {
		response := fixture.Must(post([]byte(link.Cert), []byte(link.Key), `{"files": {"`+name+`": ""}}`))(t)
		body := fixture.Must(io.ReadAll(response.Body))(t)
		fixture.Contains(t, string(body), "no command may write")
		fixture.Check(t, response.Body.Close())
	}
}

func TestTrustFollowsTheLedger(t *testing.T) {
	t.Parallel()
	alice, s := moveAlone(t)
	runAsPod := func() fixture.CommandResult { // from the first export, in an empty folder
		s.LoseDisk("backup")
		s.Install("backup")
		return s.RunBackup()
	}
	ends := time.Now().Add(20 * time.Second).Truncate(time.Second)
	date := ends.UTC().Format(time.RFC3339)
	alice.Run("concordat gov new set_certificate_authority --vote --until " + date).Exits(0).
		PrintsStderr(exportAdvice)
	await(t, alice, "concordat status", exportAdvice+"`, and the lines that it prints, before "+date)
	runAsPod().Exits(0)
	time.Sleep(time.Until(ends.Add(time.Second)))
	for range 2 {
		runAsPod().Exits(0)
	}
	await(t, alice, "concordat status", exportAdvice)

	// Without an overlap, only the follower can vouch for the new authority.
	before := fixture.File(t, alice.Path("ca_cert.pem"))
	alice.Run("concordat gov new set_certificate_authority --vote").PrintsStderr(exportAdvice)
	await(t, alice, "concordat gov members", "alice")
	service.Wait(t, "the workstation has the new authority", func() bool {
		alice.Run("concordat gov members")
		return !bytes.Equal(before, fixture.File(t, alice.Path("ca_cert.pem")))
	})
	await(t, alice, "concordat status", exportAdvice)
	s.RunBackup().Fails()
	s.Export()
	s.Install("backup")
	s.RunBackup().Exits(0)
	await(t, alice, "concordat status", "all is well")
}

func TestTheWorkstationChecksARecoveryWithTheFollowersServer(t *testing.T) {
	t.Parallel()
	alice, s := moveAlone(t)
	s.Export()
	s.RunBackup().Exits(0)
	voted := alice.Run("concordat gov new trigger_snapshot --vote").Exits(0).Out
	last := regexp.MustCompile(`transaction ([\d.]+)`).FindStringSubmatch(voted)[1]
	alice.Run("concordat follow status --wait --reached " + last).Exits(0)
	s.Stop("node")
	// The backup ends before the vote, so the rest comes from the follower's ledger.
	plan := alice.Run("concordat recover start " + s.BackupPlace).Exits(0).Out
	kept := regexp.MustCompile(`keeps all transactions up to ([\d.]+)`).FindStringSubmatch(plan)[1]
	seqno := func(id string) uint64 { return fixture.Must(ledger.ParseTxID(id))(t).Seqno }
	fixture.Equal(t, seqno(kept) >= seqno(last), true, kept, last)

	// A copy of the folder that knows no follower can begin that recovery.
	rival := orgs.New(t, "alice")[0]
	for _, name := range []string{"member_privk.pem", "member_enc_privk.pem", "operator_privk.pem"} {
		fixture.Write(t, rival.Path(name), fixture.File(t, alice.Path(name)))
	}
	rival.Run("concordat recover start --no-start " + s.BackupPlace).Exits(0)
	rival.StartNode()
	rival.Node.WaitOutput("the public ledger is read")

	s.Stop("follower")
	alice.Run("concordat recover approve --yes --accept SilentNodes").Exits(3).PrintsStderr("your follower does not answer")
	alice.Run("concordat recover approve --yes --accept SilentNodes " + s.BackupPlace).Exits(4).PrintsStderr("--accept-loss")
	s.Start("follower")
	alice.Follower.WaitOutput("serving the member's commands")
	refusal := alice.Run("concordat recover approve --yes --accept SilentNodes").Exits(4).PrintsStderr("are missing").Errs
	flag := regexp.MustCompile(`--accept-loss [\d.]+`).FindString(refusal)
	alice.Run("concordat recover approve --yes --accept SilentNodes " + flag).Exits(0).Prints("the service is open")
	await(t, alice, "concordat status", "your follower remembers")
}

func TestAServiceIsFoundedOnItsServers(t *testing.T) {
	t.Parallel()
	alice := orgs.New(t, "alice")[0]
	s := alice.NewServers()
	alice.Run("concordat init member alice").Exits(0)
	alice.Run("concordat init service alice.card --address " + alice.Address).Exits(0)
	s.Renew()
	alice.Run("concordat join accepted.json --wait").Exits(0).Prints(exportAdvice)
	s.Export()
	s.Install("backup")
	s.RunBackup().Exits(0)
	await(t, alice, "concordat follow status", "it signs with its own key")
	await(t, alice, "concordat status", "all is well")
}
