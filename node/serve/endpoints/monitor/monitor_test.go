package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
	"concordat/governance/certs"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/host/budget"
	"concordat/node/host/metrics"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/serve/scheduler"
	"concordat/node/storage/capacity"
	"concordat/node/storage/scrub"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
)

// Ids of nodes, which no label may have.
var ids = []string{strings.Repeat("a1", 32), strings.Repeat("b2", 32), strings.Repeat("c3", 32)}

// fakeNode is a primary of three nodes. One of the others was silent for long.
type fakeNode struct{ Node }

func (fakeNode) ID() string            { return ids[0] }
func (fakeNode) State() operator.State { return operator.PartOfNetwork }
func (fakeNode) Ready(string) bool     { return true }
func (fakeNode) Evidence() *attest.Evidence {
	return &attest.Evidence{Format: attest.FormatVirtual}
}
func (fakeNode) PrimaryID() (string, bool) { return ids[0], true }
func (fakeNode) LastSigned() ledger.Seqno  { return 1 }
func (fakeNode) HasWholeLedger() bool      { return true }

func (fakeNode) Storage() scrub.Report {
	return scrub.Report{
		Damaged: []scrub.File{{Place: scrub.InArchive}}, IndexHoles: [][2]uint64{{3, 9}},
		IndexLag: 7, Backup: &scrub.BackupSnapshot{Seqno: 20, SignedAt: 1000},
	}
}

func (fakeNode) SnapshotTooLarge() bool { return true }
func (fakeNode) Seen() preview.Nodes {
	return preview.Nodes{Live: map[string]bool{ids[0]: true, ids[1]: true, ids[2]: false}}
}
func (fakeNode) Sessions() server.Metrics {
	return server.Metrics{Interfaces: map[string]server.InterfaceMetrics{
		"main": {Active: 4, Refused: 5},
	}}
}
func (fakeNode) Disks() capacity.Status {
	return capacity.Status{Report: capacity.Report{Disk: capacity.Disk{Free: 1000, Size: 2000}}}
}
func (fakeNode) PeerTraffic() peer.Metrics {
	return peer.Metrics{SentBytes: 6, Dropped: map[string]uint64{"gap": 2}}
}
func (fakeNode) Certificates() []certs.Certificate {
	end := func(s int64) keys.Validity { return keys.Validity{NotAfter: time.Unix(s, 0)} }
	return []certs.Certificate{
		{Kind: certs.Service, Window: end(500)},
		{Kind: certs.Node, Name: ids[0], Window: end(900)},
		{Kind: certs.Node, Name: ids[1], Window: end(800)},
	}
}
func (fakeNode) Standing() membership.ConsensusStatus {
	return membership.ConsensusStatus{
		View: 2, Leadership: membership.Leader, Voters: ids, Peers: []membership.PeerProgress{
			{NodeID: ids[1], Seqno: 1, Report: stalled(wellness.Log)},
			{NodeID: ids[2], Silent: 90 * time.Second, Report: stalled(wellness.Replication)},
		},
		Health: core.Health{Timeout: 5 * time.Second},
	}
}

func stalled(part wellness.Part) wellness.Report {
	return wellness.Report{Stall: wellness.Stall{Part: part, Age: time.Minute}, Standby: true}
}

func (fakeNode) Health() operator.Health {
	return operator.Health{
		Report: stalled(wellness.Log), CommitWait: 9 * time.Second, CommitTimeout: 6 * time.Second,
	}
}

type memLedger struct {
	frontend.Ledger
	*kv.Store
}

func (c memLedger) Begin() *kv.Tx          { return c.Store.Begin() }
func (c memLedger) CanReplicate() bool     { return true }
func (c memLedger) View() ledger.View      { return 2 }
func (c memLedger) Last() ledger.TxID      { return c.Head() }
func (c memLedger) Committed() ledger.TxID { return c.Head() }

// stuckLedger has committed none of its transactions.
type stuckLedger struct{ memLedger }

func (stuckLedger) Committed() ledger.TxID { return ledger.TxID{} }

func newMemLedger(t *testing.T) memLedger {
	store := kv.NewMemory()
	t.Cleanup(func() { _ = store.Close() })
	tx := store.Begin()
	defer tx.Release()
	for i, id := range ids {
		address := fmt.Sprintf(`{"bind_address":"host%d.example:100"}`, i)
		fixture.Check(t, tables.Nodes.Put(tx, id, tables.NodeInfo{
			Status: tables.NodeTrusted, NodeToNodeInterface: jsondoc.Opaque(address), Operator: id,
		}))
		record := fmt.Sprintf(`{"name":"bank%d","operator_id":%q}`, i, id)
		fixture.Check(t, tables.Members.Put(tx, id, tables.MemberInfo{
			Status: tables.MemberActive, MemberData: jsondoc.Opaque(record),
		}))
	}
	fixture.Check(t, errors.Join(tables.ReplacingNodes.Put(tx, tables.ReplacementRule{Uses: 9}),
		tables.Service.Put(tx, tables.ServiceInfo{
			Status: tables.ServiceOpen, RecoveryCount: new(uint64(2)),
		}),
		tables.Replaced.Put(tx, tables.Replacement{Rule: 1, Used: 2})))
	store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	return memLedger{Store: store}
}

// scrape returns the response to Prometheus of a node with or without a ledger.
func scrape(t *testing.T, l frontend.Ledger) string {
	t.Helper()
	m := &Monitor{
		Scheduler: scheduler.New(scheduler.Config{Clock: &scheduler.Clock{Local: time.Now}}),
		Node:      fakeNode{}, Version: "1", Snapshots: &snapshots.Files{Dir: t.TempDir()},
		TokenKeys: &jwks.Refresher{}, Ledger: &metrics.Ledger{}, Scripts: &metrics.Scripts{},
		Proposals: func(*kv.Tx) int { return 3 },
		Budget:    budget.New(budget.Plan{Total: 800, Scripts: 100}),
	}
	lease := m.Budget.Scripts.Lease(0)
	lease.Grow(10)
	m.Ledger.Committed(time.Millisecond)
	m.Ledger.Persisted(100, time.Millisecond)
	m.Ledger.PrimaryChanged()
	m.Scripts.Add(time.Millisecond, true)
	front := fixture.Must(frontend.New(frontend.Config{
		Actors: []frontend.Actor{{Name: "app", Endpoints: []frontend.Endpoint{{
			Verb: "GET", Path: "/metrics", Mode: frontend.NoTx,
			Handler: func(c *frontend.Context) error { return m.ServeMetrics(c, "text/plain") },
		}}}},
		Ledger: func() frontend.Ledger { return l },
		Log:    slog.New(slog.NewTextHandler(io.Discard, nil)),
	}))(t)
	var resp server.Response
	for range 2 { // the second answer counts the first one
		resp.Reset()
		front.Handle(context.Background(), server.NewSession(&server.Interface{}, "", nil),
			&server.Request{Method: "GET", Target: "/app/metrics", Proto: "HTTP/1.1"}, &resp)
	}
	if resp.Status != 200 {
		t.Fatalf("%d %s", resp.Status, resp.Body)
	}
	return string(resp.Body)
}

func (fakeNode) StateSizes() kv.Stats {
	return kv.Stats{OverlayBytes: 7, Base: kv.BaseGauges{
		OldestDiskOperation: time.Minute, SlowDiskOperations: 2, Sublevels: 13, DebtBytes: 500,
		Paused: time.Second, Stalled: 3 * time.Second,
	}}
}

func TestSeriesOfAPrimary(t *testing.T) {
	text := scrape(t, stuckLedger{newMemLedger(t)})
	for _, want := range []string{
		`build_info{go_version="go`, `node_state{state="PartOfNetwork"} 1`,
		`node_owner{host="host0.example",owner="bank0"} 1`,
		`node_state{state="Pending"} 0`, "service_open 1", "consensus_has_primary 1",
		"consensus_is_primary 1", "consensus_view 2", "consensus_primary_changes_total 1",
		"consensus_voters 3", "consensus_voters_alive 2", "service_recoveries 2",
		`consensus_peer_lag_transactions{peer="host1.example"} 0`,
		`consensus_peer_lag_transactions{peer="host2.example"} 1`,
		`consensus_peer_silence_seconds{peer="host2.example"} 90`,
		`consensus_peer_stalled_seconds{part="log",peer="host1.example"} 60`,
		`node_stalled_seconds{part="log"} 60`, "consensus_standby 1",
		"consensus_commit_wait_seconds 9", "consensus_commit_timeout_seconds 6",
		"ledger_appended_seqno 1", "ledger_committed_seqno 0", "ledger_signed_seqno 1",
		"ledger_commit_duration_seconds_count 1", "ledger_sync_duration_seconds_count 1",
		"ledger_written_bytes_total 100", "ledger_free_bytes 1000", `state_bytes{place="newest"} 7`,
		"state_disk_operation_age_seconds 60", "state_slow_disk_operations_total 2",
		"state_sublevels 13", "state_compaction_debt_bytes 500",
		`state_write_stall_seconds_total{cause="debt"} 1`,
		`state_write_stall_seconds_total{cause="disk"} 3`,
		`http_requests_total{code="2xx",frontend="app"} 1`,
		`http_request_duration_seconds_count{frontend="app"} 1`,
		`http_sessions{interface="main"} 4`, `http_sessions_refused_total{interface="main"} 5`,
		"transaction_conflicts_total 0", "script_duration_seconds_count 1",
		`http_exceptions_total{route="other"} 0`,
		"script_exceptions_total 1", "peer_sent_bytes_total 6",
		`peer_dropped_messages_total{reason="gap"} 2`, `nodes{status="Trusted"} 3`,
		`nodes{status="Pending"} 0`, "proposals_open 3", "replacements_total 2",
		"replacements_left 7", "ledger_whole 1",
		`damaged_files{place="archive"} 1`, `damaged_files{place="ledger"} 0`, "index_holes 1",
		"index_lag_transactions 7", "backup_snapshot_seqno 20",
		"backup_snapshot_timestamp_seconds 1000",
		`certificate_expiry_timestamp_seconds{certificate="node"} 800`,
		`certificate_expiry_timestamp_seconds{certificate="service"} 500`,
		"token_key_refresh_failures_total 0", "snapshot_too_large 1", "memory_budget_bytes 800",
		`memory_share_bytes{account="scripts"} 100`, `memory_used_bytes{account="scripts"} 10`,
		`memory_timeouts_total{account="unflushed"} 0`,
	} {
		if !strings.Contains(text, "\n"+seriesPrefix+want) {
			t.Errorf("there is no %s%s", seriesPrefix, want)
		}
	}
	if strings.Contains(text, `part="replication"`) {
		t.Error("a silent node counts as stuck")
	}
	for _, id := range ids {
		if strings.Contains(text, id) {
			t.Errorf("the id of a node is in a label: %s", id)
		}
	}
	problems := fixture.Must(promlint.New(strings.NewReader(text)).Lint())(t)
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, seriesPrefix) {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func TestANodeWithoutLedgerAnswers(t *testing.T) {
	text := scrape(t, nil)
	if !strings.Contains(text, "\nconcordat_service_open 1") ||
		strings.Contains(text, "_seqno") || strings.Contains(text, "concordat_nodes") {
		t.Errorf("%.3000s", text)
	}
}

func readManualPage(t *testing.T, name string) string {
	t.Helper()
	b := fixture.File(t, filepath.Join(fixture.Root(t), "docs", name))
	return string(b)
}

// TestAlertsUseKnownSeries: so does the dashboard. tests/monitoring also parses the expressions.
func TestAlertsUseKnownSeries(t *testing.T) {
	known := map[string]bool{}
	for _, s := range seriesTable {
		name := seriesPrefix + s.name
		if strings.HasSuffix(name, "_duration_seconds") {
			name += "_bucket"
		}
		known[name] = true
	}
	ofFollower := regexp.MustCompile(seriesPrefix + `follower_[a-z_]+`)
	for _, name := range ofFollower.FindAllString(readManualPage(t, "REFERENCE.md"), -1) {
		known[name] = true
	}
	dashboard := readManualPage(t, "monitoring/dashboard.json")
	if !json.Valid([]byte(dashboard)) {
		t.Error("the dashboard is no JSON")
	}
	for _, text := range []string{readManualPage(t, "monitoring/alerts.yaml"), dashboard} {
		used := regexp.MustCompile(seriesPrefix+`[a-z_]+`).FindAllString(text, -1)
		for _, name := range used {
			if !known[name] {
				t.Errorf("no node has %s", name)
			}
		}
		if len(used) < 10 {
			t.Errorf("only %d series are used", len(used))
		}
	}
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(readManualPage(t,
		"monitoring/alerts.yaml"), -1) {
		if !strings.Contains(readManualPage(t, "MONITOR.md"), "`"+m[1]+"`") {
			t.Errorf("docs/MONITOR.md does not say what to do about %s", m[1])
		}
	}
}
