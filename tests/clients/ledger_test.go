//go:build integration

package clients

import (
	"bufio"
	"bytes"
	"crypto/x509"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

// ledgerService is a service with the built-in ledger, and two of its administrators.
type ledgerService struct {
	*drill.Service
	userFile, token string
	caFile          string // ca_cert.pem, as it was at the founding
}

func TestLedger(t *testing.T) {
	needClients(t)
	t.Parallel()
	const oid = "11111111-2222-3333-4444-555555555555"
	user := pki.Issue(t, x509.Certificate{}, nil)
	issuer := pki.NewTokenIssuer(t, "https://i.example")
	s := ledgerService{
		Service: openService(t, nil,
			service.Action{Name: "set_jwt_issuer", Args: issuer.Args(t)},
			service.Action{Name: "set_builtin_app", Args: service.Args{
				"name": "ledger", "settings": service.Args{
					"issuer": issuer.Name, "administrators": []string{oid, service.CertID(t, user.PEM)},
				},
			}}),
		userFile: fixture.Save(t, "user.pem", slices.Concat(user.PEM, fixture.Must(user.Key.PEM())(t))),
		token:    issuer.Token(t, service.Args{"aud": "https://confidential-ledger.azure.com", "oid": oid}),
	}
	var network struct {
		CA string `json:"ca_certificate"`
	}
	fixture.Check(t, s.Leader().Get("/node/network", &network))
	s.caFile = fixture.Save(t, "ca_cert.pem", network.CA)
	runs := 0
	inEachSituation(t, s.Service, func(t *testing.T, situation, url string) {
		earlier := fmt.Sprint(runs)
		runs++
		mustRun(t, s.aim(url, guarded(t, "node", "ledger/check.mjs", *tools+"/npm", earlier)))
		mustRun(t, s.aim(url, python(t, "ledger", "ledger/check.py", "use", earlier)))
		s.verifyOldestReceipt(t, url)
		if situation == backupOfThree || situation == recoveredBackup { // they count three nodes
			s.runLiveTests(t, url)
		}
	})
	t.Run("both backups stop during a write", s.writeWhileBackupsStop)
}

// verifyOldestReceipt gives `receipt verify` the response for an entry of the first service.
func (s ledgerService) verifyOldestReceipt(t *testing.T, url string) {
	get := func(path string) (r *service.Reply) {
		service.Wait(t, path, func() bool {
			r = service.Send(t, service.HTTP(t, s.Cert, nil), "GET", url+"/app/transactions"+path,
				http.Header{"Authorization": {"Bearer " + s.token}}, "").Must(200)
			return r.Str("state") == "Ready"
		})
		return r
	}
	var page struct {
		Entries []struct{ TransactionID string }
	}
	fixture.Decode(t, []byte(get("?collectionId=a%26b").Body), &page)
	file := fixture.Save(t, "receipt.json", get("/"+page.Entries[0].TransactionID+"/receipt").Body)
	code, out := service.Run(t, "receipt", "verify", file, "--service-cert", s.caFile)
	fixture.Equal(t, code, 0, out)
}

// aim tells a client where the service is, and who it is itself.
func (s ledgerService) aim(url string, cmd *exec.Cmd) *exec.Cmd {
	cmd.Env = append(cmd.Env, "LEDGER_URL="+url, "LEDGER_CERT="+s.caFile,
		"LEDGER_USER="+s.userFile, "LEDGER_TOKEN="+s.token)
	return cmd
}

var liveFailure = regexp.MustCompile(`(?m)^FAILED (\S+?)::\w+::(.*)$`)

// runLiveTests runs the tests that Azure runs against its own service. Four of them want SGX.
func (s ledgerService) runLiveTests(t *testing.T, url string) {
	cmd := s.aim(url, python(t, "ledger", "-m", "pytest", "-q", "-rf", "--tb=short",
		"-p", "no:cacheprovider", "-c", "/dev/null", "--rootdir", ".", "--ignore", "receipt",
		"-o", "pythonpath="+filepath.Join(fixture.Root(t), "tests/clients/ledger/live"), "."))
	cmd.Dir = filepath.Join(*tools, "azure-confidentialledger-1.1.1/tests")
	cmd.Env = append(cmd.Env, "COLUMNS=300")
	out, err := cmd.CombinedOutput()
	var failed []string
	for _, m := range liveFailure.FindAllStringSubmatch(string(out), -1) {
		failed = append(failed, m[1]+" "+m[2])
	}
	fixture.SlicesEqual(t, failed, []string{
		"test_confidential_ledger_client.py test_verification_methods_aad_user - KeyError: 'mrenclave'",
		"test_confidential_ledger_client.py test_verification_methods_cert_user - KeyError: 'mrenclave'",
		"test_confidential_ledger_client_async.py test_verification_methods_aad_user - KeyError: 'mrenclave'",
		"test_confidential_ledger_client_async.py test_verification_methods_cert_user - KeyError: 'mrenclave'",
	}, err, string(out))
	fixture.Contains(t, out, "\n4 failed, 22 passed")
}

// writeWhileBackupsStop stops the backups for longer than a write waits, and until the primary has
// stepped down. One continues before the other, so that only the old primary can be elected.
func (s ledgerService) writeWhileBackupsStop(t *testing.T) {
	primary := s.Leader()
	url := fixture.Must(primary.URL())(t)
	backups := slices.DeleteFunc(s.Live(), func(n *drill.Node) bool { return n == primary })
	var errs bytes.Buffer
	cmd := s.aim(url, python(t, "ledger", "ledger/check.py", "write"))
	cmd.Stderr = &errs
	stdout := bufio.NewReader(fixture.Must(cmd.StdoutPipe())(t))
	stdin := fixture.Must(cmd.StdinPipe())(t)
	fixture.Check(t, cmd.Start())
	fixture.Must(stdout.ReadString('\n'))(t, "the client's first line")
	for _, n := range backups {
		n.Signal(syscall.SIGSTOP)
		defer n.Signal(syscall.SIGCONT)
	}
	fixture.Check(t, stdin.Close()) // the client writes now
	line, err := stdout.ReadString('\n')
	if err != nil {
		t.Fatalf("the write failed: %v\n%s", cmd.Wait(), &errs)
	}
	id := strings.TrimSpace(line)
	get := func(path string) *service.Reply {
		return service.Send(t, service.HTTP(t, s.Cert, nil), "GET", url+path,
			http.Header{"Authorization": {"Bearer " + s.token}}, "")
	}
	get("/app/transactions/"+id+"/status").HasValue("Pending", "state")
	get("/app/transactions/"+id+"/receipt").HasValue("Loading", "state")
	page := get("/app/transactions?collectionId=paused&toTransactionId="+id).
		HasValue("Loading", "state").Contains(`"entries":[]`, `"progress":{"indexed":`)
	service.Wait(t, "the primary steps down", func() bool {
		return !strings.Contains(get("/node/consensus").Must(200).Body, `"leadership_state":"Leader"`)
	})

	backups[0].Signal(syscall.SIGCONT)
	service.Wait(t, "the write is committed", func() bool {
		return get("/app/transactions/"+id+"/status").Str("state") == "Committed"
	})
	backups[1].Signal(syscall.SIGCONT)
	fixture.Check(t, cmd.Wait(), &errs)
	get(page.Str("nextLink")).HasValue("Ready", "state").Contains(`"transactionId":"` + id + `"`)
}
