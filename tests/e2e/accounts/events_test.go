//go:build integration

package accounts

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

type event struct {
	Cursor string
	Time   int64
	Value  json.RawMessage
}

func (c caller) expectPage(url string, want ...string) (cursor string) {
	c.t.Helper()
	var page struct {
		Cursor string
		Events []event
	}
	c.get(url).Must(200).DecodeJSON(&page)
	var got []string
	for _, e := range page.Events {
		got = append(got, string(e.Value))
		fixture.Equal(c.t, time.Since(time.UnixMilli(e.Time)).Abs() < time.Hour, true, e.Time)
	}
	fixture.SlicesEqual(c.t, got, want, url)
	return page.Cursor
}

type stream struct {
	t    testing.TB
	body *bufio.Reader
}

func (c caller) stream(url string) stream {
	c.t.Helper()
	req := fixture.Must(http.NewRequestWithContext(c.t.Context(), "GET", url, nil))(c.t)
	req.Header = c.with("accept", "text/event-stream").header
	resp := fixture.Must(c.client.Transport.RoundTrip(req))(c.t)
	c.t.Cleanup(func() { resp.Body.Close() })
	fixture.Equal(c.t, resp.Header.Get("content-type"), "text/event-stream", resp.Status)
	return stream{c.t, bufio.NewReader(resp.Body)}
}

func (s stream) nextData() string {
	s.t.Helper()
	for {
		line := fixture.Must(s.body.ReadString('\n'))(s.t)
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			return strings.TrimSpace(data)
		}
	}
}

func (s stream) expect(value string) (cursor string) {
	s.t.Helper()
	var e event
	data := s.nextData()
	fixture.Decode(s.t, []byte(data), &e)
	fixture.Equal(s.t, string(e.Value), value, data)
	return e.Cursor
}

func (s stream) expectEnd(status int) {
	s.t.Helper()
	fixture.Equal(s.t, s.nextData(), fmt.Sprintf(`{"status":%d}`, status))
	fixture.Equal(s.t, string(fixture.Must(io.ReadAll(s.body))(s.t)), "\n")
}

const secret = `"only for <alice>\n"`

func testEvents(s *service.Service) {
	url, alice, bob := s.Leader().URL, newUser(s), known(s, "user0")
	start := alice.expectPage(url + "/js/events")
	open := alice.stream(url + "/js/events")
	bob.post(url+"/js/emit?refuse&to="+alice.id, "0").Must(409)
	bob.post(url+"/js/emit?to="+alice.id, secret).Must(200)
	first := open.expect(secret)
	bob.post(url+"/go/emit?to="+alice.id, "[\n"+secret+"]").Must(200)
	open.expect("[" + secret + "]")
	for _, language := range languages {
		events := url + language + "/events"
		alice.with("last-event-id", first).stream(events + "?after=" + start).expect("[" + secret + "]")
		alice.expectPage(events+"?wait=60&after="+start, secret, "["+secret+"]")
		bob.expectPage(events)
		bob.get(events+"?after="+start).Refused(410, "EventCursorLost")
		known(s, "").get(events).Must(401)
	}
	bob.get(url + "/app/events").Must(404)

	pass(s, "set_user_data", service.Args{"user_id": alice.id, "user_data": service.Args{"frozen": true}})
	bob.post(url+"/js/emit?to="+alice.id, "3").Must(200)
	open.expectEnd(403)

	bob.post(url+"/js/mistakes", "").Text("[0]")
	bob.get(url + "/js/mistakes").Text("[]")
}

func testRetention(s *service.Service) {
	url, alice := s.Leader().URL, newUser(s)
	old := url + "/js/events?after=" + alice.expectPage(url+"/js/events")
	alice.post(url+"/js/emit?keep=1&to="+alice.id, "1").Must(200)
	alice.post(url+"/js/emit?to="+alice.id, "2").Must(200)
	service.Wait(s, "an event expires", func() bool { return alice.get(old).Status != 200 })
	alice.get(old).Refused(410, "EventCursorExpired")
	alice.expectPage(url+"/js/events", "2")
}

// erin is the account of the custom policy for that name, escaped for a query.
const erin = "custom:a%253Ab:erin"

// The readers take all sessions of the interface.
func testThousandReaders(s *service.Service) {
	n, reader := s.Leader(), known(s, "").with("x-name", "erin")
	var streams []stream
	for range 1000 {
		streams = append(streams, reader.stream(n.URL+"/go/events"))
	}
	known(s, "user0").post(n.URL+"/js/emit?to="+erin, "1").Must(200)
	served := 0
	for _, each := range streams {
		if _, err := each.body.ReadString('{'); err == nil {
			served++
		}
	}
	fixture.Equal(s, served > 900, true, served, "were not evicted")
	s.Stop()
	for _, path := range fixture.Find(s, testcluster.LedgerDir(n), "ledger_*") {
		fixture.Equal(s, bytes.Contains(fixture.File(s, path), []byte("<alice>")), false, path)
	}
}

func TestCursorsOutliveThePrimary(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 3, App: service.WriteApp(t, metadata, module)})
	user, id := known(s, "user0"), service.CertID(t, s.Read("user0_cert.pem"))
	emit := func(value string) {
		service.Wait(t, "an event commits", func() bool {
			keyed := user.with("idempotency-key", value)
			return keyed.post(s.Leader().URL+"/js/emit?to="+id, value).Status == 200
		})
	}
	emit("1")
	primary := s.Leader()
	cursor := user.expectPage(primary.URL+"/js/events", "1")
	s.Kill(primary)
	emit("2")
	for _, n := range s.Nodes() {
		user.expectPage(n.URL+"/js/events?wait=60&after="+cursor, "2")
	}
}

func TestARecoveryThatLostEventsIsTold(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Threshold = 1
	n := s.Found()
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	connect := func() (caller, string) {
		header := http.Header{"X-Name": {"erin"}}
		return caller{t: t, client: service.HTTP(t, s.Cert, nil, closing), header: header},
			fixture.Must(n.URL())(t)
	}
	c, url := connect()
	emitted := c.post(url+"/go/emit?to="+erin, "1").Must(200).TxID()
	kept := c.expectPage(url+"/go/events", "1")
	backup := t.TempDir()
	n.CopyLedger(backup)
	c.post(url+"/go/emit?to="+erin, "2").Must(200)
	lost := c.expectPage(url+"/go/events", "1", "2")
	s.KillAll()

	n = s.Recover(drill.NodeFiles{Ledger: backup})
	s.Reopen(n, s.Members[0])
	c, url = connect()
	for _, value := range []string{"2", "3"} {
		c.post(url+"/go/emit?to="+erin, value).Must(200)
		c.get(url+"/go/events?after="+lost).Refused(410, "EventCursorLost")
	}
	c.expectPage(url+"/go/events?after="+kept, "2", "3")
	fixture.Equal(t, c.proveEvent(url+"/go/org/events", kept, s.Cert).Claims.Event.TxID, emitted)
	c.get(url+"/go/org/events?event="+lost).Refused(410, "EventCursorLost")

	open := c.stream(url + "/go/events")
	n.Stop() // it fails unless the node ends by itself
	fixture.Contains(t, fixture.Must(io.ReadAll(open.body))(t), `"value":3`)
}
