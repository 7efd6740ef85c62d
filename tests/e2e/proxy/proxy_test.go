//go:build integration

// Package proxy tests `concordat proxy` and `concordat call --pin` as processes, with real nodes.
// tests/libraries runs the proxy through failures, for a program in Java.
package proxy

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

const appModule = `
export function write({ caller, body }) {
  const before = ccf.kv.counts.get(ccf.strToBuf("n")), n = (before ? ccf.bufToJsonCompatible(before) : 0) + 1;
  if (body.text() === "refuse") return { statusCode: 409, body: { error: "no" } };
  ccf.kv.counts.set(ccf.strToBuf("n"), ccf.jsonCompatibleToBuf(n));
  concordat.events.emit(caller.account, n);
  return { body: { n, more: body.text() === "long" ? "x".repeat(9000) : undefined } };
}
export const count = () => ({ body: { n: ccf.bufToJsonCompatible(ccf.kv.counts.get(ccf.strToBuf("n"))) } });
export const admit = () => ({});`

func writeApp(t *testing.T, comment string) string {
	route := func(path, method, function, mode, more string) string {
		return fmt.Sprintf(`%q: {%q: {"js_module": "m.js", "js_function": %q, "mode": %q,
			"authn_policies": ["user_cert"]%s}}`, path, method, function, mode, more)
	}
	return service.WriteApp(t, `{"endpoints": {`+strings.Join([]string{
		route("/full/{id}", "post", "write", "readwrite", `, "provable": true, "idempotency_key": true`),
		route("/keyed", "post", "write", "readwrite", `, "idempotency_key": true`),
		route("/plain", "post", "write", "readwrite", ""),
		route("/count", "get", "count", "readonly", `, "provable": true`),
		route("/events", "get", "admit", "readonly", `, "serve_events": true, "provable": true`),
	}, ",")+`}}`, appModule+comment)
}

// user has the files of a service's first user in a folder of its own.
type user struct {
	t   *testing.T
	dir string
}

func newUser(t *testing.T, s *service.Service) *user {
	u := &user{t, t.TempDir()}
	for _, name := range []string{"service_cert.pem", "user0_cert.pem", "user0_privk.pem"} {
		fixture.Write(t, u.path(name), s.Read(name))
	}
	return u
}

func (u *user) path(name string) string { return filepath.Join(u.dir, name) }

func (u *user) command(line string) *exec.Cmd {
	cmd := service.Command(u.t, strings.Fields(strings.TrimPrefix(line, "concordat "))...)
	cmd.Dir = u.dir
	return cmd
}

// run runs a command line that must end with an exit code, and returns its output.
func (u *user) run(code int, line string) string {
	u.t.Helper()
	cmd := u.command(line)
	out, _ := cmd.CombinedOutput()
	fixture.Equal(u.t, cmd.ProcessState.ExitCode(), code, line, string(out))
	return string(out)
}

// proxy is a running process.
type proxy struct {
	t   *testing.T
	url string
	log fixture.Log
	cmd *exec.Cmd
}

var listening = regexp.MustCompile(`Proxy listening at (\S+)\n`)

func (u *user) startProxy(flags string) *proxy { return u.start("proxy --as user0 " + flags) }

func (u *user) start(line string) *proxy { return u.startAt(line, listening) }

// startAt starts a server, and waits until its output has the URL.
func (u *user) startAt(line string, listening *regexp.Regexp) *proxy {
	p := &proxy{t: u.t, cmd: u.command(line + " --listen 127.0.0.1:0")}
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	fixture.Check(u.t, p.cmd.Start())
	u.t.Cleanup(func() {
		p.cmd.Process.Kill()
		p.cmd.Wait()
		u.t.Logf("the proxy's log:\n%s", &p.log)
	})
	service.Wait(u.t, "the proxy listens", func() bool { return listening.MatchString(p.log.String()) })
	p.url = listening.FindStringSubmatch(p.log.String())[1]
	return p
}

// send makes a request. Headers are names and values in turn.
func (p *proxy) send(method, path, body string, pairs ...string) *service.Reply {
	header := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		header.Set(pairs[i], pairs[i+1])
	}
	return service.Send(p.t, http.DefaultClient, method, p.url+path, header, body)
}

func (p *proxy) awaitReadiness(status int) {
	p.t.Helper()
	service.Wait(p.t, fmt.Sprint("readiness is ", status), func() bool {
		return p.send("GET", "/_proxy/ready", "").Status == status
	})
}

const outcome, verified = "x-concordat-outcome", "x-concordat-verified"

// startMixed starts a node of one program, which admits nodes of another.
func startMixed(t *testing.T, app, first, joiner string) *service.Service {
	s := service.Start(t, service.Options{Nodes: 1, App: app, Binary: first, JoinerBinary: joiner})
	s.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
		"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, joiner))),
	}})
	return s
}

// Each node takes a turn as the backup node that the proxy talks to, and as the primary behind it.
func TestEachKindOfEndpointBesideTheLastRelease(t *testing.T) {
	released, today := service.ReleasedBinary(t), service.Binary(t)
	for name, programs := range map[string][2]string{
		"an older backup node": {today, released}, "an older primary": {released, today},
	} {
		t.Run(name, func(t *testing.T) {
			s := startMixed(t, writeApp(t, ""), programs[0], programs[1])
			backup, u := s.Join(), newUser(t, s)
			p := u.startProxy("--proofs proofs --url " + backup.URL)
			p.awaitReadiness(200)
			n := 0
			for path, kind := range map[string]string{"/app/full/é?a=%26": "proof", "/app/keyed": "receipt", "/app/plain": "receipt"} {
				for _, body := range []string{"", "secret-body", strings.Repeat("x", 20_000)} {
					n++
					r := p.send("POST", path, body).Must(200).IsJSON(fmt.Sprintf(`{"n":%d}`, n)).
						HasHeader(outcome, "committed").HasHeader(verified, kind)
					u.run(0, "receipt verify proofs/"+r.TxID().String()+".proof")
				}
			}
			for _, node := range []*sandbox.Node{backup, s.Leader()} {
				n++
				old := exec.CommandContext(t.Context(), released, "call", "/app/plain", "-d", "1", "--as", "user0",
					"--save-receipt", "old.json", "--url", node.URL)
				old.Dir = u.dir
				fixture.Contains(t, fixture.Must(old.CombinedOutput())(t), fmt.Sprintf(`{"n":%d}`, n))
			}
			p.send("GET", "/app/count", "").Must(200).IsJSON(fmt.Sprintf(`{"n":%d}`, n)).HasHeader(verified, "")
		})
	}
}

func TestRepeatsRefusalsReadsAndEvents(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 3, App: writeApp(t, "")})
	first, u := s.Backups()[0], newUser(t, s)
	p := u.startProxy("--proofs proofs --url " + first.URL)
	p.awaitReadiness(200)
	key, longKey := client.NewKey(), client.NewKey()
	for range 2 {
		p.send("POST", "/app/full/secret-path", "secret-body", "Idempotency-Key", key).Must(200).
			IsJSON(`{"n":1}`).HasHeader(verified, "proof")
	}
	p.send("POST", "/app/full/1", "long", "Idempotency-Key", longKey).Must(200)
	p.send("POST", "/app/full/1", "long", "Idempotency-Key", longKey).Must(208).
		HasHeader(outcome, "committed").HasHeader("x-concordat-first-status", "200")
	p.send("POST", "/app/plain", "", "Idempotency-Key", key).Refused(400, "NotIdempotent").HasHeader(outcome, "not-run")
	p.send("POST", "/app/full/1", "refuse").Must(409).HasHeader(outcome, "refused").HasHeader(verified, "proof")
	p.send("POST", "/app/plain", "refuse").Must(409).HasHeader(outcome, "refused").HasHeader(verified, "")
	p.send("POST", "/app/none", "").Must(404).HasHeader(outcome, "refused")
	read := p.send("GET", "/app/count", "", "x-concordat-wait", "committed+proof").IsJSON(`{"n":2}`)
	stored := p.send("GET", "/_proxy/proofs/"+read.TxID().String(), "").Must(200).Body
	proven := fixture.Must(client.Verify([]byte(stored), s.Cert(), client.Expect{}))(t)
	fixture.Equal(t, string(proven.Response), `{"n":2}`)

	cursor := p.send("GET", "/app/events?wait=60", "").Must(200).Contains(`"value":2`).Str("cursor")
	p.send("GET", "/app/events?event="+cursor, "", "x-concordat-wait", "committed+proof").Must(200).
		HasHeader(verified, "proof")
	request := fixture.Must(http.NewRequestWithContext(t.Context(), "GET", p.url+"/app/events?after="+cursor, nil))(t)
	request.Header.Set("Accept", "text/event-stream")
	stream := fixture.Must(http.DefaultClient.Do(request))(t)
	defer stream.Body.Close()
	s.Kill(first) // the only node that the proxy was told of
	p.send("POST", "/app/keyed", "").Must(200)
	lines := bufio.NewScanner(stream.Body)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "data: ") {
	}
	fixture.Contains(t, lines.Text(), `"value":3`)

	fixture.Check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	fixture.Check(t, p.cmd.Wait())
	for _, secret := range []string{"secret", "/app", key} {
		fixture.Equal(t, strings.Contains(p.log.String(), secret), false, secret)
	}
}

func TestFlagsThatWouldBeUnsafeOrIgnored(t *testing.T) {
	u := &user{t, t.TempDir()}
	for flags, want := range map[string]string{
		"proxy --listen 0.0.0.0:0": "needs --listen-cert", "proxy --allow virtual": "need --pin",
		"call /app/x --allow virtual": "need --pin", "proxy --pin=": "--pin is empty",
		"proxy --cert a.pem": "need each other", "proxy --max-requests 0": "more than 0",
		"proxy --pin a.json --allow everything":      "see --help",
		"proxy --listen-users no-such-user":          "is no user",
		"proxy --listen unix:a --listen-users any":   "is for loopback",
		"backup serve . --listen-users no-such-user": "is no user",
		"up --listen-users any":                      "needs --listen",
	} {
		fixture.Contains(t, u.run(2, flags), want)
	}
}
