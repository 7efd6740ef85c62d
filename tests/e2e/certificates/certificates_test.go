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

	"concordat/node/tools/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/cluster"
	"concordat/tests/service"
)

// Covers the renewal of all certificates of a service, certificates that end soon or have ended,
// and the replacement of a node.
func TestCertificatesAreRenewedByVotes(t *testing.T) {
	w := start(t)
	founded := w.Read("service_cert.pem")
	var sessions []*session
	for _, n := range w.Nodes() {
		sessions = append(sessions, w.open(n, founded))
	}
	w.use(sessions)
	w.inOrder(founded)

	w.renewalTakesEffectAtCommit(sessions)
	renewed := w.renewEverything(sessions)
	w.endsSoon(sessions)
	w.hasEnded(sessions)
	w.ordersHaveEffect()
	w.replaceWith(renewed)
	for _, n := range w.Nodes() {
		w.verify(n, founded, renewed)
	}
}

// inOrder checks each node's certificates against one of the service.
func (w *world) inOrder(serviceCert []byte) {
	w.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(serviceCert)
	for _, n := range w.Nodes() {
		endorsed, self := w.served(n, endorsed), w.served(n, own)
		for _, name := range []string{"127.0.0.1", "localhost"} {
			if _, err := endorsed.Verify(x509.VerifyOptions{
				Roots: roots, DNSName: name,
			}); err != nil {
				w.Errorf("node %d: %v", n.Index, err)
			}
		}
		if idOf(endorsed) != n.ID || idOf(self) != n.ID {
			w.Errorf("node %d is %s, but shows certificates of %s and %s", n.Index, n.ID,
				idOf(endorsed), idOf(self))
		}
		fixture.Works(w, self.CheckSignature(self.SignatureAlgorithm, self.RawTBSCertificate,
			self.Signature), "node", n.Index)
		var shown struct {
			PEM string `json:"self_signed_certificate"`
		}
		w.get(n, "/node/self_signed_certificate", &shown)
		if !parse(w, shown.PEM).Equal(self) {
			w.Errorf("node %d shows another self-signed certificate than it serves", n.Index)
		}
	}
}

// row returns the certificate of a node in the newest state of another one.
func (w *world) row(at, of *sandbox.Node) *x509.Certificate {
	w.Helper()
	s := w.open(at, w.Read("service_cert.pem"))
	defer s.conn.Close()
	status, text := w.send(s, http.MethodGet,
		"/gov/service/nodes/"+of.ID+"?api-version=2024-07-01", "")
	var node struct{ Certificate string }
	if err := json.Unmarshal([]byte(text), &node); status != http.StatusOK || err != nil {
		w.Fatalf("%d %s %v", status, text, err)
	}
	return parse(w, node.Certificate)
}

// renewalTakesEffectAtCommit: if only the primary has a renewal, it is not used on any interface
// yet.
func (w *world) renewalTakesEffectAtCommit(sessions []*session) {
	leader, backups := w.Leader(), w.Backups()
	before, self := w.served(leader, endorsed), w.served(leader, own)
	for _, b := range backups {
		fixture.Check(w, w.Pause(b))
	}
	args, want := window(time.Now().Add(-day), 200)
	c, p := w.proposed(leader, action("set_node_certificate_validity",
		with(args, "node_id", leader.ID)))
	if got := w.row(leader, leader); !got.NotAfter.Equal(want[1]) {
		w.Errorf("the table has a certificate until %v, want %v", got.NotAfter, want[1])
	}
	if !w.served(leader, endorsed).Equal(before) || !w.served(leader, own).Equal(self) {
		w.Error("clients see a certificate that is not committed")
	}
	for _, b := range backups {
		fixture.Check(w, w.Resume(b))
	}
	fixture.Check(w, c.WaitCommitted(w.Context(), p.TxID))
	w.shows(leader, want)
	for _, b := range backups {
		if got := w.served(b, endorsed); got.NotAfter.Equal(want[1]) {
			w.Errorf("node %d has a new certificate too", b.Index)
		}
	}
	w.use(sessions)
}

// shows waits until a node serves both certificates with this validity.
func (w *world) shows(n *sandbox.Node, want [2]time.Time) {
	w.Helper()
	service.Until(w, "new certificates", func() error {
		for _, name := range []string{endorsed, own} {
			if got := w.served(n, name); !got.NotBefore.Equal(want[0]) ||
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
func (w *world) renewEverything(sessions []*session) []byte {
	founded := w.Read("service_cert.pem")
	nodes, wantNodes := window(time.Now().Add(-2*day), 300)
	forService, wantService := window(time.Now().Add(-3*day), 365)
	w.decide(w.Backups()[0], action("set_all_nodes_certificate_validity", nodes),
		action("set_service_certificate_validity", forService))
	var renewed string
	for _, n := range w.Nodes() {
		w.shows(n, wantNodes)
		service.Until(w, "the service's certificate", func() error {
			renewed = w.serviceCert(n)
			got := parse(w, renewed)
			if !got.NotBefore.Equal(wantService[0]) || !got.NotAfter.Equal(wantService[1]) {
				return fmt.Errorf("node %d shows one from %v to %v, want %v", n.Index,
					got.NotBefore, got.NotAfter, wantService)
			}
			if old := parse(w, string(founded)); idOf(got) != idOf(old) ||
				got.Subject.String() != old.Subject.String() || got.Equal(old) {
				return errors.New("it is not a new certificate of the same service")
			}
			return nil
		})
	}
	w.inOrder([]byte(renewed))
	w.inOrder(founded) // still valid, and with the same key
	w.use(sessions)
	for _, n := range w.Nodes() {
		w.use([]*session{w.open(n, []byte(renewed))})
	}
	w.assertIdentity(string(founded), renewed)
	w.quiet()
	return []byte(renewed)
}

// assertIdentity: the assertion needs the exact text of the current certificate.
func (w *world) assertIdentity(old, renewed string) {
	w.Helper()
	w.decide(w.Leader(), action("assert_service_identity",
		service.Args{"service_identity": renewed}))
	err := w.PassAt(w.Context(), w.Leader(), action("assert_service_identity",
		service.Args{"service_identity": old}))
	fixture.Fails(w, err, "assert_service_identity", "the certificate of before is asserted")
}

// warned returns the warnings in a node's metrics, and those that it lists for each node.
func (w *world) warned(n *sandbox.Node) (metrics, nodes []string) {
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

// wants waits until a node has exactly these warnings.
func (w *world) wants(n *sandbox.Node, metrics, nodes []string) {
	w.Helper()
	slices.Sort(metrics)
	service.Until(w, "warnings", func() error {
		m, l := w.warned(n)
		if !slices.Equal(m, metrics) || !slices.Equal(l, nodes) {
			return fmt.Errorf("node %d warns of %q in metrics and %q in the list of nodes, want %q and %q", n.Index, m, l, metrics, nodes)
		}
		return nil
	})
}

// quiet waits until no node has a warning.
func (w *world) quiet() {
	w.Helper()
	for _, n := range w.Nodes() {
		w.wants(n, nil, nil)
	}
}

// endsSoon: a certificate of one day gives warnings in its last hours, from the node itself and
// from the primary, until it is renewed.
func (w *world) endsSoon(sessions []*session) {
	leader, backup, other := w.Leader(), w.Backups()[0], w.Backups()[1]
	args, want := window(time.Now().Add(-20*time.Hour), 1)
	w.decide(leader, action("set_node_certificate_validity", with(args, "node_id", backup.ID)))
	w.shows(backup, want)
	listed := []string{"expires_soon " + backup.ID}
	w.wants(backup, []string{
		"node expires_soon " + backup.ID, "node_self_signed expires_soon " + backup.ID,
	}, listed)
	w.wants(leader, []string{"node expires_soon " + backup.ID}, listed)
	w.wants(other, nil, listed)
	for n, lines := range map[*sandbox.Node]int{leader: 1, backup: 1, other: 0} {
		w.says(n, lines, "level=WARN", "the certificate of node "+backup.ID+" expires in 3 hours",
			"propose set_node_certificate_validity")
	}
	args, want = window(time.Now().Add(-time.Hour), 90)
	w.decide(leader, action("set_node_certificate_validity", with(args, "node_id", backup.ID)))
	w.shows(backup, want)
	w.quiet()
	for _, n := range []*sandbox.Node{leader, backup} {
		w.says(n, 1, "level=INFO", "msg=\"the certificate of node "+backup.ID+" is valid until")
	}
	w.use(sessions)
}

// hasEnded: if the certificate of a node or of the service has ended, nodes still serve connected
// clients. New clients refuse them, and all nodes log it as an error.
func (w *world) hasEnded(sessions []*session) {
	leader, backup := w.Leader(), w.Backups()[0]
	// members cannot vote for one that has ended
	args, ended := window(time.Now().Add(10*time.Second-day), 1)
	w.decide(leader, action("set_node_certificate_validity", with(args, "node_id", backup.ID)),
		action("set_service_certificate_validity", args))
	w.shows(backup, ended)
	listed := []string{"expired " + backup.ID}
	w.wants(backup, []string{
		"node expired " + backup.ID, "node_self_signed expired " + backup.ID, "service expired",
	}, listed)
	w.wants(leader, []string{"node expired " + backup.ID, "service expired"}, listed)
	// otherwise they check once a minute
	w.decide(leader, action("set_node_data",
		map[string]any{"node_id": backup.ID, "node_data": "looked at"}))
	for _, n := range w.Nodes() {
		w.says(n, 1, "level=ERROR", "the certificate of the service expired",
			"propose set_service_certificate_validity")
		w.ready(n)
	}
	w.use(sessions)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(w.serviceCert(leader)))
	if _, err := w.served(leader, endorsed).Verify(x509.VerifyOptions{Roots: roots}); err == nil {
		w.Error("the service's certificate of yesterday is accepted")
	}
	w.refusedToJoin(leader)
	nodes, want := window(time.Now().Add(-day), 100)
	forService, _ := window(time.Now().Add(-day), 365)
	w.decide(leader, action("set_all_nodes_certificate_validity", nodes),
		action("set_service_certificate_validity", forService))
	for _, n := range w.Nodes() {
		w.shows(n, want)
	}
	w.quiet()
	w.use(sessions)
}

// refusedToJoin starts a node that knows the service by a certificate that has ended. The node
// gives up, and says what must be renewed.
func (w *world) refusedToJoin(via *sandbox.Node) {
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

// ready checks that a node is ready, whatever its certificates are.
func (w *world) ready(n *sandbox.Node) {
	w.Helper()
	for _, actor := range []string{"gov", "app"} {
		w.ask(n, "/node/ready/"+actor).Must(http.StatusNoContent)
	}
}

// replaceWith replaces a node by one that knows the service by its renewed certificate. The
// replaced node was the primary. So now another one signs, also with a renewed certificate.
func (w *world) replaceWith(renewed []byte) {
	fixture.Check(w, os.WriteFile(w.File("service_cert.pem"), renewed, 0o644))
	old := w.Leader()
	w.Kill(old)
	n := w.Replace(old)
	w.Leader() // the new node may not know the primary yet
	w.inOrder(renewed)
	w.use([]*session{w.open(n, renewed)})
	w.quiet()
}

// ordersHaveEffect: a vote that concerns all nodes takes effect on each.
func (w *world) ordersHaveEffect() {
	// Both actions end a chunk, because a snapshot is made at the end of one.
	for _, name := range []string{"trigger_ledger_chunk", "trigger_snapshot"} {
		before := w.chunks()
		_, p := w.proposed(w.Leader(), action(name, nil))
		service.Until(w, name, func() error {
			after := w.chunks()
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
	w.decide(w.Backups()[1], action("set_node_data",
		map[string]any{"node_id": backup.ID, "node_data": map[string]any{"rack": 7}}))
	for _, n := range w.Nodes() {
		service.Until(w, "set_node_data", func() error {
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

// chunks returns the complete chunks that every node has, in order: first and last seqno.
func (w *world) chunks() (list [][2]uint64) {
	w.Helper()
	count := map[[2]uint64]int{}
	for _, n := range w.Nodes() {
		for _, name := range fixture.Find(w, cluster.LedgerDir(n), "*.committed") {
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

// verify runs the offline audit on a node's ledger with each certificate that the service had. All
// have one key.
func (w *world) verify(n *sandbox.Node, certs ...[]byte) {
	w.Helper()
	for _, cert := range certs {
		file := fixture.Save(w, "service.pem", cert)
		service.Verify(w, file, cluster.LedgerDir(n))
	}
}
