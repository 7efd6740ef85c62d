package console

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
)

// startFakeNodes start pretended nodes of one service. Each answers with a text for its history, or
// has none if that is empty.
func startFakeNodes(t *testing.T, histories ...func(since string) string) *Console {
	t.Helper()
	var rows []string
	var c Console
	for i, history := range histories {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch text := history(r.URL.Query().Get("since")); {
			case r.URL.Path == "/gov/service/nodes":
				fmt.Fprintf(w, `{"value":[%s]}`, strings.Join(rows, ","))
			case r.URL.Path == "/node/metrics/history" && text != "":
				fmt.Fprint(w, text)
			default:
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(s.Close)
		rows = append(rows, fmt.Sprintf(`{"nodeId":"n%d","status":"Trusted","rpcInterfaces":{
			"main":{"publishedAddress":%q}}}`, i, s.Listener.Addr()))
		c.Service = fixture.Must(client.New(client.Options{URL: s.URL,
			ServiceCert: pem.EncodeToMemory(&pem.Block{
				Type: "CERTIFICATE", Bytes: s.Certificate().Raw,
			})}))(t)
		t.Cleanup(c.Service.Close)
	}
	return &c
}

// historyJSON is the history of a node with three moments, ten seconds apart.
func historyJSON(first int64, seqnos string) string {
	return fmt.Sprintf(`{"at":[%d,%d,%d],"committed_seqno":[%s],"uncommitted_transactions":[0,3,0],
		"sessions":[1,1,2],"memory_bytes":[5,5,5],"requests":{"2xx":[9,20,0],"5xx":[0,10,0]},
		"request_seconds_50":[0,0.5,0],"request_seconds_99":[0,1,0]}`,
		first, first+10, first+20, seqnos)
}

func always(text string) func(string) string { return func(string) string { return text } }

// formatSeries has the values of a node in one plot, and - for none.
func formatSeries(list []*float64) string {
	var out []string
	for _, v := range list {
		if v == nil {
			out = append(out, "-")
			continue
		}
		out = append(out, fmt.Sprint(*v))
	}
	return strings.Join(out, " ")
}

// TestPlotsHaveOneAxis: nodes that began at different times stand at their own. One that had not
// read its ledger did not commit all of it at once.
func TestPlotsHaveOneAxis(t *testing.T) {
	now := time.Now().Unix() / 10 * 10
	var asked []string
	c := startFakeNodes(t, func(since string) string {
		if since != "" {
			asked = append(asked, since)
		}
		return historyJSON(now-60, "100,150,170")
	}, always(historyJSON(now-40, "0,900,910")), always(""))
	var p plotSet
	for range 2 { // the second time the nodes tell nothing new
		if err := callConsole(t, c, "plots", "null", &p); err != nil || !p.Recorded ||
			len(p.Nodes) != 2 {
			t.Fatalf("%+v %v", p, err)
		}
	}
	if len(p.At) != 4 || p.At[0] != now-50 || p.Step != 10 {
		t.Errorf("points at %v, each for %d seconds; now %d", p.At, p.Step, now)
	}
	for i, want := range []map[int]string{
		{fieldCommitted: "5 2 - -", fieldRequests: "3 0 - -", fieldFailures: "1 0 - -", fieldUncommitted: "3 0 - -"},
		{fieldCommitted: "- - 0 1", fieldLatencyP99: "- - 1 0", fieldSessions: "- - 1 2", fieldMemory: "- - 5 5"},
	} {
		for field, want := range want {
			if got := formatSeries(p.Nodes[i].Values[field]); got != want {
				t.Errorf("node %d, field %d: %s, want %s", i, field, got, want)
			}
		}
	}
	if want := fmt.Sprint([]any{0, now - 41}); fmt.Sprint(asked) != want {
		t.Errorf("asked for what came after %v, want %s", asked, want)
	}
}

// TestPlotsOfBrokenNodes: an answer of another form, or with a wrong clock, leaves a gap.
func TestPlotsOfBrokenNodes(t *testing.T) {
	now := time.Now().Unix()
	for _, text := range []string{
		`{}`, `[]`, `{"at":[1,2]}`, historyJSON(now, "1,2"), historyJSON(now, "1,2,3,4"),
		historyJSON(now-2*retentionSeconds, "1,2,3"), historyJSON(1<<62, "1,2,3"),
		historyJSON(-1<<62, "1,2,3"),
	} {
		var p plotSet
		err := callConsole(t, startFakeNodes(t, always(text)), "plots", "null", &p)
		if err != nil || p.Recorded || len(p.At) != 0 {
			t.Errorf("%s: %+v %v", text, p, err)
		}
	}
}

// TestPlotsOfADayAreShort: a page draws a hundred points, and none of them hides a peak.
func TestPlotsOfADayAreShort(t *testing.T) {
	var list []metricSample
	for at := int64(1e9); at < 1e9+retentionSeconds; at += 10 {
		s := metricSample{at: at}
		if at == 1e9+5000 {
			s.values[fieldLatencyP99] = 7
		}
		list = append(list, s)
	}
	p := buildPlots(true, []string{"a"}, [][]metricSample{list})
	if len(p.At) < 100 || len(p.At) > maxPoints+1 ||
		strings.Count(formatSeries(p.Nodes[0].Values[fieldLatencyP99]), "7") != 1 {
		t.Errorf("%d points: %s", len(p.At), formatSeries(p.Nodes[0].Values[fieldLatencyP99]))
	}
}
