//go:build integration

package jobs

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

const auctionMetadata = `{"endpoints": {
	"/bids": {"post": {"js_module": "m.js", "js_function": "bid", "mode": "readwrite",
		"authn_policies": ["user_cert"], "idempotency_key": true, "provable": true}},
	"/last-call": {"post": {"js_module": "m.js", "js_function": "lastCall", "mode": "readwrite",
		"authn_policies": ["member_cert"], "idempotency_key": true}},
	"/close": {"post": {"js_module": "m.js", "js_function": "close", "mode": "readwrite",
		"authn_policies": ["scheduler"]}},
	"/events": {"get": {"js_module": "m.js", "js_function": "admit", "mode": "readonly",
		"authn_policies": ["user_cert"], "serve_events": true}}}}`

// The function close does not check whether it has run before, so a second run would show.
const auctionModule = `
	const key = ccf.strToBuf("lot");
	const load = () => ccf.kv.lots.has(key) ? ccf.bufToJsonCompatible(ccf.kv.lots.get(key)) : { price: 0 };
	const store = (lot) => ccf.kv.lots.set(key, ccf.jsonCompatibleToBuf(lot));
	export function bid({ caller, body }) {
		const lot = load(), price = body.json();
		if (concordat.now() >= lot.deadline) return { statusCode: 409, body: "the auction is closed" };
		if (price > lot.price) store({ ...lot, price, winner: caller.account });
		return { body: "taken" };
	}
	export function lastCall() {
		const deadline = concordat.now() + 3000;
		store({ ...load(), deadline });
		concordat.schedule(deadline, "/close");
		return { body: { deadline } };
	}
	export function close() {
		const { winner, price } = load();
		concordat.events.emit(winner, { price, closedAt: concordat.now(), node: concordat.node.getId() });
		return {};
	}
	export const admit = () => ({});`

// commitOnce repeats a POST until it is committed.
func commitOnce(s *service.Service, who, path, body string) (r *service.Reply) {
	s.Helper()
	header := http.Header{"Idempotency-Key": {path}, "X-Concordat-Wait": {"committed"}}
	service.Wait(s, path, func() bool {
		r = service.Send(s, s.HTTP(who), "POST", s.Leader().URL+path, header, body)
		return r.Status < 500
	})
	return r.Must(200)
}

// read repeats a GET that an election has disturbed.
func read(s *service.Service, who, path string, v any) {
	s.Helper()
	service.RetryUntil(s, path, func() error {
		return s.As(who, s.Leader()).GetJSON(s.Context(), path, v)
	})
}

func waitForRuns(s *service.Service, name string, want int) {
	s.Helper()
	var count int
	service.Wait(s, "the jobs "+name, func() bool {
		read(s, "", "/runs/"+name, &count)
		return count >= want
	})
	fixture.Equal(s, count, want, name)
}

type closingEvent struct {
	Value struct {
		Price, ClosedAt int64
		Node            string
	}
}

func readEvents(s *service.Service, who string) []closingEvent {
	var page struct{ Events []closingEvent }
	read(s, who, "/events", &page)
	return page.Events
}

func TestAnAuctionClosesOnceWhileItsPrimaryIsKilled(t *testing.T) {
	t.Parallel()
	const loser, winner, otherJobs = "user0", "user1", 500
	s := service.Start(t, service.Options{
		Nodes: 3, Users: 2, App: service.WriteApp(t, auctionMetadata, auctionModule),
	})
	commitOnce(s, loser, "/bids", "100")
	commitOnce(s, winner, "/bids", "120")
	for _, n := range s.Nodes() {
		service.Wait(t, "the refusal of a user who closes", func() bool {
			return service.Send(t, s.HTTP(winner), "POST", n.URL+"/close", nil, "").Status == 401
		})
	}
	var lot struct{ Deadline int64 }
	commitOnce(s, "member0", "/last-call", "").DecodeJSON(&lot)
	commitOnce(s, "", fmt.Sprintf("/schedule/cut/%d/0", otherJobs), "") // the kill interrupts them
	killed := s.Leader()
	s.Kill(killed)
	killedAt := time.Now().UnixMilli()
	waitForRuns(s, "cut", otherJobs)
	ableAt := max(lot.Deadline, time.Now().UnixMilli())

	var told []closingEvent
	service.Wait(t, "the winner's event", func() bool {
		told = readEvents(s, winner)
		return len(told) > 0
	})
	closing := told[0].Value
	t.Logf("killed %d ms before the deadline, closed %d ms after it",
		lot.Deadline-killedAt, closing.ClosedAt-lot.Deadline)
	const furtherElection = 15_000
	if closing.Price != 120 || closing.ClosedAt < lot.Deadline ||
		closing.ClosedAt > ableAt+furtherElection ||
		killedAt < lot.Deadline && closing.Node == killed.ID {
		t.Errorf("the auction closed with %+v; its deadline was %d", closing, lot.Deadline)
	}

	proof, cert := filepath.Join(t.TempDir(), "proof"), s.File("service_cert.pem")
	service.Wait(t, "the proof of a late bid", func() bool {
		service.Run(t, "call", "/app/bids", "-d", "150", "--as", loser, "--save-receipt", proof,
			"--url", s.Leader().URL, "--service-cert", cert)
		return len(fixture.Find(t, proof)) > 0
	})
	commitOnce(s, "", "/schedule/later/1/0", "")
	waitForRuns(s, "later", 1)
	waitForRuns(s, "cut", otherJobs)
	fixture.Equal(t, len(readEvents(s, winner)), 1)
	fixture.Equal(t, len(readEvents(s, loser)), 0)
	survivor := s.Leader()
	s.Kill(s.Backups()[0])
	s.Kill(survivor)

	code, out := service.Run(t, "receipt", "verify", proof, "--service-cert", cert)
	fixture.Equal(t, code, 0, out)
	fixture.Contains(t, strings.Join(strings.Fields(out), " "), "POST /app/bids", "request 150",
		"status 409", "the auction is closed", service.CertID(t, s.Read(loser+"_cert.pem")))
	checkLedger(t, filepath.Join(survivor.Dir, "ledger"))
}
