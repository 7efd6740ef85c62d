// Package monitor shows a node's counters, and what it knows of its service, to Prometheus.
//
// table.go lists the series. A new one is a row there. Alerts and a dashboard for them are in
// docs/monitoring.
package monitor

import (
	"net"
	"net/http"
	"runtime"
	"strconv"
	"strings"

	"concordat/governance/certs"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/auth/jwks"
	"concordat/node/budget"
	"concordat/node/capacity"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/endpoints/operator"
	"concordat/node/http/frontend"
	"concordat/node/http/server"
	"concordat/node/metrics"
	"concordat/node/snapshots"
)

// Node is the part of the process that monitors see.
type Node interface {
	ID() string
	State() operator.State
	Ready(actor string) bool
	Evidence() *attest.Evidence
	PrimaryID() (id string, ok bool)
	LastSigned() ledger.Seqno
	Sessions() server.Metrics
	Disks() capacity.Status
	// Traffic has the counters of the channels to other nodes.
	Traffic() peer.Metrics
	// Certificates are those that this node watches.
	Certificates() []certs.Certificate
	// Seen tells which nodes the primary heard lately. It and the methods below are only asked for
	// once the node has a ledger.
	Seen() preview.Nodes
	Standing() membership.Standing
	StateSizes() kv.Stats
	// SnapshotTooLarge reports whether the newest snapshot that was due did not fit in memory.
	SnapshotTooLarge() bool
	// WholeLedger reports whether the files of this node begin with the first entry, without gaps.
	WholeLedger() bool
}

// Monitor answers monitors.
type Monitor struct {
	Node      Node
	Version   string
	Snapshots *snapshots.Files
	TokenKeys *jwks.Refresher
	Ledger    *metrics.Ledger
	Scripts   *metrics.Scripts
	Budget    *budget.Budget
	// Proposals returns the number of open proposals.
	Proposals func(*kv.Tx) int

	roster membership.Roster
}

// Short names for the table of series.
type (
	sample  = metrics.Sample
	read    func(*reading) []sample
	session = server.InterfaceMetrics
)

// reading has what the series of one answer are read from. The fields after counted are zero while
// the node has no ledger.
type reading struct {
	*Monitor
	counted  frontend.Metrics
	ledger   frontend.Ledger
	tx       *kv.Tx
	list     *membership.List
	standing membership.Standing
}

// Answer answers in a format of package metrics.
func (m *Monitor) Answer(c *frontend.Context, format string) error {
	r := &reading{Monitor: m, counted: c.Frontend.Metrics(), ledger: c.Ledger()}
	if r.ledger != nil {
		r.tx = r.ledger.Begin()
		defer r.tx.Release()
		r.list, r.standing = m.roster.At(r.tx), m.Node.Standing()
	}
	text, err := metrics.Write(format, r.all())
	if err != nil {
		return err
	}
	return c.Raw(http.StatusOK, format, text)
}

// all reads the whole table.
func (r *reading) all() []metrics.Series {
	out := make([]metrics.Series, len(table))
	for i, s := range table {
		out[i] = metrics.Series{Name: prefix + s.name, Help: s.help, Samples: s.read(r)}
		if s.labels != "" {
			out[i].Labels = strings.Split(s.labels, ",")
		}
	}
	return out
}

// prefix begins the name of every series that is not Go's or the process's.
const prefix = "concordat_"

func value(v float64, labels ...string) sample { return sample{Value: v, Labels: labels} }

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// flag, count and times make series of one sample.
func flag(f func(*reading) bool) read {
	return func(r *reading) []sample { return []sample{value(truth(f(r)))} }
}

func count(f func(*reading) uint64) read {
	return func(r *reading) []sample { return []sample{value(float64(f(r)))} }
}

func times(f func(*reading) *metrics.Histogram) read {
	return func(r *reading) []sample {
		d := metrics.Sum(f(r))
		return []sample{{Times: &d}}
	}
}

// ofLedger is count for a node that has a ledger. Others have no such series.
func ofLedger(f func(*reading) uint64) read {
	return func(r *reading) []sample {
		if r.ledger == nil {
			return nil
		}
		return count(f)(r)
	}
}

func buildInfo(r *reading) []sample {
	return []sample{value(1, r.Version, runtime.Version(), string(r.Node.Evidence().Format))}
}

var allStates = []operator.State{
	operator.Uninitialized, operator.Initialized, operator.Pending, operator.PartOfPublicNetwork,
	operator.PartOfNetwork, operator.ReadingPublicLedger, operator.ReadingPrivateLedger,
}

func stateOfNode(r *reading) (out []sample) {
	now := r.Node.State()
	for _, s := range allStates {
		out = append(out, value(truth(s == now), string(s)))
	}
	return out
}

// votersAlive needs the primary, which alone hears all others.
func votersAlive(r *reading) []sample {
	if r.standing.Leadership != membership.Leader {
		return nil
	}
	live, n := r.Node.Seen().Live, 0
	for _, id := range r.standing.Voters {
		if live[id] {
			n++
		}
	}
	return []sample{value(float64(n))}
}

// peers makes a series of the other nodes, by host. Of nodes on one host it shows the largest
// value.
func peers(f func(*reading, *membership.Distance) float64) read {
	return func(r *reading) (out []sample) {
		if r.standing.Leadership != membership.Leader {
			return nil
		}
		most := map[string]float64{}
		for i := range r.standing.Peers {
			p := &r.standing.Peers[i]
			m, ok := r.list.ByID(p.NodeID)
			if !ok || p.NodeID == r.Node.ID() {
				continue
			}
			if host, _, err := net.SplitHostPort(m.Address); err == nil {
				most[host] = max(most[host], f(r, p))
			}
		}
		return byLabel(most)
	}
}

func lagOf(r *reading, p *membership.Distance) float64 {
	committed := r.ledger.Committed().Seqno
	return float64(committed - min(committed, p.Seqno))
}

func silenceOf(_ *reading, p *membership.Distance) float64 { return p.Silent.Seconds() }

// byLabel makes a sample of each entry.
func byLabel[N uint64 | int64 | float64](m map[string]N) (out []sample) {
	for label, v := range m {
		out = append(out, value(float64(v), label))
	}
	return out
}

func freeBytes(r *reading) []sample {
	d := r.Node.Disks()
	if d.Size == 0 {
		return nil // unknown
	}
	return []sample{value(float64(d.Free))}
}

func newestSnapshot(r *reading) []sample {
	newest, ok, err := r.Snapshots.Newest(0)
	if err != nil || !ok {
		return nil // the log has the reason
	}
	return []sample{value(float64(newest.Seqno))}
}

func wholeLedger(r *reading) []sample {
	if r.ledger == nil {
		return nil
	}
	return []sample{value(truth(r.Node.WholeLedger()))}
}

func stateBytes(r *reading) []sample {
	if r.ledger == nil {
		return nil
	}
	s := r.Node.StateSizes()
	return []sample{
		value(float64(s.OverlayBytes), "newest"), value(float64(s.CacheBytes), "cache"),
		value(float64(s.FilterBytes), "filter"),
	}
}

// accounts makes a series of the accounts of the memory budget.
func accounts(f func(budget.Usage) float64) read {
	return func(r *reading) (out []sample) {
		for name, u := range r.Budget.Usage() {
			out = append(out, value(f(u), name))
		}
		return out
	}
}

func requests(r *reading) (out []sample) {
	for actor, a := range r.counted.Answers {
		for i := range a {
			code := strconv.Itoa(i+metrics.FirstClass) + "xx"
			out = append(out, value(float64(metrics.Sum(&a[i]).Count), actor, code))
		}
	}
	return out
}

func requestTimes(r *reading) (out []sample) {
	for actor, a := range r.counted.Answers {
		d := metrics.Sum(&a[0], &a[1], &a[2], &a[3])
		out = append(out, sample{Labels: []string{actor}, Times: &d})
	}
	return out
}

func sessions(f func(*session) int64) read {
	return func(r *reading) (out []sample) {
		for name, s := range r.Node.Sessions().Interfaces {
			out = append(out, value(float64(f(&s)), name))
		}
		return out
	}
}

func dropped(r *reading) []sample { return byLabel(r.Node.Traffic().Dropped) }

func nodesByStatus(r *reading) []sample {
	if r.ledger == nil {
		return nil
	}
	n := map[string]uint64{
		string(tables.NodePending): 0, string(tables.NodeTrusted): 0, string(tables.NodeRetired): 0,
	}
	for i := range r.list.Members {
		n[string(r.list.Members[i].Row.Status)]++
	}
	return byLabel(n)
}

// replacements makes a series that exists while members let nodes take the places of dead ones.
func replacements(f func(*operator.Replacements) uint64) read {
	return func(r *reading) []sample {
		if r.ledger == nil {
			return nil
		}
		now, err := operator.ReplacementsOf(r.tx)
		if err != nil || now == nil {
			return nil
		}
		return []sample{value(float64(f(now)))}
	}
}

func certificateEnds(r *reading) []sample {
	first := map[string]int64{}
	for _, c := range r.Node.Certificates() {
		at, kind := c.Window.NotAfter.Unix(), string(c.Kind)
		if known, ok := first[kind]; !ok || at < known {
			first[kind] = at
		}
	}
	return byLabel(first)
}
