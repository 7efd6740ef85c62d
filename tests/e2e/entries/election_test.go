//go:build integration

package entries

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/audit/explorer"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// postAndWait writes an entry with waitForCommit, and with its contents as the key.
func postAndWait(c *http.Client, url, contents string) (status int, err error) {
	req, err := http.NewRequest("POST", url+"/transactions?waitForCommit=true",
		strings.NewReader(`{"contents":"`+contents+`"}`))
	if err != nil {
		return 0, err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {contents}}
	r, err := c.Do(req)
	if err != nil {
		return 0, err
	}
	return r.StatusCode, r.Body.Close()
}

// A primary that is cut off takes entries, and a vote that ends the application. An election undoes
// them all.
func TestAnElectionRollsBack(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 3, Builtin: "ledger",
		ElectionTimeout: 4 * time.Second, Latency: time.Microsecond, // for links that can be cut
	})
	old, backups := s.Leader(), s.Backups()
	// Each request has a connection of its own, since an election ends sessions.
	send := func(method, path, body string, header http.Header) *service.Reply {
		t.Helper()
		c := s.HTTP("user0")
		defer c.CloseIdleConnections()
		return service.Send(t, c, method, old.URL+path, header, body)
	}
	write := func(contents, wait string) *service.Reply {
		return send("POST", "/transactions", `{"contents":"`+contents+`"}`, http.Header{
			"X-Ms-Client-Request-Id": {fmt.Sprintf("%s%02x", someOID[:34], contents[0])},
			"X-Concordat-Wait":       {"committed;timeout=" + wait},
		})
	}
	awaitWrite := func(contents string, want int) {
		c := s.HTTP("user0")
		defer c.CloseIdleConnections()
		status, err := postAndWait(c, old.URL, contents)
		if status != want {
			t.Errorf("%q with waitForCommit got %d, %v; want %d", contents, status, err, want)
		}
	}
	send("PATCH", "/users/"+strings.Repeat("ab", 32), `{"assignedRole":"Reader"}`, nil).Must(200)
	awaitWrite("repeated", http.StatusOK)
	awaitWrite("repeated", http.StatusOK)
	kept := write("kept", "60s").Must(200).TxID()
	for _, n := range backups {
		s.Net.Cut(old.Index, n.Index)
	}
	var waiter sync.WaitGroup
	defer waiter.Wait()
	waiter.Go(func() { awaitWrite("awaited", http.StatusGatewayTimeout) })
	// The majority may have taken the caller's role away, or seen its key with another write.
	waiter.Go(func() { awaitWrite("repeated", http.StatusServiceUnavailable) })
	service.Wait(t, "the awaited entry is pending", func() bool {
		return send("GET", "/transactions/current", "", nil).Str("contents") == "awaited"
	})
	var lost ledger.TxID
	for _, letter := range "abcdefghij" { // more than the next primary writes by itself
		lost = write(string(letter), "1ms").Must(504).TxID()
	}
	page := send("GET", "/transactions?toTransactionId="+lost.String(), "", nil).Must(200)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	voted := make(chan error, 1)
	go func() { voted <- s.PassAt(ctx, old, service.Action{Name: "remove_builtin_app"}) }()
	service.Wait(t, "the backups commit in a new view", func() bool {
		r := service.Send(t, s.HTTP(""), "GET", backups[0].URL+"/node/commit", nil, "")
		id, _ := ledger.ParseTxID(r.Str("transaction_id"))
		return id.View > lost.View
	})
	if cancel(); <-voted == nil {
		t.Fatal("a vote was committed without a majority")
	}
	waiter.Wait()
	s.Net.HealAll()
	s.Leader()

	service.Wait(t, "the entry is known to be lost", func() bool {
		r := send("GET", "/transactions/"+lost.String()+"/status", "", nil)
		return strings.Contains(r.Body, "InvalidTransactionId")
	})
	send("GET", "/transactions/current", "", nil).HasValue(kept.String(), "transactionId")
	service.Wait(t, "the list up to the lost entry ends", func() bool {
		page = send("GET", page.Str("nextLink"), "", nil).Must(200)
		return page.Str("nextLink") == ""
	})
	again := write("j", "60s").Must(200).HasHeader("idempotent-replayed", "").TxID()
	fixture.Equal(t, again.View > lost.View, true, again)
	caller{s, s.HTTP("user0"), nil}.checkContents("", "repeated", "kept", "j")

	s.Stop()
	x := fixture.Must(explorer.Open(t.Context(),
		explorer.Options{Ledger: []string{testcluster.LedgerDir(old)}}))(t)
	rows := fixture.Must(x.Transactions(t.Context(), explorer.Query{Table: "public:ledger.users"}))(t)
	fixture.Contains(t, fixture.Encode(t, rows), `makes the ledger's user \"AB:AB:`)
}
