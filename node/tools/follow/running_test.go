package follow

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

func TestOnlyAProvenServiceWithAPrimaryRuns(t *testing.T) {
	ours, cert := newAuthority(t)
	theirs, _ := newAuthority(t)
	s := foundRuledService(t)
	next, other := s.recovered(), s.recovered()
	claims := func(name string, value ...[]byte) map[string]any {
		return map[string]any{name: string(slices.Concat(value...))}
	}
	endorsement := fixture.Must(keys.CertifyService(rand.Reader, s.Cert, ours))(t)
	for name, c := range map[string]struct {
		url  string
		want int
	}{
		"the earlier service":    {s.serveCertified(theirs), 1},
		"a certified sibling":    {other.serveCertified(ours), 1},
		"the successor itself":   {next.serveCertified(ours), 0},
		"no primary":             {s.serveCertified(ours, claims("primary_id")), 0},
		"not open":               {s.serveCertified(ours, claims("service_status", []byte("Recovering"))), 0},
		"a stranger":             {other.serveCertified(theirs), 0},
		"a borrowed certificate": {other.serveCertified(theirs, claims("service_certificate", s.ServiceCert)), 0},
		"and its own after it":   {other.serveCertified(theirs, claims("service_certificate", s.ServiceCert, other.ServiceCert)), 0},
		"a borrowed endorsement": {other.serveCertified(theirs, claims("ca_endorsement", endorsement)), 0},
	} {
		search := new(running.Search)
		search.AddCerts(slices.Concat(s.ServiceCert, cert))
		search.AddURLs(c.url)
		fixture.Equal(t, len(search.FindRunning(t.Context(), next.Service.ID())), c.want, name)
	}
}

// examineAsMember returns what a guard finds out about a successor that names no node.
func examineAsMember(t *testing.T, o Options, next *ruledService, urls ...string) witness.Findings {
	authority, _ := newAuthority(t)
	c := fixture.Must(client.New(client.Options{
		URL: next.serveCertified(authority), ServiceCert: next.ServiceCert, Expired: true,
	}))(t)
	defer c.Close()
	g := &guard.Guard{Service: c, KnownURLs: urls}
	found, _, err := g.Examine(t.Context(), &client.ServiceInfo{Status: "Recovering"},
		next.Service.ID(), []*memdir.Memory{memdir.In(o.Dir)})
	fixture.Check(t, err)
	return found
}

func TestEveryKnownAddressIsAsked(t *testing.T) {
	authority, _ := newAuthority(t)
	s, o := followed(t)
	url, next := s.serveCertified(authority), s.recovered()
	fixture.Equal(t, len(examineAsMember(t, o, next).Running), 0)
	fixture.Equal(t, len(examineAsMember(t, o, next, url).Running), 1, "of the profile")
	source := fixture.Must(NewNode(url, s.ServiceCert))(t)
	defer source.Close()
	approveOnce(t, o, nil, source)
	fixture.Equal(t, len(examineAsMember(t, o, next).Running), 1, "a source")

	s.interfaces = map[string]jsondoc.Opaque{"main": jsondoc.Opaque(
		fmt.Sprintf(`{"published_address":%q}`, strings.TrimPrefix(url, "https://")))}
	next = s.commit(func(tx *kv.Tx) error {
		return tables.Nodes.Put(tx, s.Node.ID(), s.nodeRow(listedHost))
	}).recovered()
	approveOnce(t, o, nil, s)
	checkRefused(t, approveOnce(t, o, s.members[0], next), next, alert.Trouble, "primary, at "+url)
	fixture.Equal(t, len(examineAsMember(t, o, next).Running), 1, "a node in the copy")
}

func TestNoAlertAdvisesToApproveBesideARunningService(t *testing.T) {
	s, o := followed(t)
	s.hasPrimary = true
	for _, next := range []*ruledService{s.recovered(), s.write().recoveredOn("22")} {
		status := approveOnce(t, o, s.members[0], s, next)
		checkRefused(t, status, next, alert.Trouble, "at "+s.String()+"; do not approve")
		fixture.Equal(t, strings.Contains(describeAlerts(status), "recover approve"), false)
		fixture.Equal(t, status.StopsMember, true)
	}
}

func TestTheFollowersDoubtsReachItsMember(t *testing.T) {
	s, o := followed(t)
	forged, unlisted, sound := s.recovered().commit(listHost("22")), s.recoveredOn("22"), s.recovered()
	approveOnce(t, o, nil, forged, unlisted, sound)
	id := fmt.Sprintf("%d.%d: ", forged.last.View, forged.last.Seqno-1)
	fixture.Equal(t, strings.HasPrefix(examineAsMember(t, o, forged).Discrepancy, id), true)
	fixture.Contains(t, examineAsMember(t, o, unlisted).Unlisted, "members had listed")
	found := examineAsMember(t, o, sound)
	fixture.Equal(t, found.Discrepancy+found.Unlisted, "")
}

func TestNothingIsTakenFromASuccessorWithoutAQuorum(t *testing.T) {
	authority, _ := newAuthority(t)
	s, o := followed(t)
	before := s.last
	next := s.write().recovered()
	follow := func(hasQuorum bool) string {
		n := fixture.Must(NewNode(next.serveCertified(authority, map[string]any{
			"service_status": "Recovering", "phase": "successor", "has_quorum": hasQuorum,
		}), s.ServiceCert))(t)
		defer n.Close()
		return approveOnce(t, o, nil, n).Verified
	}
	fixture.Equal(t, follow(false), before.String())
	fixture.Equal(t, follow(true), s.last.String())
}

func TestEachRecoveryAlertsUntilItIsAcknowledged(t *testing.T) {
	s, o := followed(t)
	alerts := func() int {
		status := approveOnce(t, o, nil, s)
		fixture.Equal(t, describeAlerts(status), "")
		kind := slices.Index(alert.Kinds(), alert.Recovered)
		return int(metricSeries(status)[0].Samples[kind].Value)
	}
	fixture.Equal(t, alerts(), 0)
	for range 2 {
		earlier := s.began
		s = s.recovered().open(1, 2)
		fixture.Equal(t, alerts(), 1)
		_, err := memdir.In(o.Dir).AcknowledgeRecovery(earlier)
		fixture.Fails(t, err, memdir.ErrNoSuchRecovery)
		fixture.Equal(t, alerts(), 1)
		fixture.Must(memdir.In(o.Dir).AcknowledgeRecovery(s.began))(t)
		fixture.Equal(t, alerts(), 0)
	}
	feed := printFeed(t, caughtUp(t, o), feed.Request{Filter: feed.Filter{
		Kinds: []string{"recovery"}, Tables: []string{"public:notes"},
	}})
	fixture.Equal(t, strings.Count(feed, "\n"), 2, feed)
	fixture.Equal(t, strings.Count(feed, `"kind":"recovery"`), 2, feed)
}
