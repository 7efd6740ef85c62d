//go:build integration

package repeats

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

const (
	body      = "the request"
	key       = "Idempotency-Key"
	wait      = "X-Concordat-Wait"
	committed = "committed;timeout=60s"
	briefly   = "committed;timeout=1ms"
)

var languages = []string{"/go/", "/js/"}

// post sends a request on a connection of its own, as a client does after a timeout.
func post(t *testing.T, c *http.Client, url string, header ...string) *service.Reply {
	t.Helper()
	defer c.CloseIdleConnections()
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return service.Send(t, c, "POST", url, h, body)
}

func count(n int) string { return fmt.Sprint(n, " ", secret) }

func expectRepeat(t *testing.T, r *service.Reply, first ledger.TxID) {
	t.Helper()
	r.Must(201).Text(count(1)).HasHeader("idempotent-replayed", "true")
	fixture.Equal(t, r.TxID(), first, r.What)
}

func TestThreeNodes(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 3, Users: 2, App: service.WriteApp(t, metadata, module), MaxBody: "200KB",
		ElectionTimeout: 4 * time.Second, Latency: time.Microsecond, // for links that can be cut
	})
	first := map[string]ledger.TxID{}
	t.Run("repeats", func(t *testing.T) { testRepeats(t, s.On(t), first) })
	t.Run("a receipt as the body", func(t *testing.T) { testFinish(t, s.On(t)) })
	t.Run("errors", func(t *testing.T) { testErrors(t, s.On(t)) })
	t.Run("an expired certificate", func(t *testing.T) { testPeerCertificate(t, s.On(t)) })
	t.Run("a late commit", func(t *testing.T) { testLateCommit(t, s.On(t)) })
	t.Run("an election", func(t *testing.T) { testElection(t, s.On(t), first) })

	s.Stop()
	var stored []byte
	for _, path := range fixture.Find(t, testcluster.LedgerDir(s.All()[0]), "ledger_*") {
		stored = append(stored, fixture.File(t, path)...)
	}
	fixture.Equal(t, bytes.Contains(stored, []byte("public:js")), true, "public writes show")
	fixture.Equal(t, bytes.Contains(stored, []byte(count(1))), false, "responses show")
}

func testRepeats(t *testing.T, s *service.Service, first map[string]ledger.TxID) {
	user, backup := s.HTTP("user0"), s.Backups()[0].URL
	for _, path := range languages {
		first[path] = post(t, user, backup+path+"a", key, "a", wait, committed).Must(201).TxID()
		for _, n := range s.Nodes() {
			expectRepeat(t, post(t, user, n.URL+path+"a", key, "a"), first[path])
		}
		post(t, user, backup+path+"b", key, "a").Must(422).Contains("IdempotencyKeyReused")
		post(t, s.HTTP("user1"), backup+path+"a", key, "a").Text(count(2))

		byID := post(t, user, backup+path+"b", "x-id", "b").TxID()
		expectRepeat(t, post(t, user, backup+path+"b", "x-id", "b", wait, committed), byID)
	}
	service.Send(t, user, "GET", backup+"/app/api", nil, "").
		Contains(`"in":"header","name":"idempotency-key"`, `"in":"header","name":"x-id"`)
}

func testFinish(t *testing.T, s *service.Service) {
	const path = "/receipt/r?wait=60s"
	r := post(t, s.HTTP("user0"), s.Backups()[0].URL+path, key, "r", "x-echo", "1").Must(200)
	again := post(t, s.HTTP("user0"), s.Leader().URL+path, key, "r", "x-echo", "2").Must(200)
	r.HasHeader("x-echo", "1")
	again.HasHeader("x-echo", "2")
	fixture.Equal(t, again.TxID(), r.TxID())

	receipt, claims := filepath.Join(t.TempDir(), "receipt"), filepath.Join(t.TempDir(), "claims")
	fixture.Check(t, os.WriteFile(receipt, []byte(again.Body), 0o644))
	fixture.Check(t, os.WriteFile(claims, []byte(body), 0o644))
	code, out := service.Run(t, "receipt", "verify", receipt, "--claims-file", claims,
		"--service-cert", s.File("service_cert.pem"))
	fixture.Equal(t, code, 0, out)
	fixture.Contains(t, out, r.TxID().String())
}

func testErrors(t *testing.T, s *service.Service) {
	url, echo := s.Backups()[0].URL, http.Header{"X-Echo": {"1"}}
	for _, c := range []struct{ method, path, body, code string }{
		{"GET", "/nothing", "", "ResourceNotFound"}, {"PUT", "/who", "", "UnsupportedHttpVerb"},
		{"POST", "/who", "", "InvalidAuthenticationInfo"},
		{"POST", "/who", strings.Repeat("x", 210<<10), "RequestBodyTooLarge"},
	} {
		service.Send(t, s.HTTP(""), c.method, url+c.path, echo, c.body).Text("sorry: "+c.code).
			HasHeader("x-echo", "1").HasHeader("content-type", "text/plain")
	}
	service.Send(t, s.HTTP(""), "PUT", url+"/js/a", echo, "").Refused(405, "UnsupportedHttpVerb").
		HasHeader("x-echo", "")
}

func testPeerCertificate(t *testing.T, s *service.Service) {
	private := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	old := &x509.Certificate{Subject: pkix.Name{CommonName: "old"}, NotAfter: time.Unix(1e9, 0)}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, old, old, private.Public(), private))(t)
	identity := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
	c := service.HTTP(t, s.Cert(), []tls.Certificate{identity})
	for _, n := range s.Nodes() {
		post(t, c, n.URL+"/who").Text("old")
		post(t, c, n.URL+"/self").HasValue(string(keys.CertPEM(der)), "peer")
	}
	spki := fixture.Must(keys.ParseCertPEM(s.Cert()))(t).RawSubjectPublicKeyInfo
	post(t, s.HTTP(""), s.Backups()[0].URL+"/self").HasValue("none", "peer").
		HasValue(s.Leader().ID, "node").HasValue(fmt.Sprintf("%x", sha256.Sum256(spki)), "id").
		HasValue(string(keys.PublicPEM(spki)), "publicKey").Contains(`"earlier":[]`)
}

// cutOffPrimary holds back all that the primary sends to its backups.
func cutOffPrimary(s *service.Service) *sandbox.Node {
	primary := s.Leader()
	for _, n := range s.Backups() {
		s.Net.Cut(primary.Index, n.Index)
	}
	return primary
}

func testLateCommit(t *testing.T, s *service.Service) {
	user := s.HTTP("user0")
	primary := cutOffPrimary(s)
	defer s.Net.HealAll()
	id := post(t, user, primary.URL+"/js/late", key, "late", wait, briefly).Must(504).TxID()
	again := post(t, user, primary.URL+"/js/late", key, "late", wait, briefly).Must(504)
	fixture.Equal(t, again.TxID(), id)
	post(t, user, primary.URL+"/receipt/late?wait=1ms").Must(202).Text("Pending")
	s.Net.HealAll()
	expectRepeat(t, post(t, user, s.Backups()[0].URL+"/js/late", key, "late", wait, committed), id)
}

func testElection(t *testing.T, s *service.Service, first map[string]ledger.TxID) {
	user, lost := s.HTTP("user0"), map[string]ledger.TxID{}
	primary := cutOffPrimary(s)
	for _, path := range languages {
		lost[path] = post(t, user, primary.URL+path+"lost", key, "lost").Must(201).TxID()
	}
	s.Kill(primary)
	backup := s.Backups()[0].URL
	for _, path := range languages {
		expectRepeat(t, post(t, user, backup+path+"a", key, "a", wait, committed), first[path])

		r := post(t, user, backup+path+"lost", key, "lost", wait, committed).Must(201).
			Text(count(1)).HasHeader("idempotent-replayed", "")
		if r.TxID().View <= lost[path].View {
			t.Errorf("%s was lost, and its repeat is %s", lost[path], r.TxID())
		}
		expectRepeat(t, post(t, user, backup+path+"lost", key, "lost"), r.TxID())
		post(t, user, backup+path+"lost", wait, committed).Text(count(2))
	}
}

// Some responses are in the snapshot from which the service is recovered, and some after it.
func TestRecovery(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Threshold = 1
	s.Adjust = func(config map[string]any) { config["snapshots"] = map[string]any{"tx_count": 20} }
	old := s.Found()
	s.Pass(old, s.OpenAction())
	s.WaitOpen()
	send := func(n *drill.Node, i int) *service.Reply {
		url := fmt.Sprint(fixture.Must(n.URL())(t), "/go/", i)
		return post(t, service.HTTP(t, s.Cert, nil), url, key, fmt.Sprint(i), wait, committed)
	}
	var ids []ledger.TxID
	write := func() { ids = append(ids, send(old, len(ids)).Must(201).TxID()) }
	snapshots := func() []string { return fixture.Find(t, old.Files().Snapshots, "*.committed") }
	write()
	before := len(snapshots())
	service.Wait(t, "two further snapshots", func() bool { write(); return len(snapshots()) > before+1 })
	write()
	old.WaitWholeLedger()
	s.KillAll()

	n := s.Recover(old.Files())
	s.Reopen(n, s.Members[0])
	for i, id := range ids {
		expectRepeat(t, send(n, i), id)
	}
	next := send(n, len(ids)).Must(201).TxID()
	expectRepeat(t, send(n, len(ids)), next)
	n.Stop()

	python := drill.FindCCFPython(fixture.Root(t))
	if python == "" {
		fixture.Missing(t, "the public package ccf: tests/run/ccf-python installs it")
	}
	s.Validate(python, old)
}
