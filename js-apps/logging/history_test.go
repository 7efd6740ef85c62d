package logging

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

// startWithHistory writes one record several times. The deployment and the user come first, and a
// signature follows each write, so the seqnos are 5, 7, 9 and so on.
func startWithHistory(t *testing.T, writes int) (app *sample.App, user *testbed.Caller,
	seqnos []ledger.Seqno) {
	app = sample.Start(t, App())
	user = app.AddUser("user0", user0Data)
	for i := range writes {
		r := app.Expect(user, 200, "POST", "/log/private", fmt.Sprintf(`{"id":7,"msg":"m%d"}`, i))
		seqnos = append(seqnos, r.ID.Seqno)
	}
	return app, user, seqnos
}

func TestRange(t *testing.T) {
	app, user, _ := startWithHistory(t, 3)
	const thrown = `{"error":{"code":"InternalError","message":"Exception thrown while executing."}}`
	const noSeqno = `{"error":{"code":"InvalidQueryParameterValue","message":"from_seqno and to_seqno must be whole numbers"}}`
	for query, want := range map[string]string{
		"range?id=7":                          `{"entries":[{"seqno":5,"id":7,"msg":"m0"},{"seqno":7,"id":7,"msg":"m1"},{"seqno":9,"id":7,"msg":"m2"}]}`,
		"range?id=7&from_seqno=7&to_seqno=7":  `{"entries":[{"seqno":7,"id":7,"msg":"m1"}]}`,
		"range?id=8":                          `{"entries":[]}`,
		"range?id=7&from_seqno=10&to_seqno=5": `{"error":{"code":"InvalidInput","msg":"to_seqno must be >= from_seqno"}}`,
		"range?id=7&to_seqno=99999999":        `{"error":{"code":"InvalidInput","msg":"End of range must be committed"}}`,
		"range":                               thrown,
		"range?id=7&to_seqno=abc":             noSeqno,
		"range?id=7&from_seqno=abc":           noSeqno,
		"range?id=7&from_seqno=0&to_seqno=3":  thrown,
		"sparse?id=7&seqnos=5,9":              `{"entries":[{"seqno":5,"id":7,"msg":"m0"},{"seqno":9,"id":7,"msg":"m2"}]}`,
		"sparse?id=7&seqnos=1,x":              `{"error":{"code":"InvalidInput","msg":"seqnos must be a list of positive integers"}}`,
		"sparse?id=7&seqnos=99":               `{"error":{"code":"InvalidInput","msg":"Only committed transactions can be queried"}}`,
		"sparse?id=7&seqnos=" + strings.Repeat("1,", 100) +
			"1": `{"error":{"code":"InvalidInput","msg":"seqnos must name at most 100 transactions"}}`,
	} {
		fixture.Equal(t, app.Do(user, "GET", "/log/private/historical/"+query, "").Text(), want, query)
	}
}

func TestRangePages(t *testing.T) {
	app, user, written := startWithHistory(t, 1002)
	var seqnos []ledger.Seqno
	target := "/log/private/historical/range?id=7"
	for range 2 {
		var page struct {
			Entries []struct{ Seqno ledger.Seqno }
			Next    string `json:"@nextLink"`
		}
		fixture.Decode(t, app.Expect(user, 200, "GET", target, "").Body, &page)
		for _, e := range page.Entries {
			seqnos = append(seqnos, e.Seqno)
		}
		target = strings.TrimPrefix(page.Next, "/app")
	}
	fixture.Equal(t, target, "", "a third page")
	fixture.SlicesEqual(t, seqnos, written)
}

func TestHistorical(t *testing.T) {
	app, user, _ := startWithHistory(t, 3)
	get := func(target string) sample.Response {
		return app.Do(user, "GET", target, "", sample.TxIDHeader, "2.7")
	}
	if r := get("/log/private/historical?id=7"); r.Text() != `{"msg":"m1"}` {
		t.Errorf("%d %s", r.Status, r.Text())
	}
	if r := get("/log/private/historical_receipt?id=7"); !bytes.HasPrefix(r.Body,
		[]byte(`{"msg":"m1","receipt":{"signature":`)) {
		t.Errorf("%d %s", r.Status, r.Text())
	}
	if r := get("/log/private/historical_receipt?id=4"); r.Status != 404 ||
		!bytes.HasPrefix(r.Body,
			[]byte(`{"error":{"code":"ResourceNotFound"},"receipt":{"signature":`)) {
		t.Errorf("%d %s", r.Status, r.Text())
	}
	if r := get("/log/public/historical?id=7"); r.Status != 404 {
		t.Errorf("%d %s", r.Status, r.Text())
	}
}
