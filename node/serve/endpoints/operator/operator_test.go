package operator

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster/membership"
	"concordat/node/nodeapi"
	"concordat/node/storage/capacity"
	"concordat/tests/fixture"
)

func TestJoinOverHTTP(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	m := newMachine(t, joiner)
	// the body is read first
	w.expect(w.call("POST", "/node/join", nil, []byte(`{}`)), 400, "InvalidInput")
	w.expect(w.call("POST", "/node/join", m, []byte(`{bad`)), 400, "InvalidInput")
	w.expect(w.call("POST", "/node/join", m, nil), 400, "InvalidInput")
	w.expect(w.call("POST", "/node/join", nil, m.request(t)), 500,
		`{"error":{"code":"InternalError","message":"OpenSSL error: missing object"}}`)
	pending := fmt.Sprintf(`{"node_id":"%s","node_status":"Pending"}`, m.key.ID())
	r := w.join(m)
	w.expect(r, 200, pending)
	fixture.Equal(t, r.Get("x-ms-ccf-transaction-id"), "2.2", "the answer names")
	w.expect(w.join(m), 200, pending)

	w.ledger.isPrimary, w.node.primary = false, strings.Repeat("1", 64)
	other := newMachine(t, "127.0.0.1:300")
	w.expect(w.join(m), 200, pending) // a backup knows it too
	r = w.join(other)
	w.expect(r, 308,
		`{"error":{"code":"NodeCannotHandleRequest","message":"Node is not primary; cannot handle write"}}`)
	fixture.Equal(t, r.Get("location"), "https://primary.example:443/node/join", "location")
	w.expect(w.on("elsewhere", "POST", "/node/join", other, other.request(t)), 500, "InternalError")
	w.node.primary = ""
	w.expect(w.join(other), 500,
		`{"error":{"code":"InternalError","message":"Primary unknown"}}`)
}

func TestJoinByStateOfTheNode(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	for _, s := range []State{Uninitialized, Initialized, Pending, ReadingPublicLedger} {
		w.node.state = s
		m := newMachine(t, joiner)
		w.expect(w.join(m), 500,
			`{"error":{"code":"InternalError","message":"Target node should be part of network to accept new nodes."}}`)
	}
	for i, s := range []State{PartOfPublicNetwork, ReadingPrivateLedger, PartOfNetwork} {
		w.node.state = s
		m := newMachine(t, fmt.Sprintf("127.0.0.1:%d", 200+i))
		w.expect(w.join(m), 200, "")
	}
	w.node.service = nil
	m := newMachine(t, "127.0.0.1:900")
	w.expect(w.join(m), 500, "InternalError")
}

func TestOpeningServiceGivesItsSecretsToTheNodeAlone(t *testing.T) {
	w := newWorld(t, tables.ServiceOpening)
	m := newMachine(t, joiner)
	r := w.join(m)
	if r.Status != 200 || !strings.Contains(string(r.Body), "PRIVATE KEY") {
		t.Fatalf("got %d", r.Status)
	}
	bad := newMachine(t, "127.0.0.1:300")
	bad.info.QuoteInfo = m.info.QuoteInfo // another node's evidence
	w.expect(w.join(bad), 401,
		`{"error":{"code":"InvalidQuote","message":"Quote report data does not contain node's public key hash"}}`)
}

// A node may be trusted without a vote, and its row lost with the primary. The tables would then
// not show that the node has the service's key.
func TestALostNodeGetsNoSecrets(t *testing.T) {
	for _, lost := range []bool{false, true} {
		w := newWorld(t, tables.ServiceRecovering)
		m := newMachine(t, joiner)
		w.ledger.lost = lost
		r := w.join(m)
		if r.Later == nil || !w.ledger.options.Awaited {
			t.Fatal("the answer does not wait")
		}
		r.Later(r)
		if has := strings.Contains(string(r.Body), "PRIVATE KEY"); has == lost ||
			lost && r.Status != http.StatusServiceUnavailable {
			t.Errorf("lost %v: %d, with the key %v", lost, r.Status, has)
		}
	}
}

func TestLifeOfARetirement(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	m := newMachine(t, joiner)
	id := m.key.ID()
	path := "/node/network/nodes/" + id
	w.expect(w.call("DELETE", path, nil, nil), 404,
		`{"error":{"code":"ResourceNotFound","message":"No such node"}}`)
	w.expect(w.join(m), 200, "")
	w.node.group.ids = append(w.node.group.ids, raftID(id))
	const early = `{"error":{"code":"NodeNotRetiredCommitted","message":"Node is not completely retired"}}`
	none, mark := `{"nodes":[]}`, "/node/network/nodes/set_retired_committed"
	step := func(what string, status int, body string) {
		t.Helper()
		w.expect(w.call("DELETE", path, nil, nil), status, body)
		if what != "" {
			w.expectGet("/node/network/removable_nodes", 200, what)
		}
	}
	step(none, 400, early)
	for _, s := range []tables.NodeStatus{tables.NodeTrusted, tables.NodeRetired} {
		w.change(id, func(row *tables.NodeInfo) { row.Status = s })
		w.expect(w.call("POST", mark, w.self, nil), 204, "")
		step(none, 400, early) // its vote is still needed
	}
	w.node.group = fakeGroup{ids: w.node.group.ids[:1]}
	w.node.group.joint = true
	w.expect(w.call("POST", mark, w.self, nil), 204, "")
	step(none, 400, early)
	w.node.group.joint = false
	w.ledger.committed--
	w.expect(w.call("POST", mark, w.self, nil), 204, "")
	w.ledger.committed++
	step(none, 400, early)

	w.expect(w.call("POST", mark, nil, nil), 401, "InvalidAuthenticationInfo")
	w.expect(w.call("POST", mark, newMachine(t, "x:1"), nil), 401, "InvalidAuthenticationInfo")
	w.expect(w.call("POST", mark, w.self, nil), 204, "")
	step(none, 400, early) // the mark is not committed yet
	w.ledger.committed = w.ledger.store.Head().Seqno
	w.node.copying = []string{w.node.id}
	step(none, 400, early) // another node copies the ledger from it
	w.node.copying = nil
	var list struct{ Nodes []nodeInfo }
	w.decode("/node/network/removable_nodes", &list)
	if len(list.Nodes) != 1 || list.Nodes[0].ID != id || list.Nodes[0].Primary {
		t.Errorf("removable: %+v", list.Nodes)
	}
	step("", 200, "true")
	step(none, 404, "ResourceNotFound")
}

// Until the service is open, the response keeps the evidence of all nodes that could read a
// recovery share. Members check it before they submit one.
func TestNodesOfARecoveryAreRemembered(t *testing.T) {
	w := newWorld(t, tables.ServiceRecovering)
	m := newMachine(t, joiner)
	id := m.key.ID()
	csr := fixture.Must(keys.NodeCSR(rand.Reader, m.key, "CN=node", nil))(t)
	m.info.CertificateSigningRequest = string(csr)
	w.expect(w.join(m), 200, "")
	w.change(id, func(row *tables.NodeInfo) {
		row.Status, row.RetiredCommitted = tables.NodeRetired, true
	})
	w.ledger.committed = w.ledger.store.Head().Seqno
	for _, status := range []tables.ServiceStatus{
		tables.ServiceRecovering, tables.ServiceWaiting, tables.ServiceOpen,
	} {
		w.put(func(tx *kv.Tx) {
			info, _, err := tables.Service.Get(tx)
			fixture.Check(t, err)
			info.Status = status
			fixture.Check(t, tables.Service.Put(tx, info))
		})
		want, body := 400, "once the service is open"
		if status == tables.ServiceOpen {
			want, body = 200, "true"
		}
		if r := w.call("DELETE", "/node/network/nodes/"+id, nil, nil); r.Status != want ||
			!strings.Contains(string(r.Body), body) {
			t.Errorf("%s: %d %s", status, r.Status, r.Body)
		}
	}
}

// TestWhoBeganARecovery: the operator who began it may have removed that node from the tables.
func TestWhoBeganARecovery(t *testing.T) {
	w := newWorld(t, tables.ServiceRecovering)
	for _, stranger := range []bool{false, true} {
		w.node.stranger = stranger
		for path, want := range map[string]bool{
			"/node/quotes": false, "/node/quotes?retired=true": stranger,
		} {
			var list struct{ Quotes []quoteView }
			w.decode(path, &list)
			if last := list.Quotes[len(list.Quotes)-1]; (last == quoteView{NodeID: "unknown"}) !=
				want {
				t.Errorf("%s, begun by a stranger: %t, ends with %+v", path, stranger, last)
			}
		}
	}
}

// The responses of a backup among three, and then of the retired one.
func TestConsensusAsRecorded(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	peers := map[string]string{"127.0.0.1:201": "", "127.0.0.1:202": ""}
	voters := []string{w.node.id}
	for address := range peers {
		m := newMachine(t, address)
		w.put(func(tx *kv.Tx) {
			m.trust(t, tx)
		})
		peers[address] = m.key.ID()
		voters = append(voters, m.key.ID())
	}
	w.node.primary, w.ledger.isPrimary = peers["127.0.0.1:201"], false
	w.node.standing = membership.ConsensusStatus{
		View: 2, Leadership: membership.Follower, Voters: voters, Since: 3,
	}
	body := strings.NewReplacer( // in one pass, because a random id may have "381" in it
		"8dd8bb56a4d38fabc9858b43b37ba06b7d24209e0ec7556a95d655cb0835d19d", w.node.id,
		"127.0.0.1:18139", "127.0.0.1:100",
		"7964b868dcd407bb0786c0f257e8b2c4cd482ac134e4daa839ff34704d12fb9d", peers["127.0.0.1:201"],
		"127.0.0.1:18119", "127.0.0.1:201",
		"cdacb06b4f7341ba9c1704c0849b4a38f20e807928867c0944ec64051dcd4b4c", peers["127.0.0.1:202"],
		"127.0.0.1:18159", "127.0.0.1:202",
		"381", "3",
	).Replace(recordedBody(t, "16-multinode.backup/node/consensus"))
	w.expectGet("/node/consensus", 200, canonical(t, body))

	w.change(w.node.id, func(row *tables.NodeInfo) { row.Status = tables.NodeRetired })
	phase := func() string {
		var d struct{ Details consensusDetails }
		w.decode("/node/consensus", &d)
		return d.Details.Membership + " " + d.Details.RetirementPhase
	}
	w.ledger.committed--
	fixture.Equal(t, phase(), "Retired Ordered")
	w.put(func(tx *kv.Tx) { tx.Map(tables.SignaturesTable).Put(tables.Z8, []byte("{}")) })
	w.ledger.committed -= 2
	fixture.Equal(t, phase(), "Retired Signed")
	w.ledger.committed += 2
	fixture.Equal(t, phase(), "Retired Completed")
	w.change(w.node.id, func(row *tables.NodeInfo) { row.RetiredCommitted = true })
	w.ledger.committed--
	fixture.Equal(t, phase(), "Retired Completed")
	w.ledger.committed++
	fixture.Equal(t, phase(), "Retired RetiredCommitted")
}

func TestConsensusOfAPrimary(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	other, gone := strings.Repeat("b", 64), strings.Repeat("c", 64)
	w.node.standing.Voters, w.node.standing.Outgoing = []string{w.node.id, other},
		[]string{w.node.id, gone}
	w.node.standing.Peers = []membership.PeerProgress{{
		NodeID: other, Seqno: 7, Silent: 1500 * time.Millisecond,
	}}
	var d struct{ Details consensusDetails }
	w.decode("/node/consensus", &d)
	if a := d.Details.Acks; len(a) != 2 || a[other] != (voterProgress{1500, 7}) ||
		a[gone] != (voterProgress{}) {
		t.Errorf("acks %+v", a)
	}
	if c := d.Details.Configs; len(c) != 2 || len(c[0].Nodes) != 2 || len(c[1].Nodes) != 2 ||
		*d.Details.Primary != w.node.id {
		t.Errorf("configs %+v", c)
	}
	want := fmt.Sprintf(`{"%s":{"address":"127.0.0.1:100"},"%s":{"address":""}}`, w.node.id, other)
	w.expectGet("/node/config", 200, canonical(t, want))
}

func TestWhoIsPrimary(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	w.expectGet("/node/primary", 200, "")
	w.expect(w.call("HEAD", "/node/primary", nil, nil), 200, "")
	w.expectGet("/node/backup", 404, "ResourceNotFound")
	w.expectGet("/node/network/nodes/primary", 200, "")
	w.ledger.isPrimary, w.node.primary = false, strings.Repeat("1", 64)
	w.expectGet("/node/primary", 404, "ResourceNotFound")
	w.expectGet("/node/backup", 200, "")
	r := w.call("HEAD", "/node/primary", nil, nil)
	if w.expect(r, 308, ""); r.Get("location") != "https://primary.example:443/node/primary" {
		t.Errorf("location %q", r.Get("location"))
	}
	w.expect(w.on("only_here", "HEAD", "/node/primary", nil, nil), 500, "")
	// the table has no row for it here
	w.expectGet("/node/network/nodes/primary", 404, "ResourceNotFound")
	w.node.primary, w.node.standing.View = "", 6
	w.expect(w.call("HEAD", "/node/primary", nil, nil), 500, "")
	w.expectGet("/node/network/nodes/primary", 500, "InternalError")
	var n networkInfo
	w.decode("/node/network", &n)
	if n.Primary != nil || n.View == nil || *n.View != 6 {
		t.Errorf("network %+v", n)
	}
}

// TestBeforeTheLedger: the responses are those of CCF's pending nodes.
func TestBeforeTheLedger(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	w.ledger, w.node.state, w.node.primary = nil, Pending, ""
	for path, status := range map[string]int{
		"/node/network": 404, "/node/primary": 404, "/node/backup": 200, "/node/consensus": 404,
		"/node/config": 404, "/node/network/nodes": 200,
		"/node/quotes": 200, "/node/service/configuration": 204, "/node/network/nodes/primary": 404,
		"/node/ready/gov": 503, "/node/ready/app": 503,
		"/node/network/lag": 404, "/node/network/removable_nodes": 200,
	} {
		fixture.Equal(t, w.get(path).Status, status, path)
	}
	w.expectGet("/node/network/nodes", 200, `{"nodes":[]}`)
	w.expect(w.call("HEAD", "/node/primary", nil, nil), 500, "")
	m := newMachine(t, joiner)
	w.expect(w.join(m), 500, "InternalError")
}

func TestReadyWhileRecovering(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	for s, want := range map[State][2]int{
		PartOfNetwork: {204, 204}, PartOfPublicNetwork: {204, 503}, ReadingPrivateLedger: {204, 503}, ReadingPublicLedger: {503, 503}, Pending: {503, 503},
	} {
		w.node.state = s
		for i, actor := range []string{"gov", "app"} {
			fixture.Equal(t, w.get("/node/ready/"+actor).Status, want[i], s, actor)
		}
	}
}

func TestLag(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	pending, silent := newMachine(t, joiner), newMachine(t, "127.0.0.1:300")
	for _, m := range []*machine{pending, silent} {
		w.expect(w.join(m), 200, "")
	}
	w.ledger.committed = w.ledger.store.Head().Seqno // 3
	w.node.standing.Peers = []membership.PeerProgress{{
		NodeID: pending.key.ID(), Seqno: 1, Silent: 20 * time.Millisecond,
	}}
	var got struct {
		Committed uint64
		Nodes     []nodeapi.Progress
	}
	w.decode("/node/network/lag", &got)
	if got.Committed != 3 || len(got.Nodes) != 3 {
		t.Fatalf("%+v", got)
	}
	for _, n := range got.Nodes {
		text, _ := json.Marshal(n)
		want := map[string]string{
			w.node.id:        `{"behind":0,"last_received_ms":0,"node_id":"%s","seqno":3,"status":"Trusted"}`,
			pending.key.ID(): `{"behind":2,"last_received_ms":20,"node_id":"%s","seqno":1,"status":"Pending"}`,
			silent.key.ID():  `{"behind":null,"last_received_ms":null,"node_id":"%s","seqno":null,"status":"Pending"}`,
		}[n.ID]
		fixture.Equal(t, string(text), fmt.Sprintf(want, n.ID))
	}
}

func TestMetricsOfDisks(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	if r := w.get("/node/metrics"); strings.Contains(string(r.Body), "disks") {
		t.Errorf("nobody knows how much room there is, but %s", r.Body)
	}
	w.node.disks.Disk = capacity.Disk{Free: 1, Size: 100}
	w.node.disks.State = capacity.Reserve
	fixture.Contains(t, w.get("/node/metrics").Body,
		`"disks":{"free_bytes":1,"size_bytes":100,"state":"reserve"}`)
}

func TestMetricsOfPeers(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	if r := w.get("/node/metrics"); strings.Contains(string(r.Body), "peers") {
		t.Errorf("a lone node shows %s", r.Body)
	}
	w.node.peers = map[string]int{"sent": 3}
	fixture.Contains(t, w.get("/node/metrics").Body, `"peers":{"sent":3}`)
}

// TestWarningsOfCertificates: the responses have them, and are the same as CCF's while there are
// none.
func TestWarningsOfCertificates(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	endorse := func(days int) {
		w.put(func(tx *kv.Tx) {
			pem := fixture.Must(keys.NodeSelfCert(rand.Reader, w.self.key, "CN=Node", nil,
				keys.ValidForDays(now.Add(-20*time.Hour), days)))(t)
			tables.EndorsedCerts.Put(tx, w.node.id, pem)
		})
	}
	paths := []string{
		"/node/network/nodes", "/node/network/nodes/" + w.node.id,
		"/node/network/nodes/self", "/node/network/nodes/primary",
	}
	wants := func(when, part string) {
		t.Helper()
		for _, path := range paths {
			r := w.get(path)
			if got := strings.Contains(string(r.Body), "warning"); r.Status != 200 ||
				got != (part != "") || !strings.Contains(string(r.Body), part) {
				t.Errorf("%s, %s: %d %s", when, path, r.Status, r.Body)
			}
		}
	}
	wants("without a certificate", "")
	endorse(1)
	wants("four hours before its end",
		`"certificate_warning":{"certificate":"node","name":"`+w.node.id+`","state":"expires_soon"`)
	endorse(90)
	wants("renewed", "")

	if r := w.get("/node/metrics"); strings.Contains(string(r.Body), "warning") {
		t.Errorf("nothing is wrong, but %s", r.Body)
	}
	w.node.warnings = []certs.Warning{{Kind: certs.Service, State: certs.Expired, SecondsLeft: -3}}
	fixture.Contains(t, w.get("/node/metrics").Body,
		`"certificate_warnings":[{"certificate":"service","state":"expired"`)
}

// recordedBody returns the body of a transcript's response.
func recordedBody(t *testing.T, id string) string {
	t.Helper()
	var all []struct {
		ID   string
		Body struct{ UTF8 string } `json:"response_body"`
	}
	fixture.JSON(t, &all, "http-transcripts", "16-multinode.json")
	for _, r := range all {
		if r.ID == id {
			return r.Body.UTF8
		}
	}
	t.Fatalf("no recording %s", id)
	return ""
}

func canonical(t *testing.T, text string) string {
	t.Helper()
	var v any
	fixture.Decode(t, []byte(text), &v)
	return string(fixture.Encode(t, v))
}

// A node that recovers or joins answers already.
func TestBeforeThereIsALedger(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	w.ledger = nil
	for _, path := range []string{
		"/network", "/service/previous_identity", "/service/anchors", "/network/nodes/" + w.node.id,
		"/service/edge?seqno=1",
	} {
		w.expectGet("/node"+path, 404, "ResourceNotFound")
	}
}

// TestMemoryIsReadWhileOthersWork: any client may ask for it at any rate, so the response must not
// stop the world.
func TestMemoryIsReadWhileOthersWork(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	// without those of the garbage collector
	pauses := []metrics.Sample{{Name: "/sched/pauses/total/other:seconds"}}
	count := func() (n uint64) {
		metrics.Read(pauses)
		for _, c := range pauses[0].Value.Float64Histogram().Counts {
			n += c
		}
		return n
	}
	before := count()
	const many = 50
	for range many {
		r := w.get("/node/memory")
		var m struct {
			Current uint64 `json:"current_allocated_heap_size"`
			Peak    uint64 `json:"peak_allocated_heap_size"`
		}
		fixture.Decode(t, r.Body, &m)
		if r.Status != 200 || m.Current == 0 || m.Peak < m.Current {
			t.Fatalf("%d %s", r.Status, r.Body)
		}
	}
	if n := count() - before; n >= many {
		t.Errorf("everything stopped %d times for %d requests", n, many)
	}
}
