package health

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func (s *Summary) text() string {
	return strings.Join([]string{s.Service, s.Nodes, s.PowerCut, s.Certificates, s.You}, "\n")
}

func TestSummarize(t *testing.T) {
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	certOf := func(daysLeft int) string {
		return string(pki.Service(t, keys.ValidForDays(now.AddDate(0, 0, daysLeft-365), 365)).PEM)
	}
	lasting, expiring := certOf(100), certOf(20)
	unreachable := findUnreachable([]nodeapi.Progress{
		{ID: "gone", Unreachable: true}, {ID: "a", SilentMillis: new(int64(5))},
		{ID: "b", Unreachable: true, SilentMillis: new(int64(5)), WaitsBecause: "no\nroute"},
	})
	alive := nodeapi.Progress{Status: tables.NodeTrusted, SilentMillis: new(int64(5))}
	for _, c := range []struct {
		change   func(*Facts)
		severity Severity
		want     string
	}{
		{func(*Facts) {}, None, "open, and all is well\n3 of 3 alive, 1 failure left\nneeds no person, if 2 of 3 nodes and 2 of 3 followers come back; your follower remembers the ledger up to transaction 2.9\nnone expires soon\nnothing waits for you"},
		{func(f *Facts) { f.Progress = append(f.Progress, alive) }, None, "4 of 4 alive, 1 failure left"},
		{func(f *Facts) { f.Progress[0].SilentMillis = new(int64(10_000)) }, NotReady, "open, but 1 node is silent\n2 of 3 alive, 0 failures left"},
		{func(f *Facts) { f.Progress[0].SilentMillis = nil }, NotReady, "2 of 3 alive"},
		{func(f *Facts) { f.Unreachable = unreachable }, Notice, "left; node b… stays Pending, because no"},
		{func(f *Facts) {
			f.Network.Status, f.Unreachable = tables.ServiceOpening, unreachable
		}, NotReady, "not open yet: node b… stays Pending"},
		{func(f *Facts) {
			f.Network.Status, f.Network.Primary = tables.ServiceOpening, ""
		}, NotReady, "not open yet: its nodes have no primary"},
		{func(f *Facts) { f.VacantSeats = 2 }, NotReady, "left; 2 seats are vacant"},
		{func(f *Facts) { f.Network.Approval = nil }, None, "needs the members"},
		{func(f *Facts) { f.Network.Approval.NotSealing = 1 }, None, "may need the members' shares"},
		{func(f *Facts) { f.Network.Cert = expiring }, NotReady, "the service's certificate is valid only until 2026-06-20"},
		{func(f *Facts) {
			f.Network.Cert = expiring
			f.Network.Renewal = &nodeapi.Renewal{RenewalRule: tables.RenewalRule{DaysLeft: 30}}
		}, None, "none expires soon"},
		{func(f *Facts) { f.ServiceCert = []byte(expiring) }, NotReady, "your copy"},
		{func(f *Facts) { f.Unvoted = []string{"0123456789"} }, None, "vote on 1 proposal: 01234567…"},
		{func(f *Facts) {
			f.Follower.Alerts = []alert.Alert{{Kind: alert.Vote}}
		}, None, "your follower remembers the ledger up to transaction 2.9"},
		{func(f *Facts) {
			f.Follower.Alerts = []alert.Alert{{Kind: alert.Vote}, {Kind: alert.Clock, Text: "jump"}}
		}, NotReady, "your follower alerts: jump"},
		{func(f *Facts) { f.Member.Status = "Accepted" }, None, "gov activate"},
		{func(f *Facts) { f.Member = nil }, NotReady, "no member of"},
		{func(f *Facts) { f.FollowerFault = fs.ErrNotExist }, Behind, "has never run"},
		{func(f *Facts) {
			f.Network.Status, f.FollowerFault = tables.ServiceOpening, fs.ErrNotExist
		}, NotReady, "begins to verify the ledger once the service is open"},
		{func(f *Facts) { f.Follower.At = now.Add(-time.Hour) }, Behind, "has not run since"},
		{func(f *Facts) {
			f.VacantSeats, f.Follower.Alerts = 1, []alert.Alert{{Kind: alert.Fork, Text: "a\nfork"}}
		}, Critical, "open, but your follower alerts"},
		{func(f *Facts) { f.Fault = errors.New("no quorum") }, NotReady, "a request failed: no quorum"},
		{func(f *Facts) { f.Unverified = errors.New("unknown") }, NotReady, "(unverified) open, under a certificate that you do not trust"},
		{func(f *Facts) {
			f.Network.Status, f.Follower.StopsMember = tables.ServiceRecovering, true
		}, NotReady, "do not approve the recovery"},
		{func(f *Facts) { f.Network.Status = tables.ServiceRecovering }, NotReady, "approve it: `concordat recover approve`"},
		{func(f *Facts) {
			f.Network.Status, f.Approvals = tables.ServiceRecovering, &Approvals{Rule: true}
			f.Follower.Recovery = "it lacks 2.9"
		}, NotReady, "your follower says: it lacks 2.9"},
		{func(f *Facts) {
			f.Network.Status = tables.ServiceRecovering
			f.Follower.Alerts = []alert.Alert{{Kind: alert.TurnedBack}}
		}, Critical, "have the operators bring a whole copy"},
	} {
		f := &Facts{
			Target:   Target{MemberID: "m", Memory: "copy", ServiceCert: []byte(lasting)},
			Network:  &nodeapi.Network{Status: tables.ServiceOpen, Primary: "n", Cert: lasting, Approval: &nodeapi.ApprovalRule{}},
			Progress: []nodeapi.Progress{alive, alive, alive},
			Member:   &client.MemberInfo{Status: "Active"},
			Follower: &memdir.Status{At: now, Remembered: "2.9"}, Readiness: readyReport(),
		}
		c.change(f)
		s := Summarize(f, now)
		fixture.Contains(t, s.text(), c.want)
		fixture.Equal(t, s.Severity, c.severity, s)
		fixture.Equal(t, s.Well, c.severity == None, s)
		fixture.Equal(t, strings.Count(s.text(), "\n"), 4, s)
	}
}

// serve answers paths with texts. One that begins with http is a redirection.
func serve(answers map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch text, ok := answers[r.URL.Path]; {
		case !ok:
			w.WriteHeader(http.StatusNotFound)
		case strings.HasPrefix(text, "http"):
			http.Redirect(w, r, text, http.StatusTemporaryRedirect)
		default:
			fmt.Fprint(w, text)
		}
	}
}

func TestObserve(t *testing.T) {
	open := pki.Flags(t, serve(map[string]string{
		"/node/network":                      `{"service_status":"Open","primary_id":"n"}`,
		"/node/network/lag":                  `{"nodes":[{"status":"Trusted","last_received_ms":0}]}`,
		"/node/network/vacant_seats":         `{"seats":[{"id":"s"}]}`,
		"/node/ready/app":                    ``,
		"/gov/service/nodes":                 `{}`,
		"/gov/service/members":               `{"value":[{"memberId":"m","status":"Active"}]}`,
		"/gov/members/proposals":             `{"value":[{"proposalId":"a","proposalState":"Open"},{"proposalId":"b","proposalState":"Open"},{"proposalId":"c","proposalState":"Accepted"}]}`,
		"/gov/members/proposals/a/ballots/m": `yes`,
	}))
	successor := pki.Flags(t, serve(map[string]string{
		"/node/network":           `{"service_status":"Recovering","primary_id":"n"}`,
		"/gov/recovery/approvals": `{"rule":true,"ready":true,"needed":2,"approved":["m"],"waitingFor":"It waits for x."}`,
	}))[1]
	redirecting := pki.Flags(t, serve(map[string]string{"/node/network": successor + "/node/network"}))[1]
	plain := httptest.NewServer(serve(map[string]string{"/node/boot": `{"phase":"waiting","waiting_for":"two more seats"}`}))
	defer plain.Close()
	waiting := "https://" + plain.Listener.Addr().String()
	for _, c := range []struct{ urls, want []string }{
		{[]string{waiting, successor, open[1]}, []string{"1 of 1 alive", "1 seat is vacant", "vote on 1 proposal: b…"}},
		{[]string{waiting, successor}, []string{"(unverified) being recovered: 1 of 2 approvals by members' followers. It waits for x.", "your follower has approved"}},
		{[]string{redirecting, waiting}, []string{"(unverified) down: 127.0.0.1:", "waiting: two more seats"}},
		{[]string{redirecting}, []string{"down: ", "redirected to"}},
	} {
		f := fixture.Must(Observe(t.Context(), Target{
			URLs: c.urls, ServiceCert: fixture.File(t, open[3]), MemberID: "m",
		}))(t)
		fixture.Contains(t, Summarize(f, time.Now()).text(), c.want...)
	}
}

// TestOnlyAVerifiedServiceHasAFingerprint: that of a stranger would invite trust.
func TestOnlyAVerifiedServiceHasAFingerprint(t *testing.T) {
	cert := fixture.File(t, pki.Flags(t, serve(nil))[3])
	f := &Facts{Network: &nodeapi.Network{Status: tables.ServiceOpen, Cert: string(cert)}}
	fixture.Equal(t, Summarize(f, time.Now()).Fingerprint, keys.CertKeyID(pki.Parse(t, cert)))
	f.Unverified = errors.New("another certificate")
	fixture.Equal(t, Summarize(f, time.Now()).Fingerprint, "")
}

func TestAStoppedNodeIsDownAtOnce(t *testing.T) {
	var f Facts
	fixture.Decode(t, []byte(`[{"status":"Trusted","last_received_ms":0},
		{"status":"Trusted","last_received_ms":5},
		{"status":"Trusted","last_received_ms":5,"stopped":true}]`), &f.Progress)
	fixture.Equal(t, Summarize(&f, time.Now()).Nodes, "2 of 3 alive, 0 failures left")
}
