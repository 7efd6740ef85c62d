//go:build integration

// Package certificates tests the certificates of a service of three real nodes: they are renewed by
// vote, expire and are replaced, while clients keep their sessions.
package certificates

import (
	"bufio"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// Interfaces of every node, one for each authority.
const (
	endorsed  = "primary_rpc_interface"
	own       = "own"
	unsecured = "unsecured"
)

const day = 24 * time.Hour

// testService is the service, its only member, and one session with each node.
type testService struct {
	*service.Service
	writes int
}

func startService(t *testing.T) *testService {
	w := &testService{Service: service.Start(t, service.Options{
		App: service.Register, Nodes: 3, ChunkSize: "5MB",
		ElectionTimeout: 8 * time.Second, // so that backups may be paused without an election
		Adjust: func(_ int, config map[string]any) {
			rpc := service.Interfaces(config)
			rpc[own] = map[string]any{
				"bind_address": "127.0.0.1:0", "endorsement": map[string]any{"authority": "Node"},
			}
			rpc[unsecured] = map[string]any{
				"bind_address":       "127.0.0.1:0",
				"endorsement":        map[string]any{"authority": "Unsecured"},
				"accepted_endpoints": []string{"/node/.*"},
			}
		},
	})}
	t.Cleanup(func() {
		for _, n := range w.Nodes() {
			w.Kill(n) // stopping all in order takes the long election timeout
		}
	})
	return w
}

func (w *testService) address(n *sandbox.Node, name string) string {
	w.Helper()
	return service.Addresses(w, n.Dir)[name]
}

// servedCert returns the certificate that a new connection to an interface gets.
func (w *testService) servedCert(n *sandbox.Node, name string) *x509.Certificate {
	w.Helper()
	return service.ServedCert(w, w.address(n, name))
}

// plainClient makes a new connection for each request, because a session ends with an election.
var plainClient = &http.Client{
	Transport: &http.Transport{DisableKeepAlives: true}, Timeout: service.Timeout,
}

// getUnsecured sends a request to the unsecured interface, which needs no certificate.
func (w *testService) getUnsecured(n *sandbox.Node, path string) *service.Reply {
	w.Helper()
	return service.Send(w, plainClient, http.MethodGet, "http://"+w.address(n, unsecured)+path, nil,
		"")
}

func (w *testService) get(n *sandbox.Node, path string, v any) {
	w.Helper()
	w.getUnsecured(n, path).Must(http.StatusOK).DecodeJSON(v)
}

func parseCert(t testing.TB, text string) *x509.Certificate {
	t.Helper()
	return pki.Parse(t, text)
}

// serviceCert returns the service's certificate as a node shows it.
func (w *testService) serviceCert(n *sandbox.Node) string {
	w.Helper()
	var network struct {
		Cert string `json:"service_certificate"`
	}
	w.get(n, "/node/network", &network)
	return network.Cert
}

// certNodeID returns the id of the node that a certificate belongs to.
func certNodeID(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

func action(name string, args service.Args) service.Action {
	return service.Action{Name: name, Args: args}
}

// validityArgs returns the validity arguments of an action, and the times that they mean.
func validityArgs(from time.Time, days int) (map[string]any, [2]time.Time) {
	from = from.UTC().Truncate(time.Second)
	return map[string]any{
			"valid_from": from.Format("20060102150405Z"), "validity_period_days": days,
		},
		[2]time.Time{from, from.Add(time.Duration(days)*day - time.Second)}
}

func withArg(args map[string]any, key string, value any) map[string]any {
	out := map[string]any{key: value}
	maps.Copy(out, args)
	return out
}

// passUncommitted makes the member propose and accept actions at a node, and returns when the node
// has sequenced the decision. The member knows the service by the certificate in a file.
func (w *testService) passUncommitted(n *sandbox.Node, actions ...service.Action) (*client.Client,
	*client.Proposal) {
	w.Helper()
	c, m := w.As("", n), w.Member(0)
	text := fixture.Encode(w, map[string]any{"actions": actions})
	p, err := c.Propose(w.Context(), m, text)
	if err == nil && p.State == "Open" {
		p, err = c.Vote(w.Context(), m, p.ID, "export function vote () { return true; }")
	}
	if err != nil || p.State != "Accepted" {
		w.Fatalf("%s: %+v %v", text, p, err)
	}
	return c, p
}

// passAndCommit does the same and waits for the commit.
func (w *testService) passAndCommit(n *sandbox.Node, actions ...service.Action) {
	w.Helper()
	c, p := w.passUncommitted(n, actions...)
	fixture.Check(w, c.WaitCommitted(w.Context(), p.TxID))
}

// session is one TLS connection that is never renewed.
type session struct {
	node *sandbox.Node
	conn *tls.Conn
	r    *bufio.Reader
}

// openSession begins a session as a user who knows the service by a certificate.
func (w *testService) openSession(n *sandbox.Node, serviceCert []byte) *session {
	w.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(serviceCert)
	id := fixture.Must(client.Identity(w.Read("user0_cert.pem"), w.Read("user0_privk.pem")))(w)
	c := fixture.Must(tls.Dial("tcp", w.address(n, endorsed), &tls.Config{RootCAs: roots,
		Certificates: []tls.Certificate{*id}}))(w, "connecting to node", n.Index)
	w.Cleanup(func() { _ = c.Close() })
	return &session{node: n, conn: c, r: bufio.NewReader(c)}
}

func (w *testService) send(s *session, method, path, body string) (int, string) {
	w.Helper()
	req := fixture.Must(http.NewRequest(method, "https://"+s.conn.RemoteAddr().String()+path,
		strings.NewReader(body)))(w)
	req.Header.Set("Content-Type", "text/plain")
	if method == http.MethodPut {
		req.Header.Set("X-Concordat-Wait", "committed")
	}
	fixture.Check(w, s.conn.SetDeadline(time.Now().Add(service.Timeout)))
	err := req.Write(s.conn)
	var resp *http.Response
	if err == nil {
		resp, err = http.ReadResponse(s.r, req)
	}
	fixture.Check(w, err, "the session with node", s.node.Index)
	defer resp.Body.Close()
	return resp.StatusCode, string(fixture.Must(io.ReadAll(resp.Body))(w))
}

// exerciseSessions writes in each session, waits for the commit, and reads the value back.
func (w *testService) exerciseSessions(sessions []*session) {
	w.Helper()
	for _, s := range sessions {
		w.writes++
		path, value := fmt.Sprintf("/app/register/k%d", w.writes), fmt.Sprintf("value %d", w.writes)
		if status, text := w.send(s, http.MethodPut, path, value); status/100 != 2 {
			w.Fatalf("writing at node %d: %d %s", s.node.Index, status, text)
		}
		service.RetryUntil(w, "reading back", func() error {
			if status, text := w.send(s, http.MethodGet, path, ""); status != http.StatusOK ||
				text != value {
				return fmt.Errorf("node %d shows %d %s", s.node.Index, status, text)
			}
			return nil
		})
	}
}

// waitLogLines waits until a node's log has exactly this many lines that have all texts.
func (w *testService) waitLogLines(n *sandbox.Node, count int, texts ...string) {
	w.Helper()
	service.RetryUntil(w, "the log", func() error {
		if got := len(w.LogLines(n, texts...)); got != count {
			return fmt.Errorf("node %d says %q %d times, want %d", n.Index, texts, got, count)
		}
		return nil
	})
}
