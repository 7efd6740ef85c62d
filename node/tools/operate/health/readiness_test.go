package health

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/governance/electorate"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/nodeapi"
	"concordat/node/storage/scrub"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

type report = readiness.Report

// readyReport has the members a, b and c, whose followers remember 50, and a node for each.
func readyReport() *report {
	r := &report{
		Rule: true, AuthorityAt: 5, ReplacementsLeft: 1,
		Electorate: electorate.History{Active: []string{"a", "b", "c"}, Opened: true, Written: 9},
		Members:    map[string]string{}, Followers: map[string]readiness.Follower{},
	}
	for _, id := range r.Electorate.Active {
		r.Members[id], r.Followers[id] = "", readiness.Follower{Ready: true, Seqno: 50}
		r.Nodes = append(r.Nodes, readiness.Node{ID: id, Command: "Auto", Sealed: true})
	}
	return r
}

func readyFacts() *Facts {
	return &Facts{
		Network:   &nodeapi.Network{Status: tables.ServiceOpen, Primary: "a", Approval: &nodeapi.ApprovalRule{}},
		Readiness: readyReport(),
	}
}

func TestThePromiseTakesEveryPrecondition(t *testing.T) {
	const promise = "needs no person"
	for want, change := range map[string]func(*Facts, *report){
		promise + ", if 3 of 3 nodes": func(f *Facts, _ *report) { f.VacantSeats = 1 },

		promise + ", if 2 of 3 nodes and 2 of 2 followers come back; that count leaves out the members without a ready follower: a": func(_ *Facts, r *report) { delete(r.Followers, "a") },

		"too many seats are vacant": func(f *Facts, _ *report) { f.VacantSeats = 3 },
		"unknown, since this node":  func(f *Facts, _ *report) { f.Readiness = nil },
		"no report from node b":     func(_ *Facts, r *report) { r.Nodes[1].Command = "" },
		"not Auto on node b":        func(_ *Facts, r *report) { r.Nodes[1].Command = "Join" },
		"not sealed on node b":      func(_ *Facts, r *report) { r.Nodes[1].Sealed = false },
		"machine of node b":         func(_ *Facts, r *report) { r.Nodes[1].Unlisted = true },
		"none on node b":            func(_ *Facts, r *report) { r.Nodes[1].Unsynced = true },
		"b… is 2h0m0s ahead":        func(_ *Facts, r *report) { r.Nodes[1].ClockAhead = 7200 },
		"set_certificate_authority": func(_ *Facts, r *report) { r.AuthorityAt = 0 },
		"set_node_replacement":      func(_ *Facts, r *report) { r.ReplacementsLeft = 0 },
		"damaged on node b": func(f *Facts, _ *report) {
			f.Storage = []scrub.Report{{NodeID: "b", Damaged: []scrub.File{{Place: scrub.InLedger}}}}
		},
		"as ready for a, b": func(_ *Facts, r *report) {
			r.Followers["a"] = readiness.Follower{Ready: true, AgeMillis: 15_000}
			r.Followers["b"] = readiness.Follower{}
		},
		"as ready for b, d": func(_ *Facts, r *report) { // half are no majority
			r.Electorate.Active = append(r.Electorate.Active, "d")
			delete(r.Followers, "b")
		},
	} {
		f := readyFacts()
		change(f, f.Readiness)
		got := Summarize(f, time.Now()).PowerCut
		fixture.Contains(t, got, want)
		fixture.Equal(t, strings.Contains(got, promise), strings.Contains(want, promise), got)
	}
}

func TestUnseenChanges(t *testing.T) {
	f := readyFacts()
	r := f.Readiness
	says := func(changes ...electorate.Change) string {
		r.Electorate.Changes = changes
		return Summarize(f, time.Now()).Members
	}
	change := func(at uint64, former string) electorate.Change {
		return electorate.Change{At: at, Former: strings.Fields(former)}
	}
	r.Followers["a"] = readiness.Follower{Seqno: 10}
	fixture.Equal(t, says(change(50, "a b c")), "")
	fixture.Contains(t, says(change(51, "a b c")), "of 2 of these members: a, b, c;")
	fixture.Contains(t, says(change(20, "a"), change(30, "a b")), "transaction 20", "these members: a;")
	r.Followers["x"] = readiness.Follower{Seqno: 50} // of a removed member
	fixture.Contains(t, says(change(20, "a b x")), "of 1 of these members: a;")
	fixture.Contains(t, says(change(20, "b x y")), "gov new set_certificate_authority")
	r.AuthorityAt = 20
	fixture.Equal(t, says(change(20, "b x y")), "")

	snapshot := change(20, "a b c")
	snapshot.Inexact = true
	fixture.Contains(t, says(snapshot), "unknown")
	f.Follower = &memdir.Status{Electorate: electorate.History{Written: 19}}
	fixture.Contains(t, says(snapshot), "unknown")
	f.Follower.Electorate.Written = 20
	fixture.Equal(t, says(snapshot), "")
	f.Follower.Electorate.Changes = []electorate.Change{change(15, "a")}
	fixture.Contains(t, says(snapshot), "transaction 15")

	r.Rule, r.Followers = false, nil
	fixture.Equal(t, says(change(51, "a b c")), "", "a service without followers")
}

// TestAFollowerThatJustDiedSeesNoNewcomer: its last check-in is still fresh.
func TestAFollowerThatJustDiedSeesNoNewcomer(t *testing.T) {
	r := readyReport()
	r.Members["new"], r.Electorate.Written = "", 51
	r.Followers["c"] = readiness.Follower{Ready: true, Seqno: 52}
	fixture.Contains(t, describeNewcomers(r), "too few followers", ": a, b")
	r.Followers["b"] = r.Followers["c"]
	fixture.Equal(t, describeNewcomers(r), "")
}

func TestAWarningWaitsForABackupToLearnOfTheCommit(t *testing.T) {
	var requests atomic.Int32
	flags := pki.Flags(t, func(w http.ResponseWriter, _ *http.Request) {
		r := readyReport()
		if requests.Add(1) > 2 {
			r.Committed, r.Electorate.Written, r.Followers = 62, 60, nil
			r.Electorate.Changes = []electorate.Change{{At: 60, Former: []string{"a"}}}
		}
		fixture.Check(t, json.NewEncoder(w).Encode(r))
	})
	service := fixture.Must(client.New(client.Options{
		URL: flags[1], ServiceCert: fixture.File(t, flags[3]),
	}))(t)
	defer service.Close()
	fixture.Contains(t, ChangeWarning(t.Context(), service, 60), "has yet to be seen")
	fixture.Equal(t, ChangeWarning(t.Context(), service, 61), "", "it wrote to no member")
}

func TestOnlyASeriousLossIsAProblem(t *testing.T) {
	for _, serious := range []bool{false, true} {
		f := readyFacts()
		f.Readiness.Nodes[2].SetAside = []lineage.Dropped{{File: "f", Last: "2.9", Serious: serious}}
		s := Summarize(f, time.Now())
		fixture.Contains(t, s.SetAside, "node c… has signed entries up to 2.9")
		fixture.Equal(t, s.Well, !serious)
		fixture.Equal(t, s.Severity < Behind, true, "`status --wait` ends after an accepted loss")
	}
}

func TestTheHarmlessRemedyComesFirst(t *testing.T) {
	const answer = `{"phase":%q,"waiting_for":%q,"position":{"seqno":%d},"time":%d}`
	now := time.Now().Unix()
	successor := pki.Flags(t, serve(map[string]string{
		"/node/network": `{"service_status":"Recovering","primary_id":"n"}`,
		"/node/boot":    fmt.Sprintf(answer, "successor", "first reason", 10, now),
	}))
	for _, c := range []struct {
		seqno, time int64
		want        string
	}{{11, now, "better ledger"}, {10, now + 7200, "set the clock"}, {10, now, ""}, {9, 0, ""}} {
		seat := httptest.NewServer(serve(map[string]string{
			"/node/boot": fmt.Sprintf(answer, "waiting", "second reason", c.seqno, c.time),
		}))
		t.Cleanup(seat.Close)
		address := seat.Listener.Addr().String()
		s := Summarize(fixture.Must(Observe(t.Context(), Target{
			URLs: []string{successor[1], "https://" + address}, MemberID: "m",
			ServiceCert: fixture.File(t, successor[3]),
		}))(t), time.Now())
		fixture.Contains(t, fmt.Sprint(s.Waiting), "first reason", address+": second reason")
		fixture.Contains(t, s.Remedy, c.want)
		fixture.Equal(t, strings.Contains(s.Remedy, address), c.want != "", s)
		fixture.Equal(t, strings.Contains(s.You, "recover approve"), c.want == "", s)
	}
}

func TestUsesAuto(t *testing.T) {
	for _, c := range []struct {
		path, text string
		want       bool
	}{
		{"/node/network", `{}`, false},
		{"/node/network", `{"recovery_approval":{}}`, true},
		{"/node/boot", `{"phase":"open"}`, true},
		{readinessPath, string(fixture.Must(json.Marshal(readyReport()))(t)), true},
		{readinessPath, `{"nodes":[{"command":"Join"}]}`, false},
	} {
		flags := pki.Flags(t, serve(map[string]string{"/node/network": `{}`, c.path: c.text}))
		service := fixture.Must(client.New(client.Options{
			URL: flags[1], ServiceCert: fixture.File(t, flags[3]),
		}))(t)
		t.Cleanup(service.Close)
		fixture.Equal(t, fixture.Must(UsesAuto(t.Context(), service))(t), c.want, c)
	}
}
