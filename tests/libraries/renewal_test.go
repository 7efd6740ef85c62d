//go:build integration

package libraries

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// renewalOf has a command of each library. Its further arguments are the URL, the trusted file,
// and the files of a certificate and its key. It prints each answer, and ends at the first failure.
var renewalOf = map[string]string{
	"go":           "bin/renewal",
	"python":       "venv/bin/python -I renewal.py sync",
	"python-async": "venv/bin/python -I renewal.py async",
	"node":         "node renewal.mjs",
}

const (
	callerMetadata = `{"endpoints": {"/call": {"post": {"js_module": "m.js", "js_function": "call",
		"mode": "readwrite", "authn_policies": ["org_cert"], "idempotency_key": true}}}}`
	callerModule = `export function call({ caller: { id, account, subject } }) {
		ccf.kv.calls.set(ccf.strToBuf(account), ccf.strToBuf(id));
		return { body: [id, account, subject].join(" ") };
	}`
)

// These scripts run cfssl as an organisation's authority. It names a holder only by a host, writes
// the files in place, and gives its lists no numbers.
const (
	foundAuthority = `echo '{"CN": "North root", "key": {"algo": "ecdsa", "size": 256}}' |
		cfssl gencert -initca - | cfssljson -bare ca`
	issueCertificate = `echo '{"hosts": ["'$0'.north.example"], "key": {"algo": "ecdsa", "size": 256}}' |
		cfssl gencert -ca ca.pem -ca-key ca-key.pem - | cfssljson -bare $0`
	revokeSerial = `echo $0 >> serials; cfssl gencrl serials ca.pem ca-key.pem | base64 -d > list`
)

type authority struct {
	*service.Service
	dir string
}

func (a authority) run(script, argument string) {
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", script, argument)
	cmd.Dir = a.dir
	output, err := cmd.CombinedOutput()
	fixture.Check(a, err, string(output))
}

// issue returns the id and the serial number of a holder's new certificate.
func (a authority) issue(holder string) (id, serial string) {
	a.run(issueCertificate, holder)
	cert := fixture.Must(keys.ParseCertPEM(fixture.File(a, a.dir, holder+".pem")))(a)
	return keys.CertID(cert.Raw), cert.SerialNumber.String()
}

func (a authority) revoke(serial string) {
	a.run(revokeSerial, serial)
	service.Send(a, a.HTTP(""), "POST", a.Leader().URL+"/gov/service/authorities/north:revoke", nil,
		string(fixture.File(a, a.dir, "list"))).Must(200).IsJSON(`{"revoked":1}`)
}

func runRenewals(t *testing.T, programs []*program) {
	if _, err := exec.LookPath("cfssl"); err != nil {
		fixture.Missing(t, "cfssl")
	}
	a := authority{dir: t.TempDir(), Service: service.Start(t, service.Options{
		Nodes: 1, App: service.WriteApp(t, callerMetadata, callerModule), Bare: true,
	})}
	a.run(foundAuthority, "")
	a.Pass(service.Action{Name: "set_organisation_authority",
		Args: service.Args{"name": "north", "certs": string(fixture.File(t, a.dir, "ca.pem"))}})
	holders := map[string]string{}
	for _, installed := range programs {
		if line, ok := renewalOf[installed.name]; ok {
			p := &program{name: installed.name, dir: installed.dir, args: strings.Fields(line)}
			t.Run(p.name, func(t *testing.T) {
				account := renewAndRevoke(t, authority{a.On(t), a.dir}, p)
				fixture.Equal(t, holders[account], "", "another holder has the account")
				holders[account] = p.name
			})
		}
	}
}

// renewAndRevoke renews a running program's certificate three times. Each old one is revoked at
// once, and so is the last. It returns the account of all calls.
func renewAndRevoke(t *testing.T, a authority, p *program) (account string) {
	const callsEach = 20
	awaitCalls := func(id string) {
		service.Wait(t, "calls with "+id, func() bool {
			select {
			case <-p.exited:
				t.Fatal("a call has failed")
			default:
			}
			return strings.Count(p.log.String(), id) >= callsEach
		})
	}
	id, serial := a.issue(p.name)
	files := filepath.Join(a.dir, p.name)
	p.run(t, a.Leader().URL, a.File("service_cert.pem"), files+".pem", files+"-key.pem")
	for range 3 {
		awaitCalls(id)
		old := serial
		id, serial = a.issue(p.name)
		a.revoke(old)
	}
	awaitCalls(id)
	a.revoke(serial)
	<-p.exited
	fixture.Contains(t, p.log.String(), "401", "is revoked")

	answers := regexp.MustCompile(`(?m) (org:\S+) (\S+)$`).FindAllStringSubmatch(p.log.String(), -1)
	for _, answer := range answers {
		fixture.SlicesEqual(t, answer[1:], []string{answers[0][1], "DNS=" + p.name + ".north.example"})
	}
	t.Logf("%d calls", len(answers))
	return answers[0][1]
}
