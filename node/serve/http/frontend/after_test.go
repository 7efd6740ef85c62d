package frontend

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// afterWorld has endpoints that answer after commit, and responses with bodies of several kinds.
func afterWorld(t *testing.T) *world {
	write := func(kind, body string) func(*Context) error {
		return func(c *Context) error {
			c.Tx().Map("public:after").Put([]byte("k"), []byte(c.Path))
			return c.Raw(http.StatusOK, kind, []byte(body))
		}
	}
	w := newWorld(t, func(c *Config) {
		for path, e := range map[string]Endpoint{
			"/after/plain":  {After: AfterCommit, Handler: write("application/json", `{"a":1}`)},
			"/after/object": {After: AfterCommitReceipt, Handler: write("application/json", `{"a":1}`)},
			"/after/empty":  {After: AfterCommitReceipt, Handler: write("application/json", " {}\n")},
			"/after/cose":   {After: AfterCommitReceipt, Receipt: ReceiptCOSE, Handler: write("application/json", `{"a":1}`)},
			"/after/text":   {After: AfterCommitReceipt, Handler: write("text/plain", `{"a":1}`)},
			"/after/list":   {After: AfterCommitReceipt, Receipt: ReceiptCOSE, Handler: write("application/json", `[1]`)},
			"/after/null":   {After: AfterCommitReceipt, Handler: write("application/json", `null`)},
			"/after/own":    {After: AfterCommitReceipt, Handler: write("application/json", `{"receipt":"mine"}`)},
			// like a run that wrote nothing and saw a signature transaction
			"/after/none": {After: AfterCommitReceipt, Receipt: ReceiptCOSE,
				Handler: write("application/json", `{}`)},
			"/after/refused": {After: AfterCommitReceipt, Handler: func(c *Context) error {
				c.Tx().Map("public:after").Put([]byte("k"), nil)
				return Errorf(http.StatusConflict, "Refused", "no")
			}},
		} {
			e.Verb, e.Path = "POST", path
			c.addToApp(e)
		}
		c.Receipts = fakeReceipts(func(id ledger.TxID, f ReceiptFormat) ([]byte, error) {
			if f == ReceiptCOSE && id.Seqno == 99 {
				return nil, receipt.ErrNoCOSE
			}
			return []byte(`{"` + f.String() + `":"` + id.String() + `"}`), nil
		})
	})
	w.app.install()
	return w
}

// commitContinuously commits all that is sequenced, until the test ends.
func commitContinuously(t *testing.T, w *world) {
	w.ledger.waiting = make(chan ledger.TxID)
	done := make(chan struct{})
	t.Cleanup(func() { close(done) })
	go func() {
		for {
			select {
			case <-w.ledger.waiting:
				w.ledger.commitAll()
			case <-done:
				return
			}
		}
	}()
}

func TestDeclaredToAnswerAfterCommit(t *testing.T) {
	w := afterWorld(t)
	commitContinuously(t, w)
	for _, c := range []struct{ path, header, want string }{
		{"plain", "", `200 x-ms-ccf-transaction-id=ID {"a":1}`},
		{"plain", "committed+receipt", `200 x-concordat-receipt=JSON x-ms-ccf-transaction-id=ID {"a":1}`},
		{"plain", "committed+receipt;format=cose", `200 x-concordat-receipt=COSE x-ms-ccf-transaction-id=ID {"a":1}`},
		{"object", "", `200 x-ms-ccf-transaction-id=ID {"a":1,"receipt":{"json":"ID"}}`},
		{"object", "committed", `200 x-ms-ccf-transaction-id=ID {"a":1,"receipt":{"json":"ID"}}`},
		{"object", "committed+receipt; format=cose; timeout=3s", `200 x-concordat-receipt=COSE x-ms-ccf-transaction-id=ID {"a":1,"receipt":{"json":"ID"}}`},
		{"empty", "", `200 x-ms-ccf-transaction-id=ID  {"receipt":{"json":"ID"}}`},
		{"cose", "", `200 x-ms-ccf-transaction-id=ID {"a":1,"receipt":"COSE64"}`},
		{"text", "", `200 x-concordat-receipt=JSON x-ms-ccf-transaction-id=ID {"a":1}`},
		{"list", "", `200 x-concordat-receipt=COSE x-ms-ccf-transaction-id=ID [1]`},
		{"null", "", `200 x-concordat-receipt=JSON x-ms-ccf-transaction-id=ID null`},
		{"own", "", `200 x-concordat-receipt=JSON x-ms-ccf-transaction-id=ID {"receipt":"mine"}`},
		{"refused", "", `409 {"error":{"code":"Refused","message":"no"}}`},
	} {
		var header []string
		if c.header != "" {
			header = []string{headerWait, c.header}
		}
		r := w.call("POST", "/app/after/"+c.path, "", header...)
		id := r.Get(headerTxID)
		want := strings.NewReplacer(
			"ID", id, "JSON", rawURL(`{"json":"`+id+`"}`), "COSE64", std(`{"cose":"`+id+`"}`),
			"COSE", rawURL(`{"cose":"`+id+`"}`),
		).Replace(c.want)
		fixture.Equal(t, formatResponse(r), want, c.path, c.header)
	}
	for _, bad := range []string{
		"committed;format=cose", "committed+receipt;format=pem",
		"committed+receipt;timeout=1s;timeout=x",
	} {
		if r := w.call("POST", "/app/after/plain", "", headerWait, bad); r.Status != 400 {
			t.Errorf("%q: %s", bad, formatResponse(r))
		}
	}
}

// A run that wrote nothing names the state it saw. That may be a signature transaction.
func TestNoCOSEReceiptOfASignature(t *testing.T) {
	w := afterWorld(t)
	commitContinuously(t, w)
	for w.ledger.Last().Seqno < 98 {
		w.call("POST", "/app/after/plain", "")
	}
	fixture.Equal(t, w.send("POST", "/app/after/none", ""),
		`200 x-ms-ccf-transaction-id=2.99 {"receipt":null}`)
}

func TestDeclaredWaitEnds(t *testing.T) {
	w := afterWorld(t)
	got := w.send("POST", "/app/after/object", "", headerWait, "committed;timeout=10ms")
	fixture.Equal(t, got,
		`504 x-ms-ccf-transaction-id=2.1 {"error":{"code":"CommitTimeout","message":"Transaction 2.1 did not commit within 10ms. It may still commit."}}`, "timeout")
	w.ledger.waiting = make(chan ledger.TxID)
	go func() {
		<-w.ledger.waiting
		w.ledger.rollback(0)
	}()
	if got := w.send("POST", "/app/after/object", ""); !strings.HasPrefix(got, "503 ") ||
		!strings.Contains(got, "was rolled back") {
		t.Errorf("rolled back: %s", got)
	}
}

// The primary answers a forwarded request at once. The node that the client is connected to waits
// for commit.
func TestThePrimaryDoesNotWaitForABackup(t *testing.T) {
	w := afterWorld(t)
	c := &Context{
		Ctx: t.Context(), Session: server.NewSession(forwardedInterface, "", nil),
		Frontend: w.front, forwarded: true, Resp: &server.Response{},
		Req:  &server.Request{Method: "POST", Target: "/app/after/object", Proto: "HTTP/1.1"},
		wait: waitOptions{timeout: time.Second},
	}
	c.Resp.Reset()
	w.front.serveWithRetries(c)
	if c.Resp.Status != 200 || c.Resp.Later != nil || string(c.Resp.Body) != `{"a":1}` {
		t.Errorf("%s, waits %v", formatResponse(c.Resp), c.Resp.Later != nil)
	}
}

func rawURL(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
func std(s string) string    { return base64.StdEncoding.EncodeToString([]byte(s)) }
