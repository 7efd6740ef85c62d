//go:build integration

package certificates

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// Covers the renewal of all certificates of a service, certificates that expire soon or have
// expired, and the replacement of a node.
func TestCertificatesAreRenewedByVotes(t *testing.T) {
	w := startService(t)
	founded := w.Read("service_cert.pem")
	var sessions []*session
	for _, n := range w.Nodes() {
		sessions = append(sessions, w.openSession(n, founded))
	}
	w.exerciseSessions(sessions)
	w.checkCertChains(founded)

	w.renewalTakesEffectAtCommit(sessions)
	renewed := w.renewEverything(sessions)
	w.checkExpiryWarning(sessions)
	w.checkExpired(sessions)
	w.checkVotesReachAllNodes()
	w.replaceWith(renewed)
	for _, n := range w.Nodes() {
		w.auditLedger(n, founded, renewed)
	}
}

// checkCertChains checks each node's certificates against one of the service.
func (w *testService) checkCertChains(serviceCert []byte) {
	w.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(serviceCert)
	for _, n := range w.Nodes() {
		endorsed, self := w.servedCert(n, endorsed), w.servedCert(n, own)
		for _, name := range []string{"127.0.0.1", "localhost"} {
			if _, err := endorsed.Verify(x509.VerifyOptions{
				Roots: roots, DNSName: name,
			}); err != nil {
				w.Errorf("node %d: %v", n.Index, err)
			}
		}
		if certNodeID(endorsed) != n.ID || certNodeID(self) != n.ID {
			w.Errorf("node %d is %s, but shows certificates of %s and %s", n.Index, n.ID,
				certNodeID(endorsed), certNodeID(self))
		}
		fixture.NoError(w, self.CheckSignature(self.SignatureAlgorithm, self.RawTBSCertificate,
			self.Signature), "node", n.Index)
		var shown struct {
			PEM string `json:"self_signed_certificate"`
		}
		w.get(n, "/node/self_signed_certificate", &shown)
		if !parseCert(w, shown.PEM).Equal(self) {
			w.Errorf("node %d shows another self-signed certificate than it serves", n.Index)
		}
	}
}

// storedNodeCert returns the certificate of a node in the newest state of another one.
func (w *testService) storedNodeCert(at, of *sandbox.Node) *x509.Certificate {
	w.Helper()
	s := w.openSession(at, w.Read("service_cert.pem"))
	defer s.conn.Close()
	status, text := w.send(s, http.MethodGet,
		"/gov/service/nodes/"+of.ID+"?api-version=2024-07-01", "")
	var node struct{ Certificate string }
	if err := json.Unmarshal([]byte(text), &node); status != http.StatusOK || err != nil {
		w.Fatalf("%d %s %v", status, text, err)
	}
	return parseCert(w, node.Certificate)
}

// renewalTakesEffectAtCommit: if only the primary has a renewal, it is not used on any interface
// yet.
func (w *testService) renewalTakesEffectAtCommit(sessions []*session) {
	leader, backups := w.Leader(), w.Backups()
	before, self := w.servedCert(leader, endorsed), w.servedCert(leader, own)
	for _, b := range backups {
		fixture.Check(w, w.Pause(b))
	}
	args, want := validityArgs(time.Now().Add(-day), 200)
	c, p := w.passUncommitted(leader, action("set_node_certificate_validity",
		withArg(args, "node_id", leader.ID)))
	if got := w.storedNodeCert(leader, leader); !got.NotAfter.Equal(want[1]) {
		w.Errorf("the table has a certificate until %v, want %v", got.NotAfter, want[1])
	}
	if !w.servedCert(leader, endorsed).Equal(before) || !w.servedCert(leader, own).Equal(self) {
		w.Error("clients see a certificate that is not committed")
	}
	for _, b := range backups {
		fixture.Check(w, w.Resume(b))
	}
	fixture.Check(w, c.WaitCommitted(w.Context(), p.TxID))
	w.waitValidity(leader, want)
	for _, b := range backups {
		if got := w.servedCert(b, endorsed); got.NotAfter.Equal(want[1]) {
			w.Errorf("node %d has a new certificate too", b.Index)
		}
	}
	w.exerciseSessions(sessions)
}

// waitValidity waits until a node serves both certificates with this validity.
func (w *testService) waitValidity(n *sandbox.Node, want [2]time.Time) {
	w.Helper()
	service.RetryUntil(w, "new certificates", func() error {
		for _, name := range []string{endorsed, own} {
			if got := w.servedCert(n, name); !got.NotBefore.Equal(want[0]) ||
				!got.NotAfter.Equal(want[1]) {
				return fmt.Errorf("node %d serves %s to %s on %s, want %v", n.Index, got.NotBefore,
					got.NotAfter, name, want)
			}
		}
		return nil
	})
}

// renewEverything renews all certificates with one proposal, made at a backup, and returns the
// service's new certificate.
func (w *testService) renewEverything(sessions []*session) []byte {
	founded := w.Read("service_cert.pem")
	nodes, wantNodes := validityArgs(time.Now().Add(-2*day), 300)
	forService, wantService := validityArgs(time.Now().Add(-3*day), 365)
	w.passAndCommit(w.Backups()[0], action("set_all_nodes_certificate_validity", nodes),
		action("set_service_certificate_validity", forService))
	var renewed string
	for _, n := range w.Nodes() {
		w.waitValidity(n, wantNodes)
		service.RetryUntil(w, "the service's certificate", func() error {
			renewed = w.serviceCert(n)
			got := parseCert(w, renewed)
			if !got.NotBefore.Equal(wantService[0]) || !got.NotAfter.Equal(wantService[1]) {
				return fmt.Errorf("node %d shows one from %v to %v, want %v", n.Index,
					got.NotBefore, got.NotAfter, wantService)
			}
			if old := parseCert(w, string(founded)); certNodeID(got) != certNodeID(old) ||
				got.Subject.String() != old.Subject.String() || got.Equal(old) {
				return errors.New("it is not a new certificate of the same service")
			}
			return nil
		})
	}
	w.checkCertChains([]byte(renewed))
	w.checkCertChains(founded) // still valid, and with the same key
	w.exerciseSessions(sessions)
	for _, n := range w.Nodes() {
		w.exerciseSessions([]*session{w.openSession(n, []byte(renewed))})
	}
	w.assertIdentity(string(founded), renewed)
	w.waitNoWarnings()
	return []byte(renewed)
}

// assertIdentity: the assertion needs the exact text of the current certificate.
func (w *testService) assertIdentity(old, renewed string) {
	w.Helper()
	w.passAndCommit(w.Leader(), action("assert_service_identity",
		service.Args{"service_identity": renewed}))
	err := w.PassAt(w.Context(), w.Leader(), action("assert_service_identity",
		service.Args{"service_identity": old}))
	fixture.Fails(w, err, "assert_service_identity", "the certificate of before is asserted")
}

// fetchWarnings returns the warnings in a node's metrics, and those that it lists for each node.
func (w *testService) fetchWarnings(n *sandbox.Node) (metrics, nodes []string) {
	w.Helper()
	type warning struct{ Certificate, Name, State, Message string }
	var m struct {
		Warnings []warning `json:"certificate_warnings"`
	}
	w.get(n, "/node/metrics", &m)
	for _, x := range m.Warnings {
		metrics = append(metrics, strings.TrimSpace(x.Certificate+" "+x.State+" "+x.Name))
	}
	var list struct {
		Nodes []struct {
			Warning *warning `json:"certificate_warning"`
		}
	}
	w.get(n, "/node/network/nodes", &list)
	for _, x := range list.Nodes {
		if x.Warning != nil {
			nodes = append(nodes, x.Warning.State+" "+x.Warning.Name)
		}
	}
	slices.Sort(metrics)
	return metrics, nodes
}

// waitWarnings waits until a node has exactly these warnings.
func (w *testService) waitWarnings(n *sandbox.Node, metrics, nodes []string) {
	w.Helper()
	slices.Sort(metrics)
	service.RetryUntil(w, "warnings", func() error {
		m, l := w.fetchWarnings(n)
		if !slices.Equal(m, metrics) || !slices.Equal(l, nodes) {
			return fmt.Errorf("node %d warns of %q in metrics and %q in the list of nodes, want %q and %q", n.Index, m, l, metrics, nodes)
		}
		return nil
	})
}

// waitNoWarnings waits until no node has a warning.
func (w *testService) waitNoWarnings() {
	w.Helper()
	for _, n := range w.Nodes() {
		w.waitWarnings(n, nil, nil)
	}
}

// checkExpiryWarning: a certificate of one day gives warnings in its last hours, from the node
// itself and from the primary, until it is renewed.
func (w *testService) checkExpiryWarning(sessions []*session) {
	leader, backup, other := w.Leader(), w.Backups()[0], w.Backups()[1]
	args, want := validityArgs(time.Now().Add(-20*time.Hour), 1)
	w.passAndCommit(leader, action("set_node_certificate_validity",
		withArg(args, "node_id", backup.ID)))
	w.waitValidity(backup, want)
	listed := []string{"expires_soon " + backup.ID}
	w.waitWarnings(backup, []string{
		"node expires_soon " + backup.ID, "node_self_signed expires_soon " + backup.ID,
	}, listed)
	w.waitWarnings(leader, []string{"node expires_soon " + backup.ID}, listed)
	w.waitWarnings(other, nil, listed)
	for n, lines := range map[*sandbox.Node]int{leader: 1, backup: 1, other: 0} {
		w.waitLogLines(n, lines, "level=WARN",
			"the certificate of node "+backup.ID+" expires in 3 hours",
			"propose set_node_certificate_validity")
	}
	args, want = validityArgs(time.Now().Add(-time.Hour), 90)
	w.passAndCommit(leader, action("set_node_certificate_validity",
		withArg(args, "node_id", backup.ID)))
	w.waitValidity(backup, want)
	w.waitNoWarnings()
	for _, n := range []*sandbox.Node{leader, backup} {
		w.waitLogLines(n, 1, "level=INFO", "msg=\"the certificate of node "+backup.ID+
			" is valid until")
	}
	w.exerciseSessions(sessions)
}

// checkExpired: if the certificate of a node or of the service has expired, nodes still serve
// connected clients. New clients refuse them, and all nodes log it as an error.
func (w *testService) checkExpired(sessions []*session) {
	leader, backup := w.Leader(), w.Backups()[0]
	// members cannot vote for one that has expired
	args, ended := validityArgs(time.Now().Add(10*time.Second-day), 1)
	w.passAndCommit(leader, action("set_node_certificate_validity",
		withArg(args, "node_id", backup.ID)),
		action("set_service_certificate_validity", args))
	w.waitValidity(backup, ended)
	listed := []string{"expired " + backup.ID}
	w.waitWarnings(backup, []string{
		"node expired " + backup.ID, "node_self_signed expired " + backup.ID, "service expired",
	}, listed)
	w.waitWarnings(leader, []string{"node expired " + backup.ID, "service expired"}, listed)
	// otherwise they check once a minute
	w.passAndCommit(leader, action("set_node_data",
		map[string]any{"node_id": backup.ID, "node_data": "looked at"}))
	for _, n := range w.Nodes() {
		w.waitLogLines(n, 1, "level=ERROR", "the certificate of the service expired",
			"propose set_service_certificate_validity")
		w.expectReady(n)
	}
	w.exerciseSessions(sessions)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(w.serviceCert(leader)))
	if _, err := w.servedCert(leader, endorsed).Verify(x509.VerifyOptions{Roots: roots}); err ==
		nil {
		w.Error("the service's certificate of yesterday is accepted")
	}
	w.expectJoinRefused(leader)
	nodes, want := validityArgs(time.Now().Add(-day), 100)
	forService, _ := validityArgs(time.Now().Add(-day), 365)
	w.passAndCommit(leader, action("set_all_nodes_certificate_validity", nodes),
		action("set_service_certificate_validity", forService))
	for _, n := range w.Nodes() {
		w.waitValidity(n, want)
	}
	w.waitNoWarnings()
	w.exerciseSessions(sessions)
}

// expectJoinRefused starts a node that knows the service by a certificate that has expired. The
// node gives up, and says what must be renewed.
func (w *testService) expectJoinRefused(via *sandbox.Node) {
	w.Helper()
	dir := w.TempDir()
	config := fixture.Encode(w, map[string]any{
		"network": map[string]any{
			"node_to_node_interface": map[string]any{"bind_address": "127.0.0.1:0"},
			"rpc_interfaces":         map[string]any{"main": map[string]any{"bind_address": "127.0.0.1:0"}},
		},
		"command": map[string]any{
			"type": "Join", "join": map[string]any{"target_rpc_address": w.address(via, endorsed)},
		},
	})
	for name, text := range map[string]string{
		"service_cert.pem": w.serviceCert(via), "config.json": string(config),
	} {
		fixture.Check(w, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	cmd := service.Command(w, "node", "--config", "config.json")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err == nil || cmd.ProcessState.ExitCode() != 1 ||
		!strings.Contains(string(out), "set_service_certificate_validity") {
		w.Errorf("the joiner ended with %v:\n%s", err, out)
	}
}

// expectReady checks that a node is ready, whatever its certificates are.
func (w *testService) expectReady(n *sandbox.Node) {
	w.Helper()
	for _, actor := range []string{"gov", "app"} {
		w.getUnsecured(n, "/node/ready/"+actor).Must(http.StatusNoContent)
	}
}

// replaceWith replaces a node by one that knows the service by its renewed certificate. The
// replaced node was the primary. So now another one signs, also with a renewed certificate.
func (w *testService) replaceWith(renewed []byte) {
	fixture.Check(w, os.WriteFile(w.File("service_cert.pem"), renewed, 0o644))
	old := w.Leader()
	w.Kill(old)
	n := w.Replace(old)
	w.Leader() // the new node may not know the primary yet
	w.checkCertChains(renewed)
	w.exerciseSessions([]*session{w.openSession(n, renewed)})
	w.waitNoWarnings()
}

// checkVotesReachAllNodes: a vote that concerns all nodes takes effect on each.
func (w *testService) checkVotesReachAllNodes() {
	// Both actions end a chunk, because a snapshot is made at the end of one.
	for _, name := range []string{"trigger_ledger_chunk", "trigger_snapshot"} {
		before := w.completeChunks()
		_, p := w.passUncommitted(w.Leader(), action(name, nil))
		service.RetryUntil(w, name, func() error {
			after := w.completeChunks()
			if len(after) != len(before)+1 {
				return fmt.Errorf("complete chunks on every node: %v, before %v", after, before)
			}
			if first, last := after[len(after)-1][0],
				after[len(after)-1][1]; first > p.TxID.Seqno || last < p.TxID.Seqno {
				return fmt.Errorf("the new chunk is %v, and the order was %v",
					after[len(after)-1], p.TxID)
			}
			return nil
		})
	}
	backup := w.Backups()[0]
	w.passAndCommit(w.Backups()[1], action("set_node_data",
		map[string]any{"node_id": backup.ID, "node_data": map[string]any{"rack": 7}}))
	for _, n := range w.Nodes() {
		service.RetryUntil(w, "set_node_data", func() error {
			var node struct {
				Data json.RawMessage `json:"node_data"`
			}
			if w.get(n, "/node/network/nodes/"+backup.ID,
				&node); string(node.Data) != `{"rack":7}` {
				return fmt.Errorf("node %d shows %s", n.Index, node.Data)
			}
			return nil
		})
	}
}

// completeChunks returns the complete chunks that every node has, in order: first and last seqno.
func (w *testService) completeChunks() (list [][2]uint64) {
	w.Helper()
	count := map[[2]uint64]int{}
	for _, n := range w.Nodes() {
		for _, name := range fixture.Find(w, testcluster.LedgerDir(n), "*.committed") {
			var at [2]uint64
			fixture.Must(fmt.Sscanf(filepath.Base(name), "ledger_%d-%d.committed", &at[0],
				&at[1]))(w, name)
			count[at]++
		}
	}
	for at, nodes := range count {
		if nodes == len(w.Nodes()) {
			list = append(list, at)
		}
	}
	slices.SortFunc(list, func(a, b [2]uint64) int { return int(a[0]) - int(b[0]) })
	return list
}

// auditLedger runs the offline audit on a node's ledger with each certificate that the service had.
// All have one key.
func (w *testService) auditLedger(n *sandbox.Node, certs ...[]byte) {
	w.Helper()
	for _, cert := range certs {
		file := fixture.Save(w, "service.pem", cert)
		service.Verify(w, file, testcluster.LedgerDir(n))
	}
}
