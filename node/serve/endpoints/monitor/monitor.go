// Package monitor shows a node's counters, and what it knows of its service, to Prometheus.
//
// table.go lists the series. A new one is a row there. Alerts and a dashboard for them are in
// docs/monitoring.
package monitor

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"strings"

	"concordat/governance/certs"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/host/budget"
	"concordat/node/host/conditions"
	"concordat/node/host/metrics"
	"concordat/node/host/outputs"
	"concordat/node/nodeapi"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/serve/scheduler"
	"concordat/node/storage/capacity"
	"concordat/node/storage/scrub"
	"concordat/node/storage/snapshots"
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
	Health() operator.Health
	// PeerTraffic has the counters of the channels to other nodes.
	PeerTraffic() peer.Metrics
	// Certificates are those that this node watches.
	Certificates() []certs.Certificate
	// Seen tells which nodes are heard and keep up. It and the methods below are only asked for
	// once the node has a ledger.
	Seen() preview.Nodes
	Standing() membership.ConsensusStatus
	StateSizes() kv.Stats
	// SnapshotTooLarge reports whether the newest snapshot that was due was above 64 GiB.
	SnapshotTooLarge() bool
	// HasWholeLedger reports whether the files of this node begin with the first entry, without
	// gaps or known damage.
	HasWholeLedger() bool
	// Storage has damaged files, what the index lacks, and the backup's newest snapshot.
	Storage() scrub.Report
}

// Monitor serves a node's series to Prometheus.
type Monitor struct {
	Conditions *conditions.List
	Node       Node
	Version    string
	Snapshots  *snapshots.Files
	TokenKeys  *jwks.Refresher
	Ledger     *metrics.Ledger
	Scripts    *metrics.Scripts
	Budget     *budget.Budget
	Scheduler  *scheduler.Scheduler
	Log        *slog.Logger // for its dropped lines
	// Proposals returns the number of open proposals.
	Proposals func(*kv.Tx) int
	// Keyring returns what this node has of the keyring.
	Keyring func() keyring.NodeStatus
	// Subjects counts those that have a key in it.
	Subjects func() uint64

	roster membership.Roster
}

// Short names for the table of series.
type (
	sample           = metrics.Sample
	sampleReader     func(*scrapeState) []sample
	interfaceMetrics = server.InterfaceMetrics
)

// scrapeState has what the series of one scrape are read from. The fields after frontendMetrics are
// zero while the node has no ledger.
type scrapeState struct {
	*Monitor
	frontendMetrics frontend.Metrics
	isConfidential  bool // the application is
	ledger          frontend.Ledger
	tx              *kv.Tx
	list            *membership.List
	standing        membership.ConsensusStatus
	storage         scrub.Report
	jobs            scheduler.JobsReport
}

// ServeMetrics responds with all series in a format of package metrics.
func (m *Monitor) ServeMetrics(c *frontend.Context, format string) error {
	r := &scrapeState{Monitor: m, frontendMetrics: c.Frontend.Metrics(), ledger: c.Ledger()}
	if r.ledger != nil {
		r.tx = r.ledger.Begin()
		defer r.tx.Release()
		r.list, r.standing = m.roster.At(r.tx), m.Node.Standing()
		r.storage, r.isConfidential = m.Node.Storage(), c.Frontend.HasConfidentialApp()
		r.jobs = m.Scheduler.ReadJobs(c)
	}
	text, err := metrics.Encode(format, r.collectSeries())
	if err != nil {
		return err
	}
	return c.Raw(http.StatusOK, format, text)
}

// collectSeries reads the whole table.
func (r *scrapeState) collectSeries() []metrics.Series {
	out := DescribeSeries()
	for i, s := range seriesTable {
		out[i].Samples = s.read(r)
	}
	return out
}

// DescribeSeries returns the names, labels and help texts of a node's own series.
func DescribeSeries() []metrics.Series {
	out := make([]metrics.Series, len(seriesTable))
	for i, s := range seriesTable {
		out[i] = metrics.Series{Name: seriesPrefix + s.name, Help: s.help}
		if s.labels != "" {
			out[i].Labels = strings.Split(s.labels, ",")
		}
	}
	return out
}

// seriesPrefix begins the name of every series that is not Go's or the process's.
const seriesPrefix = "concordat_"

func newSample(v float64, labels ...string) sample { return sample{Value: v, Labels: labels} }

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// boolSeries, numberSeries and histogramSeries make series of one sample.
func boolSeries(f func(*scrapeState) bool) sampleReader {
	return func(r *scrapeState) []sample { return []sample{newSample(boolToFloat(f(r)))} }
}

func numberSeries(f func(*scrapeState) uint64) sampleReader {
	return func(r *scrapeState) []sample { return []sample{newSample(float64(f(r)))} }
}

func histogramSeries(f func(*scrapeState) *metrics.Histogram) sampleReader {
	return func(r *scrapeState) []sample {
		d := metrics.Sum(f(r))
		return []sample{{Durations: &d}}
	}
}

// ledgerSeries is numberSeries for a node that has a ledger. Others have no such series.
func ledgerSeries(f func(*scrapeState) uint64) sampleReader {
	return func(r *scrapeState) []sample {
		if r.ledger == nil {
			return nil
		}
		return numberSeries(f)(r)
	}
}

func buildInfo(r *scrapeState) []sample {
	return []sample{newSample(1, r.Version, runtime.Version(), string(r.Node.Evidence().Format))}
}

var allStates = []operator.State{
	operator.Uninitialized, operator.Initialized, operator.Pending, operator.PartOfPublicNetwork,
	operator.PartOfNetwork, operator.ReadingPublicLedger, operator.ReadingPrivateLedger,
}

func nodeState(r *scrapeState) (out []sample) {
	now := r.Node.State()
	for _, s := range allStates {
		out = append(out, newSample(boolToFloat(s == now), string(s)))
	}
	return out
}

// nodeOwner lets alerts name an organisation.
func nodeOwner(r *scrapeState) []sample {
	if r.ledger == nil {
		return nil
	}
	self, ok := r.list.ByID(r.Node.ID())
	if !ok {
		return nil
	}
	owner := tables.ReadOrganisations(r.tx).ByOperator(self.Row.Operator)
	if owner == nil {
		return nil
	}
	host, _, _ := net.SplitHostPort(self.Address) // "" if the row has no address
	return []sample{newSample(1, owner.Name, host)}
}

// votersAlive needs the primary, which alone hears all others.
func votersAlive(r *scrapeState) []sample {
	if r.standing.Leadership != membership.Leader {
		return nil
	}
	live, n := r.Node.Seen().Live, 0
	for _, id := range r.standing.Voters {
		if live[id] {
			n++
		}
	}
	return []sample{newSample(float64(n))}
}

// peerSeries makes a series of the other nodes, by host. Of nodes on one host it shows the largest
// value.
func peerSeries(f func(*scrapeState, *membership.PeerProgress) float64) sampleReader {
	return func(r *scrapeState) (out []sample) {
		if r.standing.Leadership != membership.Leader {
			return nil
		}
		largest := map[string]float64{}
		for i := range r.standing.Peers {
			p := &r.standing.Peers[i]
			m, ok := r.list.ByID(p.NodeID)
			if !ok || p.NodeID == r.Node.ID() {
				continue
			}
			if host, _, err := net.SplitHostPort(m.Address); err == nil {
				largest[host] = max(largest[host], f(r, p))
			}
		}
		return samplesByLabel(largest)
	}
}

func peerLag(r *scrapeState, p *membership.PeerProgress) float64 {
	last := r.ledger.Last().Seqno
	return float64(last - min(last, p.Seqno))
}

func peerSilence(_ *scrapeState, p *membership.PeerProgress) float64 { return p.Silent.Seconds() }

// samplesByLabel makes a sample of each entry.
func samplesByLabel[N uint64 | int64 | float64](m map[string]N) (out []sample) {
	for label, v := range m {
		out = append(out, newSample(float64(v), label))
	}
	return out
}

func freeBytes(r *scrapeState) []sample {
	d := r.Node.Disks()
	if d.Size == 0 {
		return nil // unknown
	}
	return []sample{newSample(float64(d.Free))}
}

func newestSnapshot(r *scrapeState) []sample {
	newest, ok, err := r.Snapshots.Newest(0)
	if err != nil || !ok {
		return nil // the log has the reason
	}
	return []sample{newSample(float64(newest.Seqno))}
}

func wholeLedger(r *scrapeState) []sample {
	if r.ledger == nil {
		return nil
	}
	return []sample{newSample(boolToFloat(r.Node.HasWholeLedger()))}
}

func timeDrift(r *scrapeState) []sample {
	if r.ledger == nil {
		return nil
	}
	return []sample{newSample(float64(r.Scheduler.Clock.Reading().DriftSeconds))}
}

// coarseBytes rounds a series of bytes down to MiB under a confidential application. Two readings
// around a request would otherwise tell which rows it has written and read.
func coarseBytes(read sampleReader) sampleReader {
	const step = 1 << 20
	return func(r *scrapeState) []sample {
		samples := read(r)
		for i := 0; i < len(samples) && r.isConfidential; i++ {
			samples[i].Value = math.Floor(samples[i].Value/step) * step
		}
		return samples
	}
}

func stateBytes(r *scrapeState) []sample {
	if r.ledger == nil {
		return nil
	}
	s := r.Node.StateSizes()
	return []sample{
		newSample(float64(s.OverlayBytes), "newest"), newSample(float64(s.CacheBytes), "cache"),
		newSample(float64(s.FilterBytes), "filter"),
	}
}

func droppedLogLines(r *scrapeState) []sample {
	dropped := outputs.LogBelow(r.Log).Dropped()
	return samplesByLabel(map[string]uint64{"request": dropped.Requests, "other": dropped.Others})
}

// accountSeries makes a series of the accounts of the memory budget.
func accountSeries(f func(budget.Usage) float64) sampleReader {
	return func(r *scrapeState) (out []sample) {
		for name, u := range r.Budget.Usage() {
			out = append(out, newSample(f(u), name))
		}
		return out
	}
}

func requestCounts(r *scrapeState) (out []sample) {
	for actor, a := range r.frontendMetrics.Answers {
		for i := range a {
			code := strconv.Itoa(i+metrics.FirstClass) + "xx"
			out = append(out, newSample(float64(metrics.Sum(&a[i]).Count), actor, code))
		}
	}
	return out
}

func exceptionCounts(r *scrapeState) []sample {
	return samplesByLabel(r.frontendMetrics.Exceptions)
}

func requestDurations(r *scrapeState) (out []sample) {
	for actor, a := range r.frontendMetrics.Answers {
		d := metrics.Sum(&a[0], &a[1], &a[2], &a[3])
		out = append(out, sample{Labels: []string{actor}, Durations: &d})
	}
	return out
}

func sessionSeries(f func(*interfaceMetrics) int64) sampleReader {
	return func(r *scrapeState) (out []sample) {
		for name, s := range r.Node.Sessions().Interfaces {
			out = append(out, newSample(float64(f(&s)), name))
		}
		return out
	}
}

func droppedMessages(r *scrapeState) []sample {
	return samplesByLabel(r.Node.PeerTraffic().Dropped)
}

func nodesByStatus(r *scrapeState) []sample {
	if r.ledger == nil {
		return nil
	}
	n := map[string]uint64{
		string(tables.NodePending): 0, string(tables.NodeTrusted): 0, string(tables.NodeRetired): 0,
	}
	for i := range r.list.Members {
		n[string(r.list.Members[i].Row.Status)]++
	}
	return samplesByLabel(n)
}

// recoveryCount has no sample on a node that still reads the ledger, and so an earlier service.
func recoveryCount(r *scrapeState) []sample {
	if r.ledger == nil || !r.Node.Ready("app") {
		return nil
	}
	info, _, err := tables.Service.Get(r.tx)
	if err != nil || info.RecoveryCount == nil {
		return nil
	}
	return []sample{newSample(float64(*info.RecoveryCount))}
}

// replacementSeries makes a series that exists while members let nodes take the seats of dead ones.
func replacementSeries(f func(*nodeapi.Replacements) uint64) sampleReader {
	return func(r *scrapeState) []sample {
		if r.ledger == nil {
			return nil
		}
		now, err := operator.ReadReplacements(r.tx)
		if err != nil || now == nil {
			return nil
		}
		return []sample{newSample(float64(f(now)))}
	}
}

func certificateExpiries(r *scrapeState) []sample {
	first := map[string]int64{}
	for _, c := range r.Node.Certificates() {
		at, kind := c.Window.NotAfter.Unix(), string(c.Kind)
		if known, ok := first[kind]; !ok || at < known {
			first[kind] = at
		}
	}
	return samplesByLabel(first)
}
