//go:build integration

// Package rival looks at real nodes as a bank does that is a member, a user and a host.
package rival

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/padding"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/revision"
	"concordat/tests/robustness/disk"
	"concordat/tests/service"
)

func TestMain(m *testing.M) {
	disk.Main()
	service.Main(m)
}

// exchange returns a response as TLS has carried it.
func exchange(t *testing.T, n *sandbox.Node, bank tls.Certificate, method, path string) string {
	conn := fixture.Must(tls.Dial("tcp", strings.TrimPrefix(n.URL, "https://"),
		&tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{bank}}))(t)
	defer conn.Close()
	fixture.Must(fmt.Fprintf(conn, "%s /app/invoices/acme.example/%s HTTP/1.1\r\n"+
		"idempotency-key: %[2]s\r\nconnection: close\r\n\r\n", method, path))(t)
	return string(fixture.Must(io.ReadAll(conn))(t))
}

// requestSeries are those that a request moves, apart from times and what heartbeats move too.
var requestSeries = regexp.MustCompile(`(?m)^concordat_(http_requests_total\{.*"app".*|` +
	`(http_exceptions|script_|transaction_|jobs_|state_bytes|memory_used).*) (\S+)$`)

func readSeries(s *service.Service, n *sandbox.Node) map[string]float64 {
	text := service.Send(s, s.HTTP("user0"), "GET", n.URL+"/node/metrics",
		http.Header{"Accept": {"text/plain"}}, "").Must(200).Body
	series := map[string]float64{}
	for _, m := range requestSeries.FindAllStringSubmatch(text, -1) {
		series[m[1]] = fixture.Must(strconv.ParseFloat(m[3], 64))(s)
	}
	return series
}

// privateState returns the size of the private part of a new snapshot.
func privateState(s *service.Service) (size int) {
	primary := s.Leader()
	id := service.Send(s, s.HTTP("user0"), "POST", primary.URL+"/node/snapshot:create", nil, "").TxID()
	service.Wait(s, "the snapshot", func() bool {
		files, _ := filepath.Glob(fmt.Sprint(primary.Dir, "/snapshots/snapshot_*.committed"))
		for _, name := range files {
			var seqno ledger.Seqno
			if fmt.Sscanf(filepath.Base(name), "snapshot_%d_", &seqno); seqno > id.Seqno {
				const publicSizeAt = ledger.HeaderSize + 28
				b := fixture.File(s, name)
				public := binary.LittleEndian.Uint64(b[publicSizeAt:])
				size = int(binary.LittleEndian.Uint64(b)>>16 - public)
			}
		}
		return size > 0
	})
	return size
}

var logPrefix = regexp.MustCompile(`(?m)^.*(snapshot|chunk).*\n|^time=\S+`)

// watch returns what the hosts of all nodes see of some requests.
func watch(s *service.Service, requests func() []string) (seen string) {
	nodes, state := append(s.Backups(), s.Leader()), privateState(s)
	var logs []string
	var series []map[string]float64
	for _, n := range nodes {
		logs, series = append(logs, s.NodeLog(n)), append(series, readSeries(s, n))
	}
	dir := filepath.Join(s.Leader().Dir, "ledger")
	entries := len(service.Ledger(s, dir))
	for _, response := range requests() {
		seen += fmt.Sprintln("response", len(response))
	}
	seen += fmt.Sprintln("state", privateState(s)-state)
	for _, e := range service.Ledger(s, dir)[entries:] {
		// The evidence of privateState's snapshots may reach the file at any moment.
		if len(e.Sealed) > 0 && !strings.Contains(string(e.Raw), "ccf.internal.snapshot_evidence") {
			seen += fmt.Sprintln("entry", len(e.Raw), len(e.Sealed))
		}
	}
	for i, n := range nodes {
		moved := readSeries(s, n)
		for name := range moved {
			if moved[name] -= series[i][name]; moved[name] == 0 {
				delete(moved, name)
			}
		}
		seen += fmt.Sprintln(moved, logPrefix.ReplaceAllString(s.NodeLog(n)[len(logs[i]):], ""))
	}
	return seen
}

func addBank(s *service.Service, name, server string) tls.Certificate {
	root := pki.CA(s, name, nil)
	s.Pass(service.Action{
		Name: "set_organisation_authority", Args: service.Args{"name": name, "certs": string(root.PEM)},
	})
	return pki.Client(s, server, root).TLS()
}

// allowSnapshots lets privateState ask for one.
func allowSnapshots(_ int, config map[string]any) {
	for _, i := range service.Interfaces(config) {
		i.(map[string]any)["enabled_operator_features"] = []string{"SnapshotCreate"}
	}
}

// These are scenarios of js-apps/invoices/test/secrets.test.js.
func TestThreeNodesShowNoMoreThanTheAssertion(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 3, App: "js-apps/invoices", ElectionTimeout: 10 * time.Second,
		Adjust: allowSnapshots,
	})
	rival, backup := addBank(s, "rival", "pay1"), s.Backups()[0]
	call := func(bank tls.Certificate, method, path, want string) string {
		response := exchange(t, backup, bank, method, path)
		fixture.Contains(t, response, want)
		return response
	}
	takenBy := func(bank tls.Certificate, number string) string {
		return watch(s, func() []string {
			return []string{
				call(bank, "POST", number+"/finance", "200 OK"),
				call(rival, "POST", number+"/finance", "DuplicateInvoice"),
			}
		})
	}
	takenBy(addBank(s, "first", "a"), "41") // makes the tables
	west := takenBy(addBank(s, "west", "a"), "42")
	fixture.Equal(t, takenBy(addBank(s, "southern-savings", "payments-server-17"), "43"), west)
	fixture.Contains(t, west, "response 2048", "entry 4324 4096", `code="2xx"`)

	checked := func(number, want string) string {
		return watch(s, func() []string { return []string{call(rival, "GET", number, want)} })
	}
	financed := checked("42", `"financed"`)
	fixture.Equal(t, checked("44", `"not financed"`), financed)
	fixture.Equal(t, checked("--", "InvalidInput"), financed)
	checkReaders(t, s)
}

// checkReaders gives the padded ledger to the previous release, to CCF's reader, and to today's
// tools.
func checkReaders(t *testing.T, s *service.Service) {
	dir := filepath.Join(s.Leader().Dir, "ledger")
	flags := []string{
		"--service-cert", fixture.Save(t, "cert.pem", s.Cert()),
		"--recovery-key", fixture.Save(t, "key.pem", s.Read("member0_enc_privk.pem")),
	}
	s.Stop()
	released := fixture.Must(revision.Build(fixture.Root(t), revision.Newest().Commit, "./node/cmd/concordat"))(t)
	out, err := exec.Command(released, append([]string{"ledger", "verify", dir}, flags...)...).CombinedOutput()
	fixture.Check(t, err, string(out))
	fixture.Contains(t, out, "the ledger is valid")

	copied := filepath.Join(t.TempDir(), "follower")
	for _, args := range [][]string{
		{"ledger", "show", dir, "--output", "json"},
		{"follow", dir, "--into", copied, "--once", "--allow", "virtual", "--feed", "-"},
	} {
		code, text := service.Run(t, append(args, flags...)...)
		fixture.Equal(t, code, 0, text)
		fixture.Contains(t, text, `"holdings"`)
		fixture.Equal(t, strings.Contains(text, padding.Table), false, args)
	}
	python := drill.FindCCFPython(fixture.Root(t))
	if python == "" {
		fixture.Missing(t, "the public package ccf: tests/run/ccf-python installs it")
	}
	drill.ValidateLedgersWithCCF(t, python, dir)
}

// The rival learns from the refusal only that there are earlier rows.
func TestTheRefusalOfEarlierRowsIsTheSameForAllInvoices(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 1, Adjust: allowSnapshots, App: service.WriteApp(t,
		`{"endpoints": {"/pledge": {"post": {
			"js_module": "m.js", "js_function": "f", "mode": "readwrite", "authn_policies": []}}}}`,
		`export function f() {
			const row = ccf.jsonCompatibleToBuf({bank: "org:west", status: "financed"});
			ccf.kv.pledges.set(ccf.strToBuf("acme.example/42"), row);
			return {statusCode: 204};
		}`)})
	service.Send(t, s.HTTP("user0"), "POST", s.Leader().URL+"/app/pledge", nil, "").Must(204)
	sample := filepath.Join(fixture.Root(t), "js-apps/invoices")
	s.Pass(service.Action{Name: "set_js_app", Args: service.Args{
		"bundle": fixture.Must(new(appfolder.Reader).Read(t.Context(), sample))(t),
	}})
	rival := addBank(s, "rival", "pay1")
	refused := func(number string) string {
		return watch(s, func() []string {
			responses := []string{
				exchange(t, s.Leader(), rival, "GET", number),
				exchange(t, s.Leader(), rival, "POST", number+"/finance"),
			}
			for _, response := range responses {
				fixture.Contains(t, response, "HTTP/1.1 500", "EarlierRows", "sample of Concordat 0.7.0")
				fixture.Equal(t, regexp.MustCompile(`org:west|acme`).FindString(response), "")
			}
			return responses
		})
	}
	refused("41") // the first request makes the series
	fixture.Equal(t, refused("42"), refused("43"))
}

func TestABuiltinAppCanBeConfidential(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 1, Builtin: "ledger", BuiltinSettings: `{"confidential": {"entry_bytes": 1024}}`,
	})
	for _, text := range []string{"yes", "not yet"} {
		id := service.Send(t, s.HTTP("user0"), "POST",
			s.Leader().URL+"/app/transactions?api-version=2022-05-13",
			http.Header{"Content-Type": {"application/json"}}, `{"contents":"`+text+`"}`).Must(200).TxID()
		entry := service.Ledger(t, filepath.Join(s.Leader().Dir, "ledger"))[id.Seqno-1]
		fixture.Equal(t, len(entry.Sealed), 1024)
	}
}

func TestAScriptThatHasInsistedKeepsItsWritesAtEachLimit(t *testing.T) {
	for _, setting := range []string{"true", "false"} {
		t.Run("confidential "+setting, func(t *testing.T) { checkLimitsKeepWrites(t, setting) })
	}
}

func checkLimitsKeepWrites(t *testing.T, setting string) {
	s := service.Start(t, service.Options{Nodes: 1, App: service.WriteApp(t, `{
		"confidential": `+setting+`, "endpoints": {"/try": {"post": {
		"js_module": "m.js", "js_function": "f", "mode": "readwrite", "authn_policies": []
	}}}}`, `export function f({body}) {
			ccf.kv.tries.set(body.arrayBuffer(), body.arrayBuffer());
			ccf.rpc.setApplyWrites(true);
			console.log("a try");
			return {body: String(eval(body.text()))};
		}`)})
	s.Pass(service.Action{Name: "set_js_runtime_options", Args: service.Args{
		"max_heap_bytes": 8 << 20, "max_stack_bytes": 1 << 20, "max_execution_time_ms": 2000,
	}})
	try := func(script string) *service.Reply {
		return service.Send(t, s.HTTP("user0"), "POST", s.Leader().URL+"/app/try", nil, script)
	}
	for _, script := range []string{
		"for (let a = []; ; ) a = [a, {}]", "(function f() { f() })()",
		"[].indexOf.call({length: 2 ** 53}, 1)", "concordat.paddedJson(1, 0)",
	} {
		try(script).Must(500)
	}
	try("ccf.kv.tries.size").Must(200).Text("5")
	n := s.Leader()
	s.Stop()
	logged := len(s.LogLines(n, "a try")) + len(s.LogLines(n, "/app/try"))
	fixture.Equal(t, logged == 0, setting == "true", logged)
}
