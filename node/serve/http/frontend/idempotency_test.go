package frontend

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

const keyHeader = HeaderIdempotencyKey

// headerPolicy admits whom the headers of a request name.
type headerPolicy struct{ fixedPolicy }

func (headerPolicy) Authenticate(c *Context) (*Identity, error) {
	id := &Identity{Policy: cmp.Or(c.Req.Get("policy"), "p"), ID: c.Req.Get("user")}
	if id.ID == "removed" {
		return nil, Deny("no")
	}
	if issuer := c.Req.Get("issuer"); issuer != "" {
		id.JWT = &JWT{
			KeyIssuer: issuer, Subject: c.Req.Get("subject"), Payload: []byte(c.Req.Get("claims")),
		}
	}
	if second := c.Req.Get("and"); second != "" {
		each := map[string]*Identity{"a": id, "b": {ID: second}}
		id = &Identity{Policy: "a+b", Names: []string{"a", "b"}, Each: each}
	}
	return id, nil
}

// keyedWorld has endpoints that write without reading, and answer with the number of their runs.
type keyedWorld struct {
	*world
	runs  int
	slots uint64 // 0 for the usual number
}

func newKeyedWorld(t testing.TB) *keyedWorld {
	w := &keyedWorld{}
	handler := func(c *Context) error {
		w.runs++
		if c.Param("how") != "idle" {
			c.Tx().Map("public:m").Put([]byte("k"), c.Req.Body)
		}
		body := fmt.Sprint("run ", w.runs)
		if f := w.before; f != nil {
			w.before = nil
			f()
		}
		switch c.Param("how") {
		case "kept":
			c.SetApplyWrites(true)
			fallthrough
		case "refused":
			return Errorf(400, "X", "%s", body)
		case "denied":
			c.SetApplyWrites(true)
			return c.Raw(403, "", make([]byte, maxStoredResponse+1))
		case "fits":
			return c.Raw(200, "", make([]byte, maxStoredResponse))
		case "large":
			return c.Raw(200, "", make([]byte, maxStoredResponse+1))
		}
		c.Resp.Set("location", "/here")
		return c.Raw(201, "text/plain", []byte(body))
	}
	w.world = newWorld(t, func(c *Config) {
		e := Endpoint{
			Verb: "POST", Path: "/once/{how}", Auth: []Policy{headerPolicy{}}, Handler: handler,
			Idempotency: &Idempotency{RequestIDs: []string{"x-id", headerAzureID}},
		}
		put, plain := e, e
		put.Verb, plain.Path, plain.Idempotency = "PUT", "/plain/{how}", nil
		c.addToApp(e, put, plain)
	})
	return w
}

func (w *keyedWorld) post(body string, header ...string) string {
	s := server.NewSession(w.session.Interface, "", nil)
	return w.sendOn(s, "POST", "/app/once/a", body, header...)
}

func (w *keyedWorld) rows() int {
	tx := w.ledger.Begin()
	defer tx.Release()
	return tx.Map(idempotency.Table).Size()
}

func executed(id string, run int) string {
	return fmt.Sprintf("201 location=/here x-ms-ccf-transaction-id=%s run %d", id, run)
}

func replayed(id string, run int) string {
	return strings.Replace(executed(id, run), "201", "201 idempotent-replayed=true", 1)
}

func TestARepeatGetsTheFirstResponse(t *testing.T) {
	w := newKeyedWorld(t)
	fixture.Equal(t, w.post("x", keyHeader, "a"), executed("2.1", 1))
	fixture.Equal(t, w.post("x", keyHeader, "b"), executed("2.2", 2))
	fixture.Equal(t, w.post("x", keyHeader, "a"), replayed("2.1", 1), "while it is pending")
	w.ledger.commitAll()
	fixture.Equal(t, w.post("x", keyHeader, `"a"`), replayed("2.1", 1), "in quotes")
	r := w.call("POST", "/once/a", "x", keyHeader, "a")
	fixture.Equal(t, formatResponse(r), replayed("2.1", 1), "without /app")
	fixture.Equal(t, r.Get(contentType), "text/plain")
	fixture.Equal(t, w.ledger.seqno, 2, "transactions")
}

func TestRequestsWithoutAKeyStoreNothing(t *testing.T) {
	w := newKeyedWorld(t)
	for range 2 {
		w.post("x")
		w.send("POST", "/app/plain/a", "x", keyHeader, "a")
	}
	fixture.Equal(t, w.runs, 4)
	fixture.Equal(t, w.rows(), 0)
}

func TestAKeyNamesOneRequest(t *testing.T) {
	w := newKeyedWorld(t)
	w.post("x", keyHeader, "a")
	for what, got := range map[string]string{
		"body":  w.post("y", keyHeader, "a"),
		"type":  w.post("x", keyHeader, "a", contentType, "text/plain"),
		"path":  w.send("POST", "/app/once/b", "x", keyHeader, "a"),
		"query": w.send("POST", "/app/once/a?q", "x", keyHeader, "a"),
	} {
		fixture.Contains(t, what+": "+got, what+`: 422 {"error":{"code":"IdempotencyKeyReused"`)
	}
	for _, key := range []string{"", `""`, strings.Repeat("k", maxIdempotencyKey+1)} {
		fixture.Contains(t, w.post("x", keyHeader, key), `400 {"error":{"code":"InvalidHeaderValue"`)
	}
	fixture.Equal(t, w.post("x", keyHeader, strings.Repeat("k", maxIdempotencyKey)),
		executed("2.2", 2))
	fixture.Equal(t, w.send("PUT", "/app/once/a", "x", keyHeader, "a"), executed("2.3", 3),
		"another endpoint")
}

func azureID(digit string) string { return "0a1b2c3d-0000-1111-2222-33334444555" + digit }

func TestAnAppsOwnRequestIDMayNameSeveralRequests(t *testing.T) {
	w := newKeyedWorld(t)
	fixture.Equal(t, w.post("x", "x-id", "a"), executed("2.1", 1))
	fixture.Equal(t, w.post("y", "x-id", "a"), executed("2.2", 2))
	for range 2 {
		fixture.Equal(t, w.post("x", "x-id", "a"), replayed("2.1", 1))
		fixture.Equal(t, w.post("y", "x-id", "a"), replayed("2.2", 2))
		w.replacePrimary()
	}
}

func TestAzuresRequestIDNamesNoRepeatOnceItIsReused(t *testing.T) {
	w := newKeyedWorld(t)
	fixture.Equal(t, w.post("x", headerAzureID, azureID("a")), executed("2.1", 1))
	fixture.Equal(t, w.post("x", headerAzureID, azureID("a")), replayed("2.1", 1))
	fixture.Equal(t, w.post("y", headerAzureID, azureID("a")), executed("2.2", 2))
	fixture.Equal(t, w.post("x", headerAzureID, azureID("a")), executed("2.3", 3))
	w.replacePrimary()
	fixture.Equal(t, w.post("x", headerAzureID, azureID("a")), executed("2.4", 4))
	fixture.Equal(t, w.post("x", headerAzureID, azureID("a"), keyHeader, "a"), executed("2.5", 5), "the key wins")
	fixture.Equal(t, w.post("x", headerAzureID, azureID("b"), keyHeader, "a"), replayed("2.5", 5))

	w.before = func() { w.post("y", headerAzureID, azureID("c")) }
	fixture.Equal(t, w.post("x", headerAzureID, azureID("c")), executed("2.7", 8), "two at once")
	fixture.Equal(t, w.post("y", headerAzureID, azureID("c")), executed("2.8", 9))
}

func TestAzuresRequestIDMustBeAUUID(t *testing.T) {
	const id = "0a1b2c3d-0000-1111-2222-333344445555"
	for value, runs := range map[string]int{
		id: 1, strings.ToUpper(id): 1, id + " ": 1, "night-shift": 2, id + "5": 2, id[1:] + "5": 2,
		id[:35] + "g": 2, strings.ReplaceAll(id, "-", "0"): 2,
		"00000000-0000-0000-0000-000000000000": 2,
	} {
		w := newKeyedWorld(t)
		w.post("x", headerAzureID, value)
		w.post("x", headerAzureID, value)
		fixture.Equal(t, w.runs, runs, value)
	}
}

func TestBlanksAreNoPartOfAKey(t *testing.T) {
	w := newKeyedWorld(t)
	w.post("x", keyHeader, "a ")
	for _, key := range []string{"a", "a ", "\ta\t", `"a" `} {
		fixture.Equal(t, w.post("x", keyHeader, key), replayed("2.1", 1), key)
	}
	fixture.Contains(t, w.post("x", keyHeader, " "), "400 ")
	w.post("x", "x-id", "a ")
	fixture.Equal(t, w.post("x", "x-id", "a"), replayed("2.2", 2))
}

func TestAKeyWithoutEffectShows(t *testing.T) {
	w := newKeyedWorld(t)
	effect := func(path string, header ...string) string {
		r := w.call("POST", path, "x", header...)
		return fmt.Sprint(r.Status, " ", r.Get(headerKeyEffect))
	}
	fixture.Equal(t, effect("/plain/a", keyHeader, "a"), "201 ignored")
	fixture.Equal(t, effect("/plain/refused", keyHeader, "a"), "400 ignored")
	fixture.Equal(t, effect("/plain/a", keyHeader, "a", headerWait, "committed;timeout=1ms"),
		"504 ignored")
	fixture.Equal(t, effect("/plain/a"), "201 ")
	fixture.Equal(t, effect("/once/a", keyHeader, "a"), "201 ")
}

func TestCallersDoNotShareKeys(t *testing.T) {
	w := newKeyedWorld(t)
	callers := [][]string{
		{}, {"authorization", "a"}, {"authorization", "b"}, {"user", "a"}, {"user", "b"},
		{"user", "a", "policy", "q"}, {"user", "a", "and", "a"}, {"user", "a", "and", "b"},
		{"issuer", "a", "subject", "bc"}, {"issuer", "ab", "subject", "c"},
		{"issuer", "a", "subject", "c"},
		{"issuer", "a", "authorization", "c"}, {"issuer", "a", "authorization", "d"},
	}
	for _, want := range []func(string, int) string{executed, replayed} {
		for i, caller := range callers {
			fixture.Equal(t, w.post("x", append(caller, keyHeader, "k")...),
				want(fmt.Sprint("2.", i+1), i+1), caller)
		}
	}
	fixture.Equal(t, w.post("x", keyHeader, "k", "issuer", "a", "subject", "bc", "authorization",
		"renewed"), replayed("2.9", 9))
	withCert := server.NewSession(w.session.Interface, "", []byte{1})
	fixture.Equal(t, w.sendOn(withCert, "POST", "/app/once/a", "x", keyHeader, "k"),
		executed("2.14", 14))
	fixture.Contains(t, w.post("x", keyHeader, "k", "user", "removed"), "401 ")
}

// Handlers check audience and issuer, and they do not run for a repeat.
func TestATokenForAnotherServiceGetsNoStoredResponse(t *testing.T) {
	w := newKeyedWorld(t)
	post := func(claims string) string {
		return w.post("x", keyHeader, "k", "issuer", "keys", "subject", "s", "claims", claims)
	}
	fixture.Equal(t, post(`{"aud":"ours","exp":1,"iss":"a"}`), executed("2.1", 1))
	fixture.Equal(t, post(`{"aud":"ours","exp":2,"iss":"a"}`), replayed("2.1", 1), "renewed")
	fixture.Equal(t, post(`{"aud":"theirs","exp":1,"iss":"a"}`), executed("2.2", 2))
	fixture.Equal(t, post(`{"aud":["theirs"],"exp":1,"iss":"a"}`), executed("2.3", 3))
	fixture.Equal(t, post(`{"aud":"ours","exp":1,"iss":"b"}`), executed("2.4", 4), "another tenant")
}

func TestOnlyWritesThatCountAreRemembered(t *testing.T) {
	for how, runs := range map[string]int{"refused": 2, "idle": 2, "kept": 1} {
		w := newKeyedWorld(t)
		first := w.call("POST", "/app/once/"+how, "x", keyHeader, "a")
		second := w.call("POST", "/app/once/"+how, "x", keyHeader, "a")
		fixture.Equal(t, second.Status, first.Status, how)
		fixture.Equal(t, w.runs, runs, how)
		fixture.Equal(t, int(w.ledger.seqno), 2-runs, how)
	}
	w := newKeyedWorld(t)
	w.ledger.refuse = refusal.ErrNotPrimary
	fixture.Contains(t, w.post("x", keyHeader, "a"), "503 ")
	w.ledger.refuse = nil
	fixture.Equal(t, w.post("x", keyHeader, "a"), executed("2.1", 2))
	w.ledger.rollback(0)
	fixture.Equal(t, w.post("x", keyHeader, "a"), executed("3.1", 3), "after a rollback")
}

func TestALargeResponseIsNotStoredAndNotWrittenAgain(t *testing.T) {
	w := newKeyedWorld(t)
	for range 2 {
		r := w.call("POST", "/app/once/fits", "x", keyHeader, "a")
		fixture.Equal(t, len(r.Body), maxStoredResponse)
	}
	fixture.Equal(t, w.call("POST", "/app/once/large", "x", keyHeader, "b").Status, 200)
	fixture.Contains(t, w.send("POST", "/app/once/large", "x", keyHeader, "b"),
		`409 x-concordat-first-status=200 x-ms-ccf-transaction-id=2.2 {"error":{"code":"ResponseNotStored"`)
	w.call("POST", "/app/once/denied", "x", keyHeader, "c")
	r := w.call("POST", "/app/once/denied", "x", keyHeader, "c", server.HeaderAttempt, "a")
	fixture.Equal(t, fmt.Sprint(r.Status, " ", r.Get(headerFirstStatus), " ", r.Effect), "409 403 yes")
	fixture.Equal(t, w.runs, 3)
}

// A library that cannot read these codes would report a committed write as refused.
func TestAStyleHidesNoOutcomeFromALibrary(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.addToApp(Endpoint{
			Verb: "POST", Path: "/large", Idempotency: &Idempotency{},
			Style: &Style{Error: func(*Error) (string, []byte) { return "", []byte("oops") }},
			Handler: func(c *Context) error {
				c.Tx().Map("public:m").Put([]byte("k"), nil)
				return c.Raw(200, "", make([]byte, maxStoredResponse+1))
			},
		})
	})
	w.front.keys = idempotency.NewStore(1)
	send := func(key, attempt string) string {
		r := w.call("POST", "/app/large", "", keyHeader, key, server.HeaderAttempt, attempt)
		return string(r.Body)
	}
	key := keyAt(0)
	send(key, "a")
	fixture.Contains(t, send(key, "b"), `"code":"ResponseNotStored"`)
	fixture.Equal(t, send(key, ""), "oops", "for the application's own clients")
	send("next", "c")
	fixture.Contains(t, send(key, "d"), outcomeUnknown)
	fixture.Equal(t, send(key, ""), "oops")
}

func TestOnlyAttemptsOfOneRequestConflict(t *testing.T) {
	w := newKeyedWorld(t)
	w.before = func() { fixture.Equal(t, w.post("x", keyHeader, "b"), executed("2.1", 2)) }
	fixture.Equal(t, w.post("x", keyHeader, "a"), executed("2.2", 1))
	fixture.Equal(t, w.front.conflicts.Load(), 0)

	w.before = func() { fixture.Equal(t, w.post("x", keyHeader, "c"), executed("2.3", 4)) }
	fixture.Equal(t, w.post("x", keyHeader, "c"), replayed("2.3", 4), "the attempt that lost")
}

func TestARepeatWaitsForTheFirstTransaction(t *testing.T) {
	w := newKeyedWorld(t)
	w.front.cfg.Receipts = describeReceipt
	w.post("x", keyHeader, "a")
	w.post("x", keyHeader, "b")
	fixture.Contains(t, w.post("x", keyHeader, "a", headerWait, "committed;timeout=1ms"),
		"504 x-ms-ccf-transaction-id=2.1 ")
	w.ledger.commitAll()
	r := w.call("POST", "/app/once/a", "x", keyHeader, "a", headerWait, "committed+receipt")
	fixture.Equal(t, r.Get(headerReceipt), "Mi4x") // 2.1
}

func TestTheOldestResponseExpires(t *testing.T) {
	const slots = 4
	w := newKeyedWorld(t)
	w.setSlots(slots)
	for i := range 3 * slots {
		switch i {
		case slots + 1: // another primary, which has only the table
			w.replacePrimary()
		case 2 * slots: // conflicts use up no rows
			w.ledger.conflicts = 2
		}
		w.post("x", keyHeader, fmt.Sprint(i))
		for old := max(0, i-slots+1); old <= i; old++ {
			fixture.Contains(t, w.post("x", keyHeader, fmt.Sprint(old)),
				fmt.Sprintf("replayed=true location=/here x-ms-ccf-transaction-id=2.%d ", old+1))
		}
		fixture.Equal(t, w.rows(), min(i+1, slots))
	}
	fixture.Contains(t, w.post("x", keyHeader, "7"), "409 ", outcomeUnknown)
}

// The age of a key counts from its first attempt, even if that wrote nothing.
func TestARetryDoesNotRenewAKey(t *testing.T) {
	w := newKeyedWorld(t)
	w.setSlots(2)
	w.ledger.refuse = refusal.ErrTooManyPending
	fixture.Contains(t, w.post("x", keyHeader, "a"), "503 ")
	w.ledger.refuse = nil
	w.post("x", keyHeader, "b", "user", "another")
	fixture.Equal(t, w.post("x", keyHeader, "a"), executed("2.2", 3))
	w.post("x", keyHeader, "c", "user", "another")
	fixture.Contains(t, w.post("x", keyHeader, "a"), "409 ", outcomeUnknown)
}

// A write that fails leaves the old row in its place, and has moved no horizon.
func TestRowsThatWereNotReplacedStillAnswer(t *testing.T) {
	w := newKeyedWorld(t)
	w.setSlots(2)
	w.before = func() { // a second attempt overtakes the first
		w.post("x", keyHeader, "a")
		w.ledger.refuse = refusal.ErrTooManyPending
		w.flood("another", 6)
		w.ledger.refuse = nil
	}
	fixture.Equal(t, w.post("x", keyHeader, "a"), replayed("2.1", 2))
	w.post("x", keyHeader, "b")
	w.replacePrimary()
	fixture.Equal(t, w.post("x", keyHeader, "a"), replayed("2.1", 2))
}

// A node that is elected again must know what other primaries wrote meanwhile.
func TestTheIndexHoldsForOneView(t *testing.T) {
	w, other := newKeyedWorld(t), newKeyedWorld(t)
	other.ledger = w.ledger
	w.post("x", keyHeader, "a")
	fixture.Equal(t, w.ledger.options.View, 2)
	w.ledger.rollback(1)
	fixture.Equal(t, other.post("x", keyHeader, "b"), executed("3.2", 1))
	w.ledger.rollback(2)
	fixture.Contains(t, w.post("y", keyHeader, "b"), "422 ")

	w.ledger.rollback(2)
	w.ledger.backup = true
	tx := w.ledger.Begin()
	defer tx.Release()
	_, err := w.front.keys.Find(w.ledger, tx, &idempotency.Request{View: w.ledger.View()})
	fixture.Equal(t, err, refusal.ErrNotPrimary)
}

func TestAFormerPrimaryDropsItsIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newKeyedWorld(t)
		w.post("x", keyHeader, "a")
		defer fixture.Background(t, w.front.DropStaleKeyIndexes)()
		request := &idempotency.Request{View: w.ledger.View(), Clock: w.front.readClock}
		findLater := func() error {
			time.Sleep(staleIndexInterval)
			synctest.Wait()
			tx := w.ledger.Begin()
			defer tx.Release()
			_, err := w.front.keys.Find(w.ledger, tx, request)
			return err
		}
		fixture.Check(t, findLater())
		w.ledger.rollback(1)
		fixture.Equal(t, findLater(), refusal.ErrNotPrimary)
	})
}

// viewsLedger has the view of each seqno from 1.
type viewsLedger struct {
	Ledger
	views []ledger.View
}

func (l viewsLedger) TxStatus(id ledger.TxID) string {
	if l.views[id.Seqno-1] == id.View {
		return "Pending"
	}
	return "Unknown"
}

func TestASeqnoOfARolledBackSnapshotNamesNothing(t *testing.T) {
	l := viewsLedger{views: []ledger.View{2, 2, 5, 5}}
	id, ok := findTxID(l, ledger.TxID{View: 5, Seqno: 4}, 2)
	fixture.Equal(t, fmt.Sprint(id, " ", ok), "2.2 true")
	_, ok = findTxID(l, ledger.TxID{View: 3, Seqno: 4}, 2) // it saw 3.2, not 2.2
	fixture.Equal(t, ok, false)
}

// Later versions must find and read what this one stored.
func TestStoredRowOfARequest(t *testing.T) {
	w := newKeyedWorld(t)
	w.post("x", keyHeader, "a", "user", "u")
	tx := w.ledger.Begin()
	defer tx.Release()
	row, _ := tx.Map(idempotency.Table).Get([]byte{0, 0, 0, 0})
	fixture.Equal(t, hex.EncodeToString(row), "0000000000000000"+
		"6488ff6f9dcbc8f42691f6ed5a400c43"+"c0717e15847ebbbe67214dfa933c6992"+
		"0100c900000000000000000004000000"+
		"130000006964656d706f74656e742d7265706c6179656429000000"+
		"6488ff6f9dcbc8f42691f6ed5a400c43"+"8cd12dbf238e94ba48b5acb3c2e37cba"+"0000000000000000"+"00"+
		"13000000782d636f6e636f726461742d616c696173657340000000"+
		hex.EncodeToString([]byte("dac015baa55854fff09118056f2b4374"+strings.Repeat("0", 32)))+
		"080000006c6f636174696f6e050000002f686572650c0000"+
		"00636f6e74656e742d747970650a000000746578742f706c61696e0500000072756e2031")
}

// Measures a write with a key of its own, beside one without.
func BenchmarkKeyedWrite(b *testing.B) {
	for _, header := range []string{"x-other", keyHeader} {
		b.Run(header, func(b *testing.B) {
			w := newKeyedWorld(b)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if w.call("POST", "/app/once/a", "x", header, fmt.Sprint(i)); i%100 == 0 {
					w.ledger.commitAll()
				}
			}
		})
	}
}

// The backup still has the deployment before, whose endpoint honoured keys.
func TestThePrimaryReportsAKeyThatItIgnores(t *testing.T) {
	p := newPair(t, addClaims)
	p.at = newWorld(t, func(c *Config) {
		c.addToApp(Endpoint{Verb: "POST", Path: "/claim", Handler: claim})
	})
	fixture.Contains(t, p.send("POST", "/claim", "a", keyHeader, "k", headerWait, shortWait),
		"504 x-concordat-idempotency=ignored ")
	fixture.Equal(t, p.send("POST", "/claim", "a", keyHeader, "k"),
		"409 x-concordat-idempotency=ignored a")
}

func TestAnIdempotentRequestRunsOnlyWhereItsKeyCounts(t *testing.T) {
	const wait = shortWait + ";idempotent"
	p := newPair(t, addClaims)
	p.at = newWorld(t, addClaims)
	fixture.Contains(t, p.send("POST", "/claim", "a", headerWait, wait), CodeNotIdempotent)
	fixture.Contains(t, p.send("POST", "/claim", "a", keyHeader, "k", headerWait, wait), "504 ")

	p.at = newWorld(t, func(c *Config) { // the primary has another deployment
		c.addToApp(Endpoint{Verb: "POST", Path: "/claim", Handler: func(*Context) error {
			t.Error("the handler ran")
			return nil
		}})
	})
	fixture.Contains(t, p.send("POST", "/claim", "a", keyHeader, "k", headerWait, wait),
		CodeNotIdempotent)
}
