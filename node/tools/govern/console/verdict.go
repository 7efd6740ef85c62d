package console

import (
	"context"
	"errors"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/storage/capacity"
	"concordat/node/tools/operate/health"
)

// verdictTimeout is how long each of the two steps of a verdict may make no progress: the probes,
// and the list of nodes.
const verdictTimeout = 8 * time.Second

// verdict is how the service is doing: the summary of `concordat status`, with the nodes.
type verdict struct {
	// State chooses the page's headline and advice: see classify.
	State   string          `json:"state"`
	Summary *health.Summary `json:"summary"`
	// Reason is why no node answers, or why it is not trusted; "" if that is not the matter.
	Reason string `json:"reason"`
	// Seen is the newest sight of the nodes, nil if there was none. Unless Current, it is from
	// before this verdict.
	Seen    *sighting `json:"seen"`
	Current bool      `json:"current"`
	// Member is the id of who signs here, "" if read-only. It is known without the service.
	Member string `json:"member"`
}

// sighting is what a service with a primary said at one time. It is not changed once it is made.
type sighting struct {
	At     time.Time      `json:"at"`
	Counts *health.Counts `json:"counts"` // nil if the nodes do not tell
	Quorum int            `json:"quorum"`
	Nodes  []*nodeStatus  `json:"nodes"`
	// Expires is when the service's certificate does.
	Expires *time.Time `json:"expires"`
}

// fetchVerdict fails only if the console has no address. An outage is a verdict.
func (c *Console) fetchVerdict(ctx context.Context) (*verdict, error) {
	f, err := c.observe(ctx)
	if err != nil {
		return nil, err
	}
	v := &verdict{Summary: c.summarize(ctx, f), Member: f.MemberID}
	v.State, v.Reason = classify(f, v.Summary)
	// With --expired the client trusts a certificate that the verdict does not.
	if !slices.Contains([]string{"unreachable", "waiting", "noQuorum", "failing"}, v.State) &&
		f.Network != nil && (f.Unverified == nil || c.AllowExpired) &&
		(v.State != "stuck" || v.Summary.Counts != nil) {
		err := c.recordSighting(ctx, f, v.Summary)
		v.Current = err == nil
		if err != nil && v.State == "healthy" { // the disks are not known
			v.State, v.Reason = "failing", explainOutage(err).Error()
		}
	}
	v.Seen = c.lastSighting.Load()
	switch {
	case !v.Current || v.Summary.Severity > health.Notice:
	case v.State != "healthy" && v.State != "attention":
	case slices.ContainsFunc(v.Seen.Nodes, hasFullDisk):
		v.State = "diskFull"
	case v.State == "healthy" && slices.ContainsFunc(v.Seen.Nodes, hasLowDisk):
		v.State = "diskLow"
	}
	return v, nil
}

func isSameNode(a, b *nodeStatus) bool { return a.ID == b.ID && a.Status == b.Status }

func hasFullDisk(n *nodeStatus) bool { return n.Disk != nil && n.Disk.State >= capacity.Reserve }

func hasLowDisk(n *nodeStatus) bool { return n.Disk != nil && n.Disk.State >= capacity.Low }

// observe probes the addresses that the person named, and those of the nodes last seen.
func (c *Console) observe(ctx context.Context) (*health.Facts, error) {
	ctx, timer := silence.WithTimeout(ctx, verdictTimeout)
	defer timer.Stop()
	t := health.Target{URLs: slices.Clone(c.URLs), ServiceCert: c.Service.ServiceCert()}
	if c.Member != nil {
		t.MemberID = c.Member.ID
	}
	if seen := c.lastSighting.Load(); seen != nil {
		t.URLs = seen.updateURLs(t.URLs)
	}
	f, err := health.Observe(ctx, t)
	if err == nil {
		f.Fault = explainOutage(f.Fault)
	}
	return f, err
}

// updateURLs adds the addresses of the trusted nodes, and leaves out those that have only retired
// ones. An organisation that left may keep its node running, and the others cannot stop that.
func (s *sighting) updateURLs(urls []string) []string {
	onlyRetired := map[string]bool{}
	for _, n := range s.Nodes {
		url := "https://" + n.Address
		was, known := onlyRetired[url]
		onlyRetired[url] = (was || !known) && n.Status == string(tables.NodeRetired)
		if n.isTrusted() && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return slices.DeleteFunc(urls, func(url string) bool { return onlyRetired[url] })
}

// summarize judges the facts with each follower of the member, and returns the worst result.
func (c *Console) summarize(ctx context.Context, f *health.Facts) *health.Summary {
	memories, err := c.Guard.Memories()
	if err != nil { // not wrapped: a missing file would pass for a follower that has never run
		f.Memory, f.FollowerFault = "unknown", errors.New(err.Error())
	}
	worst := health.Summarize(f, time.Now())
	for _, m := range memories {
		f.Memory = m.File()
		f.Follower, f.FollowerFault = m.FetchStatus(ctx)
		if s := health.Summarize(f, time.Now()); s.Severity >= worst.Severity {
			worst = s
		}
	}
	return worst
}

// classify names the situation that a summary describes.
func classify(f *health.Facts, s *health.Summary) (state, reason string) {
	switch n := f.Network; {
	case n == nil && f.Waiting != "":
		return "waiting", f.Waiting
	case n == nil:
		return "unreachable", f.Fault.Error()
	case s.Severity == health.Critical:
		return "alert", ""
	case n.Status == tables.ServiceRecovering || n.Status == tables.ServiceWaiting:
		return "recovering", ""
	case f.Unverified != nil:
		return "untrusted", f.Unverified.Error()
	case len(s.Stuck) > 0: // too few working nodes are no reason for a recovery
		return "stuck", ""
	case n.Primary == "" || s.Counts != nil && s.Counts.Alive < s.Counts.Quorum():
		return "noQuorum", ""
	case n.Status == tables.ServiceOpening:
		return "opening", ""
	case client.NotThere(f.Fault) && s.Counts == nil:
		return "untold", ""
	case f.Fault != nil:
		return "failing", f.Fault.Error()
	case !s.Well:
		return "attention", ""
	}
	return "healthy", ""
}

// recordSighting keeps what the service says about its nodes.
func (c *Console) recordSighting(ctx context.Context, f *health.Facts,
	summary *health.Summary) error {
	ctx, timer := silence.WithTimeout(ctx, verdictTimeout)
	defer timer.Stop()
	nodes, err := c.describeNodes(ctx, f, summary)
	if err != nil {
		return err
	}
	counts := summary.Counts
	s := &sighting{
		At: time.Now(), Counts: counts, Nodes: nodes, Expires: certExpiry(f.Network.Cert),
	}
	if counts != nil {
		s.Quorum = counts.Quorum()
	}
	last := c.lastSighting.Swap(s)
	if last == nil || !slices.EqualFunc(last.Nodes, nodes, isSameNode) {
		c.Service.LearnNodes(ctx)
		if c.LearnURLs != nil && len(summary.Stuck) == 0 { // it writes, perhaps to a stuck disk
			c.LearnURLs(ctx)
		}
	}
	return nil
}
