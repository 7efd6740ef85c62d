package readiness

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/electorate"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// Monitor makes the reports of one node. Any goroutine may use it, once the fields are set.
type Monitor struct {
	ID string // of this node
	// Describe examines this node, and FetchPeer asks another one for its PeerReport.
	Describe  func() Node
	FetchPeer func(ctx context.Context, id string, report any) error
	Now       func() time.Time

	committed atomic.Uint64 // the last signature whose hooks ran

	mu struct {
		sync.Mutex
		history  electorate.History
		checkIns map[string]checkIn
	}
	// survey is locked while the nodes are asked.
	survey struct {
		sync.Mutex
		began, ended time.Time
		reports      []PeerReport
	}
}

type checkIn struct {
	Follower
	at time.Time
}

const (
	// peerTimeout is how long a survey may make no progress. The steps of a new connection count.
	peerTimeout = 2 * time.Second
	// surveyInterval is the least time between two surveys, since anybody may ask for one.
	surveyInterval = 250 * time.Millisecond
)

// RegisterHooks makes the monitor follow the committed members.
func (m *Monitor) RegisterHooks(state *kv.Store) {
	apply := func(id ledger.TxID, w ledger.MapWrites) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.history.Apply(id.Seqno, w)
	}
	state.OnCommit(tables.MembersInfo, apply)
	state.OnCommit(tables.ServiceInfoTable, apply)
	state.OnCommit(tables.SignaturesTable, func(id ledger.TxID, _ ledger.MapWrites) {
		m.committed.Store(id.Seqno)
	})
}

// OnSnapshotLoaded does the work of the hooks for a state from a snapshot.
func (m *Monitor) OnSnapshotLoaded(tx *kv.Tx) {
	history := electorate.FromState(tx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.history = history
}

// CheckIn records what an authenticated member says of its follower. It also replaces a later
// seqno: the follower may have been restored from a backup.
func (m *Monitor) CheckIn(member string, f Follower) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.checkIns == nil {
		m.mu.checkIns = map[string]checkIn{}
	}
	m.mu.checkIns[member] = checkIn{f, time.Now()}
}

func (m *Monitor) listFollowers() map[string]Follower {
	m.mu.Lock()
	defer m.mu.Unlock()
	followers := map[string]Follower{}
	for id, c := range m.mu.checkIns {
		c.AgeMillis = time.Since(c.at).Milliseconds()
		followers[id] = c.Follower
	}
	return followers
}

// PeerReport returns what this node tells the others.
func (m *Monitor) PeerReport() PeerReport {
	return PeerReport{Node: m.Describe(), Followers: m.listFollowers(), Time: m.Now().Unix()}
}

// Read returns what this node knows without asking others. Its nodes have only their ids.
func (m *Monitor) Read(tx *kv.Tx) (*Report, error) {
	r := &Report{Followers: m.listFollowers(), Members: map[string]string{}}
	m.mu.Lock()
	r.Committed, r.Electorate = m.committed.Load(), m.mu.history
	m.mu.Unlock()
	tables.Members.EachReadable(tx, func(id string, _ tables.MemberInfo) {
		r.Members[id] = readMemberName(tx, id)
	})
	tables.Nodes.EachReadable(tx, func(id string, n tables.NodeInfo) {
		if n.Status == tables.NodeTrusted {
			r.Nodes = append(r.Nodes, Node{ID: id})
		}
	})
	return r, r.readRules(tx)
}

func readMemberName(tx *kv.Tx, id string) string {
	text, _ := tables.MemberCerts.PEM(tx, id)
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return ""
	}
	return cert.Subject.CommonName
}

func (r *Report) readRules(tx *kv.Tx) error {
	_, ruled, errApproval := tables.ApprovingRecoveries.Get(tx)
	rule, _, errRule := tables.ReplacingNodes.Get(tx)
	last, _, errLast := tables.Replaced.Get(tx)
	votedAt, _ := tx.Map(tables.NodesReplacement).Version(tables.Z8)
	r.Rule, r.ReplacementsLeft = ruled, rule.Uses
	if last.Rule == votedAt {
		r.ReplacementsLeft -= min(last.Used, rule.Uses)
	}
	r.AuthorityAt, _ = tx.Map(tables.AuthorityRequestTable).Version(tables.Z8)
	return errors.Join(errApproval, errRule, errLast)
}

// AddNodes completes a report with what each node says. The newest check-in at any node counts.
func (m *Monitor) AddNodes(r *Report) {
	m.survey.Lock()
	defer m.survey.Unlock()
	if time.Since(m.survey.ended) >= surveyInterval {
		m.survey.began = time.Now()
		m.survey.reports = m.fetchReports(r.Nodes)
		m.survey.ended = time.Now()
	}
	r.Nodes, r.Followers = nil, m.listFollowers()
	for _, p := range m.survey.reports {
		r.Nodes = append(r.Nodes, p.Node)
		for id, f := range p.Followers {
			f.AgeMillis += time.Since(m.survey.began).Milliseconds()
			if known, ok := r.Followers[id]; !ok || f.AgeMillis < known.AgeMillis {
				r.Followers[id] = f
			}
		}
	}
}

// fetchReports has no caller's context, because all callers share its result.
func (m *Monitor) fetchReports(nodes []Node) []PeerReport {
	ctx, timer := silence.WithTimeout(context.Background(), peerTimeout)
	defer timer.Stop()
	reports := make([]PeerReport, len(nodes))
	var calls sync.WaitGroup
	for i, n := range nodes {
		calls.Go(func() {
			reports[i] = m.fetchReport(ctx, n.ID)
			reports[i].Node.ID = n.ID
		})
	}
	calls.Wait()
	return reports
}

func (m *Monitor) fetchReport(ctx context.Context, id string) (p PeerReport) {
	if id == m.ID {
		return PeerReport{Node: m.Describe()}
	}
	err := m.FetchPeer(ctx, id, &p)
	if err != nil || p.Node.Command == "" {
		return PeerReport{}
	}
	p.Node.ClockAhead = p.Time - m.Now().Unix()
	return p
}
