package health

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus/wellness"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

var alice, bob, carol = strings.Repeat("a", 64), strings.Repeat("b", 64), strings.Repeat("c", 64)

// newThreeNodes returns the facts of a service that is well. Alice's node is the primary.
func newThreeNodes() *Facts {
	f := &Facts{
		Network: &nodeapi.Network{Status: tables.ServiceOpen, Primary: alice},
		Commits: nodeapi.Commits{Primary: alice, WaitMillis: 6000, TimeoutMillis: 6000},
	}
	for i, name := range []string{"alice", "bob", "carol"} {
		id, operator := []string{alice, bob, carol}[i], name+"'s operator"
		f.Progress = append(f.Progress,
			nodeapi.Progress{ID: id, Status: tables.NodeTrusted, SilentMillis: new(int64(5))})
		f.Nodes = append(f.Nodes, client.NodeInfo{ID: id, Status: "Trusted", Operator: operator})
		f.Organisations = append(f.Organisations, organisation.Organisation{
			Name: name, OperatorID: operator, Recorded: true, Active: true,
			Nodes: []organisation.Node{{ID: id, Status: "Trusted"}},
		})
	}
	return f
}

func stalled(part string) nodeapi.Report {
	return nodeapi.Report{Stalled: &nodeapi.Stall{Part: part, AgeMillis: 12_300,
		Disables: part != "log"}}
}

// expectStuck compares all that a summary blames, so that no working node is named.
func expectStuck(t *testing.T, f *Facts, stuck string, texts ...string) {
	t.Helper()
	s := Summarize(f, time.Now())
	var got []string
	for _, found := range s.Stuck {
		got = append(got, found.Owner+":"+found.Part)
	}
	fixture.Equal(t, strings.Join(got, " "), stuck, s)
	fixture.Contains(t, s.text()+strings.Join(s.Tasks, "\n"), texts...)
	if stuck != "" {
		fixture.Equal(t, s.Severity, NotReady, s)
	}
}

func TestStuckNodesAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Facts)
		stuck  string
		texts  []string
	}{
		"writes commit just in time": {func(*Facts) {}, "", []string{"all is well", "3 of 3 alive"}},
		"a backup stores nothing": {
			func(f *Facts) { f.Progress[2].Report = stalled("disk") }, "carol:disk", []string{
				"open, but carol's node cccccccc… is stuck (disk): a write to the ledger has waited for 12s",
				"2 of 3 alive, 0 failures left", "carol has to check the disk of ledger.directory",
			},
		},
		"only the node itself knows": {
			func(f *Facts) {
				f.SelfReports = []nodeapi.SelfReport{{ID: bob, Report: stalled("flush")}}
			},
			"bob:flush", []string{"2 of 3 alive"},
		},
		"an unread log leaves the quorum": {
			func(f *Facts) { f.Progress[1].Report = stalled("log") }, "bob:log",
			[]string{"3 of 3 alive, 1 failure left"},
		},
		"a part of a newer release": {
			func(f *Facts) { f.Progress[1].Report = stalled("new\npart") }, "bob:new\npart",
			[]string{`is stuck (new\npart): its work has waited`, "read the node's log"},
		},
		"a dead node is silent, not stuck": {func(f *Facts) {
			f.Progress[1].Report, f.Progress[1].SilentMillis = stalled("replication"), new(int64(1e4))
		}, "", []string{"but bob's node is silent", "bob has to start its node"}},
		"one is stuck, and one is silent": {func(f *Facts) {
			f.Progress[1].SilentMillis, f.Progress[2].Report = nil, stalled("disk")
		}, "carol:disk", []string{"1 of 3 alive, 0 failures left; bob's node is silent"}},
		"a node that was replaced": {
			func(f *Facts) { f.SelfReports = []nodeapi.SelfReport{{ID: "old", Report: stalled("disk")}} },
			"", []string{"all is well"},
		},
		"writes wait, and no node is stuck": {
			func(f *Facts) { f.Commits.WaitMillis = 27_000 }, "alice:link", []string{
				"open, but writes wait 27s for their commit; alice's node aaaaaaaa… is the primary",
				"3 of 3 alive", "`concordat node standby`",
			},
		},
		"writes wait, and one backup gets less of the primary's link": {func(f *Facts) {
			f.Commits.WaitMillis, f.Progress[1].Report = 27_000, stalled("replication")
		}, "alice:link bob:replication", []string{"aaaaaaaa… is the primary"}},
		"writes wait for a backup that lags, beside a silent one": {func(f *Facts) {
			f.Commits.WaitMillis, f.Progress[1].Report = 27_000, stalled("replication")
			f.Progress[2].SilentMillis = nil
		}, "bob:replication", []string{"writes wait 27s"}},
		"writes wait for stuck disks": {func(f *Facts) {
			f.Commits.WaitMillis = 27_000
			f.Progress[1].Report, f.Progress[2].Report = stalled("disk"), stalled("disk")
		}, "bob:disk carol:disk", []string{"writes wait 27s", "1 of 3 alive"}},
		"writes wait for silent nodes": {func(f *Facts) {
			f.Commits.WaitMillis = 7000
			f.Progress[1].SilentMillis, f.Progress[2].SilentMillis = new(int64(7000)), nil
		}, "", []string{"open, but writes wait 7s for their commit\n"}},
		"no primary": {func(f *Facts) {
			f.Network.Primary, f.Progress = "", nil
			f.SelfReports = []nodeapi.SelfReport{{ID: alice, Report: stalled("processor")}}
		}, "alice:processor", []string{"no primary; alice's node aaaaaaaa… is stuck (processor)"}},
		"asked at the site whose link is stuck": {func(f *Facts) {
			f.Progress, f.IsPrimarySilent, f.Fault = nil, true, io.EOF
			f.SelfReports = []nodeapi.SelfReport{{ID: carol, Report: stalled("link")}}
			f.Work = []Work{{ID: alice, Fault: io.EOF}, {ID: bob, Fault: io.EOF}, {ID: carol}}
		}, "carol:link", []string{"open, but carol's node cccccccc… is stuck (link)"}},
		"standby": {
			func(f *Facts) { f.Progress[1].Standby = true }, "",
			[]string{"all is well", "1 failure left; bob's node bbbbbbbb… is on standby\n"},
		},
		"a primary on standby": {
			func(f *Facts) {
				f.SelfReports = []nodeapi.SelfReport{{ID: alice,
					Report: nodeapi.Report{Standby: true}}}
			}, "",
			[]string{"is on standby, but leads until another node can"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newThreeNodes()
			c.change(f)
			expectStuck(t, f, c.stuck, c.texts...)
		})
	}
}

func TestEachPartHasAdvice(t *testing.T) {
	for part := wellness.Part(1); int(part) < len(wellness.Ages{}); part++ {
		if partAdvice[part.String()].remedy == "" {
			t.Errorf("status has no advice for the part %s", part)
		}
	}
}

// serveNode answers like a node of a service that is well, but for some changed paths. The text
// "hangs" is a request that gets no response.
func serveNode(id string, changed map[string]string) http.HandlerFunc {
	answers := map[string]string{
		"/node/health":  `{"node_id":"` + id + `"}`,
		"/node/network": `{"service_status":"Open","primary_id":"` + alice + `"}`,
		"/node/network/lag": fmt.Sprintf(`{"nodes":[{"node_id":%q,%[3]s},{"node_id":%[2]q,%[3]s}]}`,
			alice, bob, `"status":"Trusted","last_received_ms":0`),
		"/node/ready/app":    ``,
		"/gov/service/nodes": `{"value":[{"nodeId":"` + alice + `","operator":"` + carol + `"}]}`,
		"/gov/service/members": `{"value":[{"memberId":"m","status":"Active",
			"memberData":{"name":"alice","operator_id":"` + carol + `"}}]}`,
	}
	maps.Copy(answers, changed)
	return func(w http.ResponseWriter, r *http.Request) {
		if answers[r.URL.Path] == "hangs" {
			<-r.Context().Done()
			return
		}
		serve(answers)(w, r)
	}
}

// observeNodes starts a server for each handler, and summarizes what they say.
func observeNodes(t *testing.T, nodes ...http.HandlerFunc) *Summary {
	var target Target
	for _, node := range nodes {
		flags := pki.Flags(t, node)
		target.URLs = append(target.URLs, flags[1])
		target.ServiceCert = append(target.ServiceCert, fixture.File(t, flags[3])...)
	}
	return Summarize(fixture.Must(Observe(t.Context(), target))(t), time.Now())
}

func TestASickNodeIsAskedOnlyAboutItself(t *testing.T) {
	t.Parallel()
	var wasAsked atomic.Bool
	sick := serveNode(bob, map[string]string{
		"/node/health": `{"node_id":"` + bob + `","stalled":{"part":"disk","disables":true}}`,
	})
	s := observeNodes(t, func(w http.ResponseWriter, r *http.Request) {
		wasAsked.CompareAndSwap(false, r.URL.Path == "/node/network/lag")
		sick(w, r)
	}, serveNode(alice, nil))
	fixture.Contains(t, s.text(), "node bbbbbbbb… is stuck (disk)", "1 of 2 alive")
	fixture.Equal(t, wasAsked.Load(), false)
}

func TestAPrimaryThatHangsIsNamed(t *testing.T) {
	t.Parallel()
	s := observeNodes(t, serveNode(alice, map[string]string{"/node/health": "hangs"}),
		serveNode(bob, map[string]string{"/node/network/lag": "hangs"}))
	fixture.Contains(t, s.Service, "a request failed at the primary, alice's node aaaaaaaa…")
	fixture.Equal(t, s.Severity, NotReady)
}

func TestAForwardedRequestThatTimesOutNamesThePrimary(t *testing.T) {
	node := serveNode(bob, nil)
	s := observeNodes(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/network/vacant_seats" {
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		node(w, r)
	})
	fixture.Contains(t, s.Service, "a request failed at the primary, alice's node")
}

func TestANodeThatNeitherAnswersNorIsHeardIsSilentSooner(t *testing.T) {
	gone := pki.Flags(t, serve(nil))[1]
	for millis, want := range map[int]string{999: "all is well", 1000: "1 node is silent"} {
		asked := pki.Flags(t, serveNode(alice, map[string]string{
			"/node/network/lag": fmt.Sprintf(
				`{"nodes":[{"node_id":%q,"status":"Trusted","last_received_ms":%d}]}`, bob, millis),
			"/gov/service/nodes": fmt.Sprintf(
				`{"value":[{"nodeId":%q,"rpcInterfaces":{"main":{"publishedAddress":%q}}}]}`,
				bob, strings.TrimPrefix(gone, "https://")),
		}))
		f := fixture.Must(Observe(t.Context(), Target{
			URLs: []string{gone, asked[1]}, ServiceCert: fixture.File(t, asked[3]),
		}))(t)
		fixture.Contains(t, Summarize(f, time.Now()).Service, want)
	}
}

func TestAStallOutranksTheDetailsThatItHoldsUp(t *testing.T) {
	t.Parallel()
	s := observeNodes(t, serveNode(alice, map[string]string{
		"/node/health":               `{"node_id":"` + alice + `","stalled":{"part":"flush"}}`,
		"/node/network/vacant_seats": "hangs",
	}))
	fixture.Contains(t, s.Service, "open, but alice's node aaaaaaaa… is stuck (flush)")
}

// The details trickle in for ever, as over a link that has become thin since the first response.
func TestAStallThatBeginsDuringTheDetailsEndsThem(t *testing.T) {
	t.Parallel()
	var isSick atomic.Bool
	well, sick := serveNode(bob, nil), serveNode(bob, map[string]string{
		"/node/network/lag": `{"nodes":[{"node_id":"` + alice + `","status":"Trusted",
			"last_received_ms":0,"stalled":{"part":"disk","disables":true}}]}`,
	})
	s := observeNodes(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/node/network/vacant_seats":
			for isSick.Store(true); r.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
				fmt.Fprint(w, " ")
				w.(http.Flusher).Flush()
			}
		case isSick.Load():
			sick(w, r)
		default:
			well(w, r)
		}
	})
	fixture.Contains(t, s.Service, "alice's node aaaaaaaa… is stuck (disk)")
}

func TestAnElectionBetweenTwoRequestsBlamesNobody(t *testing.T) {
	var hasElected atomic.Bool
	node := serveNode(bob, nil)
	s := observeNodes(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/network/lag" && !hasElected.Swap(true) {
			http.Error(w, `{"error":{"code":"SessionConsistencyLost"}}`, 500)
			return
		}
		node(w, r)
	})
	fixture.Contains(t, s.Service, "all is well")
}

func TestAStuckLinkIsNamedByBothEnds(t *testing.T) {
	f := &Facts{Commits: nodeapi.Commits{Primary: "aaaaaaaa"}}
	for part, want := range map[string]bool{"link": true, "replication": true, "disk": false} {
		cure := describeCure(f, &Finding{NodeID: "b", Part: part})
		fixture.Equal(t, strings.Contains(cure, "other end, node aaaaaaaa"), want, part)
	}
}
