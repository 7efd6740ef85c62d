//go:build integration

package apps

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// tester is one check that runs on the service.
type tester struct {
	*testing.T
	*testService
}

type reply = service.Reply

const txIDHeader = client.TxIDHeader

type testRequest struct {
	who          string // "" has no certificate
	method, path string // the path may be a whole address
	header       http.Header
	body         string
	at           int // the number of the node
}

func (t *tester) send(a testRequest) *reply {
	t.Helper()
	url := a.path
	if strings.HasPrefix(url, "/") {
		url = t.nodes[a.at].URL + a.path
	}
	if a.method == "" {
		a.method = http.MethodGet
	}
	r := service.Send(t, t.http[a.who], a.method, url, a.header, a.body)
	if id := r.TxID(); !id.IsZero() && a.method != http.MethodGet {
		t.last = id
	}
	return r
}

func (t *tester) get(path string) *reply { t.Helper(); return t.send(testRequest{path: path}) }

// js runs the text of a function in a readwrite endpoint of the main application.
func (t *tester) js(source string) *reply { t.Helper(); return t.jsAt("/app/run", source) }

func (t *tester) jsAt(path, source string) *reply {
	t.Helper()
	r := t.send(testRequest{method: http.MethodPost, path: path, body: source})
	r.What = path + " " + source
	return r
}

// expectValues checks expressions, each with its value in JavaScript after it.
func (t *tester) expectValues(pairs ...string) {
	t.Helper()
	t.expectValuesAt("/app/run", pairs...)
}

func (t *tester) expectValuesAt(path string, pairs ...string) {
	t.Helper()
	for e := range slices.Chunk(pairs, 2) {
		r := t.jsAt(path,
			"return { body: JSON.stringify([("+e[0]+"), ("+e[1]+")].map((v) => v === undefined ? '(undefined)' : v)) }")
		var pair []json.RawMessage
		if r.Status != 200 || json.Unmarshal([]byte(r.Body), &pair) != nil || len(pair) != 2 {
			t.Errorf("%s: %d %s", e[0], r.Status, r.Body)
		} else if !bytes.Equal(pair[0], pair[1]) {
			t.Errorf("%s is %s, want %s", e[0], pair[0], pair[1])
		}
	}
}

// expectThrows checks that expressions throw, each with the beginning of the exception after it.
func (t *tester) expectThrows(pairs ...string) {
	t.Helper()
	t.expectThrowsAt("/app/run", pairs...)
}

func (t *tester) expectThrowsAt(path string, pairs ...string) {
	t.Helper()
	for e := range slices.Chunk(pairs, 2) {
		r := t.jsAt(path, "return { body: threw(() => "+e[0]+") }").Must(200)
		if got := r.Str("threw"); !strings.HasPrefix(got, e[1]) || e[1] == "" {
			t.Errorf("%s: %s, want %s", e[0], r.Body, e[1])
		}
	}
}

// exception returns the exception that a caller sees, if the options allow that.
func exception(r *reply) (message, trace string) {
	if list := r.Failure().Details; len(list) == 1 {
		message, trace = list[0].Message, list[0].Trace
	}
	return message, trace
}

func mustContain(t *testing.T, what, text, words string) {
	t.Helper()
	fixture.Contains(t, text, words)
}

// waitCommitted waits until a node has committed the newest write.
func (t *tester) waitCommitted(node int) {
	t.Helper()
	path := "/node/tx?transaction_id=" + t.last.String()
	service.Wait(t, "commit of "+t.last.String(), func() bool {
		return t.send(testRequest{path: path, at: node}).Str("status") == "Committed"
	})
}

// poll repeats a request until the response is there.
func (t *tester) poll(a testRequest) (r *reply) {
	t.Helper()
	service.Wait(t, "answer to "+a.path, func() bool {
		r = t.send(a)
		return r.Status != 202 && !strings.Contains(r.Body, "TransactionPendingOrUnknown")
	})
	return r
}

// logLevel returns the level of the first line with these words.
func (t *tester) logLevel(node int, words string) string {
	t.Helper()
	line := strings.Join(t.LogLines(t.nodes[node], words), "")
	for _, level := range []string{"INFO", "ERROR+4", "ERROR", "WARN"} {
		if strings.Contains(strings.ToUpper(line), level) {
			return level
		}
	}
	return line
}
