package frontend

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

const outcomeUnknown = `"code":"OutcomeUnknown"`

// keyAt returns a new UUIDv7 of a clock that is ahead by lead.
func keyAt(lead time.Duration) string {
	ms := time.Now().Add(lead).UnixMilli()
	return fmt.Sprintf("%08x-%04x-7000-8000-%012x", ms>>16, ms&0xffff, rand.Uint64()>>16)
}

// newSmallRing has a reserve from 100 slots on.
func newSmallRing(t *testing.T, slots uint64) *keyedWorld {
	w := newKeyedWorld(t)
	w.setSlots(slots)
	return w
}

// replacePrimary leaves only the tables, as an election, a snapshot or a recovery does.
func (w *keyedWorld) replacePrimary() { w.setSlots(cmp.Or(w.slots, idempotency.Slots)) }

func (w *keyedWorld) setSlots(slots uint64) {
	w.slots, w.front.keys = slots, idempotency.NewStore(slots)
}

func rowKey(slot uint64) []byte { return binary.BigEndian.AppendUint32(nil, uint32(slot)) }

func (w *keyedWorld) postAs(user, key string) string {
	return w.post("x", "user", user, keyHeader, key)
}

func (w *keyedWorld) flood(user string, keys int) {
	for range keys {
		w.postAs(user, fmt.Sprint(rand.Uint64()))
	}
}

func (w *keyedWorld) expectRun(user, key string) {
	w.t.Helper()
	fixture.Contains(w.t, w.postAs(user, key), "201 location=")
}

func (w *keyedWorld) putRow(table string, key, value []byte) {
	tx := w.ledger.Begin()
	tx.Map(table).Put(key, value)
	fixture.Must(w.ledger.Submit(tx, SubmitOptions{}))(w.t)
	w.replacePrimary()
}

// putLegacyRow stores a request of the user u as a node does that knows no labels.
func (w *keyedWorld) putLegacyRow(number uint64, header, value string) {
	const request = "\xc0\x71\x7e\x15\x84\x7e\xbb\xbe\x67\x21\x4d\xfa\x93\x3c\x69\x92"
	b := appendTexts(nil, "POST", "/app/once/{how}", header, value, "id", "p", "u")
	if header != keyHeader {
		b = append(b, request...)
	}
	key := idempotency.Sum(b)
	response := ForwardedResponse{Status: 200, Body: []byte("legacy"), Length: -1}
	row := append(append(binary.LittleEndian.AppendUint64(nil, number), key[:]...), request...)
	row = append(row, fixture.Must(response.Marshal())(w.t)...)
	w.putRow(idempotency.Table, rowKey(number%w.slots), row)
}

func TestAForgottenKeyWithATimeIsRefused(t *testing.T) {
	for _, user := range []string{"u", ""} {
		w, key := newSmallRing(t, 4), keyAt(-time.Hour)
		w.expectRun(user, key)
		w.expectRun(user, keyAt(-2*time.Hour)) // forgotten later, and must not lower the horizon
		w.flood(user, 4)
		for range 2 {
			fixture.Contains(t, w.postAs(user, key), "409 ", outcomeUnknown, "outcome unknown")
			w.replacePrimary()
		}
		fixture.Equal(t, w.runs, 6)
		w.expectRun(user, keyAt(-time.Minute))
		w.expectRun(user, strings.Replace(key, "-7000-8", "-4000-8", 1))
		w.expectRun(user, strings.Replace(key, "-7000-8", "-7000-c", 1))
		w.expectRun("a slow clock", keyAt(-1000*time.Hour))
	}
}

func TestAClockThatIsAheadLocksNobodyElseOut(t *testing.T) {
	w, ahead := newSmallRing(t, 4), keyAt(time.Hour)
	w.expectRun("fast", ahead)
	w.expectRun("", ahead)
	w.expectRun("absurd", keyAt(1000*time.Hour))
	w.flood("u", 4)
	fixture.Contains(t, w.postAs("fast", ahead), outcomeUnknown)
	w.expectRun("u", keyAt(0))
	w.expectRun("absurd", keyAt(0))
	w.expectRun("", keyAt(time.Second)) // a real ring takes longer than that to fill
}

func TestOneCallerCannotUseUpTheKeysOfOthers(t *testing.T) {
	w := newSmallRing(t, 200)
	keys := []string{keyAt(-time.Hour), keyAt(0), "plain"}
	for _, key := range keys {
		w.expectRun("u", key)
	}
	w.post("x", "user", "v", headerAzureID, azureID("a"))
	w.flood("greedy", 450)
	for i := range 450 {
		w.post("x", keyHeader, "k", "authorization", fmt.Sprint(i))
		w.post("x", keyHeader, "k", "policy", "any_cert", "user", fmt.Sprint(i))
	}
	for range 2 {
		fixture.Contains(t, w.postAs("u", keys[0]), outcomeUnknown) // after two newer ones of u
		fixture.Equal(t, w.postAs("u", keys[1]), replayed("2.2", 2))
		fixture.Equal(t, w.postAs("u", keys[2]), replayed("2.3", 3))
		fixture.Contains(t, w.post("y", "user", "u", keyHeader, "plain"), "422 ")
		fixture.Equal(t, w.post("x", "user", "v", headerAzureID, azureID("a")), replayed("2.4", 4))
		w.replacePrimary()
	}
	for _, body := range []string{"y", "x"} {
		fixture.Contains(t, w.post(body, "user", "v", headerAzureID, azureID("a")), "201 location=")
	}
}

func TestAFullReserveTakesFromTheLargestShare(t *testing.T) {
	w, first := newSmallRing(t, 100), keyAt(-time.Hour)
	w.expectRun("rare", "k")
	w.expectRun("0", first)
	for i := range 600 { // each has one row in the ring
		if i == 300 {
			w.replacePrimary()
		}
		w.ledger.conflicts = i % 2
		if user := (i + 1) % 100; user < 50 {
			w.flood(fmt.Sprint(user), 1)
		} else {
			w.flood("greedy", 1)
		}
	}
	fixture.Equal(t, w.postAs("rare", "k"), replayed("2.1", 1))
	fixture.Contains(t, w.postAs("0", first), outcomeUnknown)
	tx := w.ledger.Begin()
	defer tx.Release()
	fixture.Equal(t, tx.Map(idempotency.ReserveTable).Size(), 100)
}

func TestLegacyRowsAnswerAndThenAreRefused(t *testing.T) {
	w, key := newSmallRing(t, 4), keyAt(-time.Hour)
	for i, h := range [][2]string{{keyHeader, key}, {keyHeader, `"a" `}, {headerAzureID, key}} {
		w.putLegacyRow(uint64(i), h[0], h[1])
		fixture.Contains(t, w.post("x", "user", "u", h[0], h[1]), fmt.Sprintf("=2.%d legacy", i+1))
	}
	w.expectRun("v", keyAt(-time.Hour)) // nothing is forgotten yet
	w.flood("v", 4)
	w.replacePrimary()
	fixture.Contains(t, w.postAs("u", key), outcomeUnknown)
	w.expectRun("u", keyAt(0))
}

func TestAnOlderPrimaryMayHaveReplacedAnyRow(t *testing.T) {
	w, key := newSmallRing(t, 4), keyAt(-time.Hour)
	one := binary.LittleEndian.AppendUint64(nil, 1) // as the time, and as the end of legacy rows
	w.putRow(idempotency.HorizonTable, make([]byte, 16), slices.Concat(one, one))
	w.expectRun("u", key)
	w.putLegacyRow(4, keyHeader, "a")
	fixture.Contains(t, w.postAs("u", key), outcomeUnknown)
}

// Writers race with the same keys while rows move and writes fail.
func TestNoKeyWritesTwice(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.addToApp(Endpoint{
			Verb: "POST", Path: "/once", Auth: []Policy{headerPolicy{}}, Idempotency: &Idempotency{},
			Handler: func(c *Context) error {
				c.Tx().Map("m").Put([]byte("k"), nil)
				return c.Raw(201, "", nil)
			},
		})
	})
	w.front.keys = idempotency.NewStore(100)
	w.ledger.submitted = func() {
		w.ledger.refuse = []error{refusal.ErrTooManyPending, nil, nil, nil}[rand.IntN(4)]
	}
	keys := make([]string, 1500)
	for i := range keys {
		if keys[i] = keyAt(time.Duration(i)*time.Second - time.Hour); i%3 == 0 {
			keys[i] = fmt.Sprint("order-", i)
		}
	}
	var ids sync.Map
	send := func(i int) {
		r := w.callOn(server.NewSession(w.session.Interface, "", nil), "POST", "/once", "",
			keyHeader, keys[i], "user", fmt.Sprint(i%2*(i%140)))
		if r.Status == 409 || r.Status == 503 {
			return
		}
		first, _ := ids.LoadOrStore(i, r.Get(headerTxID))
		if r.Status != 201 || first != r.Get(headerTxID) {
			t.Errorf("key %d wrote %s, and then got %s", i, first, formatResponse(r))
		}
	}
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for i := range keys {
				send(i)
				send(max(0, i-rand.IntN(400)))
			}
		})
	}
	writers.Wait()
	tx := w.ledger.Begin()
	defer tx.Release()
	fixture.Equal(t, tx.Map(idempotency.ReserveTable).Size(), 100)
}

// updateApp deploys an application with one endpoint, which answers with the number of its runs.
func (w *keyedWorld) updateApp(path string, auth ...Policy) {
	w.app.routes = NewRoutes("app", []Endpoint{{
		Verb: "POST", Path: path, Auth: auth, Idempotency: &Idempotency{RequestIDs: []string{"x-id"}},
		Handler: func(c *Context) error {
			w.runs++
			c.Tx().Map("m").Put([]byte("k"), nil)
			return c.Raw(200, "", fmt.Append(nil, "run ", w.runs))
		},
	}})
}

func TestAKeyFollowsItsRequestToAnotherRoute(t *testing.T) {
	for _, header := range []string{keyHeader, "x-id"} {
		w := newSmallRing(t, 200)
		pay := func(key, token string) string {
			return w.send("POST", "/app/pay/rent", "x", header, key, "issuer", "i", "subject", "s",
				"authorization", token)
		}
		paths := []string{"/pay/{id}", "/pay/{account}", "/pay/rent", "/{any}/{thing}", "/pay/{id}"}
		for i, path := range paths {
			w.updateApp(path, headerPolicy{})
			switch i {
			case 2:
				w.flood("greedy", 250) // the first rows move to the reserve
			case 3:
				w.replacePrimary()
			}
			for earlier := range i {
				got := pay(fmt.Sprint(earlier), "renewed "+path)
				fixture.Contains(t, got, "200 idempotent-replayed=true x-ms-ccf-transaction-id=")
			}
			runs := w.runs
			pay(fmt.Sprint(i), "first")
			fixture.Equal(t, w.runs, runs+1, "a new key", path)
		}
	}
}

func TestAnUpdateKeepsCallersAndRequestsApart(t *testing.T) {
	w := newKeyedWorld(t)
	pay := func(user, path, body string) string {
		return w.send("POST", path, body, keyHeader, "k", "user", user)
	}
	w.updateApp("/pay/{id}", headerPolicy{})
	pay("a", "/pay/rent", "x")
	w.updateApp("/pay/{account}", headerPolicy{})
	fixture.Contains(t, pay("a", "/pay/rent", "y"), CodeIdempotencyKeyReused)
	fixture.Contains(t, pay("b", "/pay/rent", "x"), "run 2")
}

func TestAKeyFollowsItsRequestToAnotherPolicy(t *testing.T) {
	w := newKeyedWorld(t)
	pay := func(cert byte) string {
		s := server.NewSession(w.session.Interface, "", []byte{cert})
		return w.sendOn(s, "POST", "/pay", "x", keyHeader, "k")
	}
	for _, name := range []string{"user_cert", "member_cert", "no_auth"} {
		w.updateApp("/pay", fixedPolicy{name: name})
		fixture.Contains(t, pay(1), "run 1")
	}
	w.updateApp("/pay")
	fixture.Contains(t, pay(1), "run 1")
	fixture.Contains(t, pay(2), "run 2")
	w.updateApp("/pay", fixedPolicy{name: "custom"}) // it may know more than the request shows
	fixture.Contains(t, pay(1), "run 3")
}

// removeAliases makes the first row one that 0.4.0 has stored.
func (w *keyedWorld) removeAliases() {
	const rowHeadSize = 40
	tx := w.ledger.Begin()
	row, _ := tx.Map(idempotency.Table).Get(rowKey(0))
	tx.Release()
	response := fixture.Must(ParseForwardedResponse(row[rowHeadSize:]))(w.t)
	response.Fields = slices.Delete(response.Fields, 1, 2)
	w.putRow(idempotency.Table, rowKey(0),
		slices.Concat(row[:rowHeadSize], fixture.Must(response.Marshal())(w.t)))
}

func TestARowWithoutAliasesNeverRunsTwice(t *testing.T) {
	w, key := newKeyedWorld(t), keyAt(0)
	pay := func(key string) string { return w.send("POST", "/pay/rent", "x", keyHeader, key) }
	w.updateApp("/pay/{id}")
	pay(key)
	w.removeAliases()
	fixture.Contains(t, pay(key), "replayed=true", "run 1")
	w.updateApp("/pay/{account}")
	fixture.Contains(t, pay(key), "409 ", outcomeUnknown, "0.4.0")
	fixture.Contains(t, pay(keyAt(time.Second)), "run 2")
}
