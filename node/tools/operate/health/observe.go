// Package health tells a member in a few lines how a service is doing. Observe asks the nodes and
// reads the follower's files; Summarize, which is pure, judges what it found.
package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/governance/certs"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/nodeapi"
	"concordat/node/serve/scheduler"
	"concordat/node/storage/scrub"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

// Target names the service and the member who asks.
type Target struct {
	URLs        []string
	ServiceCert []byte // PEM of the service's certificate, or of its authority's
	MemberID    string // "" for none
	Memory      string // folder of the member's follower, "" for none
	// Export is nil unless the member's node and follower run from an export of its folder.
	Export *founding.ExportState
	// Probe gives each node real work.
	Probe bool
}

// Facts are what Observe found.
type Facts struct {
	Target
	// Network is the best response of a node, nil if none belongs to a service.
	Network *nodeapi.Network
	// Unverified is why Network and Approvals are only the word of what answers at an
	// address. It is nil if that showed a trusted certificate.
	Unverified error
	// Waiting is what a node without a service says that it waits for. It is never verified.
	Waiting string
	// Seats has the answers of all nodes that do not serve, that of Waiting first.
	Seats []Seat
	// Fault is the first failure to learn something.
	Fault error
	// IsPrimarySilent is set if that request needed the primary, and got nothing from it.
	IsPrimarySilent bool

	SelfReports []nodeapi.SelfReport // of the nodes that showed a trusted certificate
	Commits     nodeapi.Commits
	Work        []Work // with Target.Probe

	Approvals   *Approvals // of a service that is being recovered
	Progress    []nodeapi.Progress
	Unreachable []nodeapi.Progress // joiners that a failed dial keeps out
	VacantSeats int
	Readiness   *readiness.Report // of an open service; nil if the node does not tell
	Nodes       []client.NodeInfo
	Member      *client.MemberInfo // nil if the service does not list it
	Unvoted     []string           // open proposals without the member's ballot

	Upgrade       Upgrade
	Quotes        []Quote // only on SEV-SNP
	Seating       Seating
	Organisations organisation.List
	Consortium    Consortium
	RuleOperators []string // of automatic node replacement, if it names any
	// Expiring has certificates of users and CA bundles: at least those that need renewal.
	Expiring []certs.Certificate

	Storage []scrub.Report // of the trusted nodes that tell
	Time    scheduler.Report
	Keyring *keyring.Status // nil if it is unknown
	// IsKeyringClosed is set if a closed service has refused to tell about it.
	IsKeyringClosed bool
	// IsClosed is the rule set_closed_service.
	IsClosed bool
	// PostQuantumFrom is the first seqno that the rule set_post_quantum protects, 0 for none.
	PostQuantumFrom uint64
	// PostQuantumAdvice says how a closed service without that rule gets it.
	PostQuantumAdvice string

	// AllowsFollowerKeys is the rule set_follower_keys.
	AllowsFollowerKeys bool
	// FollowerKeyFrom is the entry in which the member named its follower's key, 0 without a key.
	FollowerKeyFrom ledger.Seqno

	Follower      *memdir.Status
	FollowerFault error
}

// Approvals is the response of GET /gov/recovery/approvals.
type Approvals struct {
	Rule, Ready bool
	WaitingFor  string
	Needed      int
	Approved    []string
}

// probeTimeout is how long the first requests to an address may make no progress, and
// requestTimeout the later ones. Each step of a connection counts: on a bad link, the steps of one
// probe take longer than that together.
const (
	probeTimeout   = 3 * time.Second
	requestTimeout = 10 * time.Second
	// lagTimeout is for the first request that needs the primary.
	lagTimeout = 5 * time.Second
	// recheckInterval is the time after which that request is repeated while the others last.
	recheckInterval = 3 * time.Second
	// graceTimeout is the whole time for what cannot change the verdict: the other addresses once a
	// working node has answered, and the details once a node is known to be stuck.
	graceTimeout = 3 * time.Second
	// goneTimeout replaces nodeapi.SilenceTimeout for a node that does not answer here either. A
	// new primary counts silence only from its election.
	goneTimeout = time.Second
)

// source is one address, and what it has said.
type source struct {
	*Facts
	url    string
	client *client.Client
}

// Observe collects the facts. It fails only if the target is malformed.
func Observe(ctx context.Context, t Target) (*Facts, error) {
	f, err := observeOnce(ctx, t)
	if err != nil {
		return nil, err
	}
	if e, ok := errors.AsType[*client.ServiceError](f.Fault); ok &&
		e.Code == "SessionConsistencyLost" { // an election has outdated the first responses
		return observeOnce(ctx, t)
	}
	return f, nil
}

func observeOnce(ctx context.Context, t Target) (*Facts, error) {
	var sources []source
	for _, url := range t.URLs {
		c, err := client.New(client.Options{URL: url, ServiceCert: t.ServiceCert})
		if err != nil {
			return nil, err
		}
		defer c.Close()
		sources = append(sources, source{&Facts{Target: t}, url, c})
	}
	if len(sources) == 0 {
		return nil, errors.New("the service has no address: name one with --url")
	}
	probeSources(ctx, sources)
	best := slices.MaxFunc(sources,
		func(a, b source) int { return cmp.Compare(a.rank(), b.rank()) })
	f := best.Facts
	for _, other := range sources {
		if other.Facts != f {
			f.Seats = append(f.Seats, other.Seats...)
			f.SelfReports = append(f.SelfReports, other.SelfReports...)
		}
	}
	if f.Network != nil && f.Unverified == nil {
		f.Fault = best.fetchVerified(ctx)
	}
	for _, s := range sources {
		if s.Network == nil {
			f.markGone(strings.TrimPrefix(s.url, "https://"))
		}
	}
	f.readFollower(ctx)
	return f, nil
}

// markGone notes that no node of the service answers at an address.
func (f *Facts) markGone(address string) {
	for _, n := range f.Nodes {
		i := slices.IndexFunc(f.Progress, func(p nodeapi.Progress) bool {
			return p.ID == n.ID && p.Status == tables.NodeTrusted && p.IsAlive() &&
				*p.SilentMillis >= goneTimeout.Milliseconds()
		})
		for _, published := range n.Interfaces {
			if i >= 0 && published.Address == address {
				f.Progress[i].Stopped = true
			}
		}
	}
}

// probeSources asks all addresses at once.
func probeSources(ctx context.Context, sources []source) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var probes sync.WaitGroup
	for _, s := range sources {
		probes.Go(func() {
			ctx, timer := silence.WithTimeout(ctx, probeTimeout)
			defer timer.Stop()
			s.probe(ctx, s.client, s.url)
			s.probeBoot(ctx, s.url)
			if s.isServing() && !s.hasDisabledNode() {
				time.AfterFunc(graceTimeout, cancel)
			}
		})
	}
	probes.Wait()
}

// fetchVerified asks a node with a trusted certificate for all that it knows.
func (s source) fetchVerified(ctx context.Context) error {
	var work []Work
	var workErr error
	var probes sync.WaitGroup
	if s.Probe && s.Network.Status == tables.ServiceOpen {
		c := s.connectAnew()
		defer c.Close()
		probes.Go(func() { work, workErr = probeNodes(ctx, c) })
	}
	err := s.fetchLag(ctx, s.client)
	if err == nil {
		err = s.fetchDetailsWhileWell(ctx)
	}
	if e, ok := errors.AsType[*client.ServiceError](err); ok &&
		e.Status == http.StatusGatewayTimeout { // of a request that was forwarded
		s.IsPrimarySilent = true
	}
	if err != nil && len(s.Organisations) == 0 {
		s.fetchOwners(ctx)
	}
	probes.Wait()
	s.Work = work
	return cmp.Or(err, workErr)
}

// connectAnew returns a client whose reads the node serves itself. On a connection that has needed
// the primary once, a backup forwards them.
func (s source) connectAnew() *client.Client {
	c, _ := client.New(client.Options{URL: s.url, ServiceCert: s.ServiceCert}) // as in observeOnce
	return c
}

// fetchOwners learns without the primary whose nodes there are. If it fails, they go by their ids.
func (s source) fetchOwners(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, graceTimeout)
	defer cancel()
	c := s.connectAnew()
	defer c.Close()
	s.Nodes, _ = c.Machines(ctx)
	members, _ := c.Members(ctx)
	s.Organisations = roster.FromLists(members, s.Nodes)
}

// hasDisabledNode reports whether a node has said that it cannot work, or the primary has.
func (f *Facts) hasDisabledNode() bool {
	isDisabled := func(r nodeapi.SelfReport) bool { return r.IsDisabled() }
	return slices.ContainsFunc(f.SelfReports, isDisabled) ||
		slices.ContainsFunc(f.Progress, func(p nodeapi.Progress) bool { return p.IsDisabled() })
}

// rank orders what nodes say by its worth. A node that is left over from before a recovery has a
// trusted certificate but no primary, and knows less than the successor.
func (f *Facts) rank() int {
	switch n := f.Network; {
	case n != nil && n.Primary != "" && f.Unverified == nil && !f.hasDisabledNode():
		return 5
	case n != nil && n.Primary != "" && f.Unverified == nil:
		return 4
	case n != nil && f.isRecovering():
		return 3
	case n != nil && f.Unverified == nil:
		return 2
	case n != nil || f.Waiting != "":
		return 1
	}
	return 0
}

func (f *Facts) isRecovering() bool {
	return f.Network != nil && (f.Network.Status == tables.ServiceRecovering ||
		f.Network.Status == tables.ServiceWaiting)
}

// probe asks one node about itself, which needs nothing that may be stuck, and about its service.
func (f *Facts) probe(ctx context.Context, c *client.Client, url string) {
	get, network := c.GetJSON, new(nodeapi.Network)
	var self nodeapi.SelfReport
	if get(ctx, nodeapi.HealthPath, &self) == nil { // CCF's nodes lack it
		f.SelfReports = []nodeapi.SelfReport{self}
	}
	f.Fault = get(ctx, nodeapi.NetworkPath, network)
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](f.Fault); ok {
		get = func(ctx context.Context, path string, v any) error {
			return client.GetUnverifiedJSON(ctx, url, path, v)
		}
		f.Unverified, f.Fault = bad.Err, get(ctx, nodeapi.NetworkPath, network)
	}
	if f.Fault != nil || network.Status == "" {
		f.Fault = cmp.Or(f.Fault, errors.New(url+" names no service"))
		return
	}
	f.Network = network
	if approvals := new(Approvals); network.Status == tables.ServiceRecovering &&
		get(ctx, "/gov/recovery/approvals", approvals) == nil { // CCF's nodes lack it
		f.Approvals = approvals
	}
	if f.Unverified != nil && network.Status != tables.ServiceOpen {
		f.Unreachable = fetchUnreachable(ctx, get)
	}
}

// probeBoot asks a node what it waits for, unless it serves.
func (f *Facts) probeBoot(ctx context.Context, url string) {
	if f.isServing() {
		return
	}
	s := probeSeat(ctx, url)
	if s == nil {
		return
	}
	f.Seats = []Seat{*s}
	if f.Network == nil {
		f.Waiting = strings.TrimSuffix(s.Address+": "+string(s.Phase)+": "+s.WaitingFor, ": ")
	}
}

// fetchLag asks the primary how the nodes are doing.
func (f *Facts) fetchLag(ctx context.Context, c *client.Client) error {
	ctx, timer := silence.WithTimeout(ctx, lagTimeout)
	defer timer.Stop()
	var lag nodeapi.Lag
	if err := c.GetJSON(ctx, nodeapi.LagPath, &lag); err != nil {
		f.IsPrimarySilent = !client.NotThere(err)
		return err
	}
	f.Progress, f.Commits, f.Unreachable = lag.Nodes, lag.Commits, findUnreachable(lag.Nodes)
	return nil
}

// isUnwell reports whether the verdict is bad already, whatever the details are.
func (f *Facts) isUnwell() bool { return len(f.listStalls()) > 0 || f.Commits.AreLate() }

// fetchDetailsWhileWell gives the details as long as they need on a slow link. But the service may
// fall ill meanwhile, and make each of them slow. So the primary is asked again at intervals, and
// its bad news ends the wait.
func (s source) fetchDetailsWhileWell(ctx context.Context) error {
	if s.isUnwell() {
		ctx, cancel := context.WithTimeout(ctx, graceTimeout)
		defer cancel()
		return s.fetchDetails(ctx, s.client)
	}
	ctx, cancel := context.WithCancel(ctx)
	news := make(chan *Facts)
	go func() {
		bad := s.awaitBadLag(ctx)
		cancel()
		news <- bad
	}()
	err := s.fetchDetails(ctx, s.client)
	cancel()
	bad := <-news
	if bad == nil || err == nil {
		return err
	}
	if s.IsPrimarySilent = bad.IsPrimarySilent; bad.Fault == nil {
		s.Progress, s.Commits, s.Unreachable = bad.Progress, bad.Commits, bad.Unreachable
	}
	return cmp.Or(bad.Fault, err)
}

// awaitBadLag returns the first response of the primary that fails or shows a sick service. It
// returns nil when ctx ends.
func (s source) awaitBadLag(ctx context.Context) *Facts {
	c := s.connectAnew()
	defer c.Close()
	for retry.Sleep(ctx, recheckInterval) == nil {
		f := &Facts{}
		if f.Fault = f.fetchLag(ctx, c); ctx.Err() == nil && (f.IsPrimarySilent || f.isUnwell()) {
			return f
		}
	}
	return nil
}

// fetchDetails asks a verified node for the rest.
func (f *Facts) fetchDetails(ctx context.Context, c *client.Client) (err error) {
	ctx, timer := silence.WithTimeout(ctx, requestTimeout)
	defer timer.Stop()
	err = c.GetJSON(ctx, "/node/network/vacant_seats", &f.Seating)
	if err != nil && !client.NotThere(err) {
		return err
	}
	f.VacantSeats = len(f.Seating.Seats)
	if f.Nodes, err = c.Machines(ctx); err != nil {
		return err
	}
	if err := f.fetchDuties(ctx, c); err != nil || f.Network.Status != tables.ServiceOpen {
		return err
	}
	if err := f.fetchExpiring(ctx, c); err != nil {
		return err
	}
	f.fetchRuleOperators(ctx, c)
	f.fetchConsortium(ctx, c)
	f.fetchUpgrade(ctx, c)
	f.fetchClosed(ctx, c)
	f.fetchPostQuantum(ctx, c)
	f.fetchFollowerKey(ctx, c)
	if err := f.fetchQuotes(ctx, c); err != nil {
		return err
	}
	if err := f.fetchSurveys(ctx, c); err != nil {
		return err
	}
	ready, err := c.Do(ctx, http.MethodGet, "/node/ready/app", nil, nil)
	if err != nil {
		return err
	}
	return ready.Err()
}

// fetchSurveys makes the requests for which a node asks all others. Each may wait for a silent one,
// so they run at once.
func (f *Facts) fetchSurveys(ctx context.Context, c *client.Client) error {
	var storageErr, timeErr, keyringErr error
	var surveys sync.WaitGroup
	surveys.Go(func() { keyringErr = f.fetchKeyring(ctx, c) })
	surveys.Go(func() { storageErr = f.fetchStorage(ctx, c) })
	surveys.Go(func() { timeErr = f.fetchTime(ctx, c) })
	f.Readiness, _ = fetchReadiness(ctx, c, readinessPath) // without it the summary says unknown
	surveys.Wait()
	return cmp.Or(storageErr, timeErr, keyringErr)
}

// fetchDuties finds the organisations, the member, and the proposals on which it has not voted.
func (f *Facts) fetchDuties(ctx context.Context, c *client.Client) error {
	members, err := c.Members(ctx)
	f.Organisations = roster.FromLists(members, f.Nodes)
	f.Organisations.Reserve(f.Seating.Reserved)
	if f.MemberID == "" {
		return nil // without the members, nodes go by their ids
	}
	i := slices.IndexFunc(members, func(m client.MemberInfo) bool { return m.ID == f.MemberID })
	if err != nil || i < 0 {
		return err
	}
	f.Member = &members[i]
	proposals, err := c.Proposals(ctx)
	for _, p := range proposals {
		if p.State != string(tables.Open) {
			continue
		}
		if _, err := c.Ballot(ctx, p.ID, f.MemberID); client.NotThere(err) {
			f.Unvoted = append(f.Unvoted, p.ID)
		} else if err != nil {
			return err
		}
	}
	return err
}

func (f *Facts) readFollower(ctx context.Context) {
	if f.Memory == "" {
		return
	}
	var m *memdir.Memory
	if m, f.FollowerFault = memdir.At(f.Memory); f.FollowerFault == nil {
		f.Follower, f.FollowerFault = m.FetchStatus(ctx)
	}
}
