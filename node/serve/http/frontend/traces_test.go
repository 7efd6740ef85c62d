package frontend

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/receipt"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

const noRoom = `"code":"TooManyIdempotencyKeys"`

// displaceRows fills a ring that has no reserve with keys that leave no traces.
func (w *keyedWorld) displaceRows(user string) {
	for range w.slots {
		w.expectRun(user, keyAt(0))
	}
	w.replacePrimary()
}

// fillTraces sends new keys until one is refused. It returns those that ran, and that one.
func (w *keyedWorld) fillTraces(user string, key func(int) string) (ran []string, refused string) {
	for i := range 5000 {
		next := key(i)
		if got := w.postAs(user, next); !strings.HasPrefix(got, "201 ") {
			fixture.Contains(w.t, got, noRoom)
			return ran, next
		}
		ran = append(ran, next)
	}
	w.t.Fatal("no key was refused")
	return nil, ""
}

func numbered(prefix string) func(int) string {
	return func(i int) string { return fmt.Sprint(prefix, i) }
}

func TestNoFormOfAKeyWritesTwice(t *testing.T) {
	for _, c := range [][3]string{
		{"u", keyHeader, "7f3a91"}, {"", keyHeader, "7f3a91"}, {"u", keyHeader, azureID("a")},
		{"u", keyHeader, keyAt(1000 * time.Hour)}, {"", keyHeader, keyAt(time.Hour)},
		{"u", "x-id", "a"}, {"u", headerAzureID, azureID("a")},
	} {
		w := newSmallRing(t, 4)
		send := func() string { return w.post("x", "user", c[0], c[1], c[2]) }
		fixture.Equal(t, send(), executed("2.1", 1), c)
		w.displaceRows("busy")
		fixture.Contains(t, send(), "409 ", outcomeUnknown)
		fixture.Equal(t, w.runs, 5, c)
	}
}

// 0.7.0 stored no time for a UUIDv7 that was more than a day ahead.
func TestAnEarlierRowOfAKeyFromTheFutureLeavesTraces(t *testing.T) {
	const timeAt = 40 + 16 + 27 + 32
	w, key := newSmallRing(t, 4), keyAt(1000*time.Hour)
	w.expectRun("u", key)
	tx := w.ledger.Begin()
	row, _ := tx.Map(idempotency.Table).Get(rowKey(0))
	row = slices.Clone(row)
	tx.Release()
	fixture.Equal(t, int64(binary.LittleEndian.Uint64(row[timeAt:])) < -1e12, true)
	clear(row[timeAt:][:8])
	w.putRow(idempotency.Table, rowKey(0), row)
	w.displaceRows("busy")
	fixture.Contains(t, w.postAs("u", key), outcomeUnknown)
}

func TestRowsOfTheOldestReleasesLeaveTraces(t *testing.T) {
	for _, header := range []string{keyHeader, headerAzureID} {
		w := newSmallRing(t, 4)
		w.putLegacyRow(0, header, azureID("a"))
		w.flood("busy", 4)
		fixture.Contains(t, w.post("x", "user", "u", header, azureID("a")), outcomeUnknown)
	}
	w := newSmallRing(t, 4)
	w.expectRun("u", "k")
	w.removeAliases()
	w.displaceRows("busy")
	fixture.Contains(t, w.postAs("u", "k"), outcomeUnknown)
}

func TestARowThatLeavesTheReserveLeavesTraces(t *testing.T) {
	w := newSmallRing(t, 100)
	w.expectRun("u", "k")
	for i := range 250 {
		w.expectRun(fmt.Sprint(i), keyAt(0))
	}
	fixture.Contains(t, w.postAs("u", "k"), outcomeUnknown)
}

func TestATraceCoversWhatItsRowDid(t *testing.T) {
	w := newSmallRing(t, 4)
	pay := func(path, body, user string) string {
		return w.send("POST", path, body, keyHeader, "k", "user", user)
	}
	w.updateApp("/pay/{id}", headerPolicy{})
	pay("/pay/rent", "x", "u")
	w.displaceRows("busy")
	fixture.Contains(t, pay("/pay/rent", "signed anew", "u"), outcomeUnknown)
	fixture.Contains(t, pay("/pay/other", "x", "u"), outcomeUnknown)
	w.updateApp("/pay/{account}", headerPolicy{})
	fixture.Contains(t, pay("/pay/rent", "x", "u"), outcomeUnknown)
	fixture.Contains(t, pay("/pay/rent", "x", "v"), "200 ")
}

func TestATraceLetsARequestIDNameOtherRequests(t *testing.T) {
	for _, header := range []string{"x-id", headerAzureID} {
		w := newSmallRing(t, 4)
		for _, body := range []string{"x", "y"} {
			fixture.Contains(t, w.post(body, header, azureID("a")), "201 location=")
			w.displaceRows("busy with " + body)
		}
	}
	w := newSmallRing(t, 4)
	for _, body := range []string{"x", "y"} { // the id is for tracing
		w.post(body, headerAzureID, azureID("a"))
	}
	w.displaceRows("busy")
	fixture.Contains(t, w.post("x", headerAzureID, azureID("a")), "201 location=")
}

func TestAKeyWithoutRoomIsRefusedBeforeItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSmallRing(t, 4)
		ran, refused := w.fillTraces("u", numbered("first-"))
		fixture.Equal(t, len(ran) > 300, true, len(ran)) // two traces each, in 24 levels of 40
		time.Sleep(24 * time.Hour)
		w.replacePrimary()
		r := w.call("POST", "/app/once/a", "x", "user", "u", keyHeader, refused,
			server.HeaderAttempt, "a")
		fixture.Equal(t, fmt.Sprint(r.Status, r.NotExecuted), "503 true")
		fixture.Equal(t, r.Effect, "")
		fixture.Equal(t, w.runs, len(ran))

		w.expectRun("v", refused)
		w.expectRun("", refused)
		w.displaceRows("u")
		for _, key := range ran {
			fixture.Contains(t, w.postAs("u", key), outcomeUnknown)
		}
		time.Sleep(time.Second)
		w.expectRun("u", refused)
		again, _ := w.fillTraces("u", numbered("second-"))
		fixture.Equal(t, len(again) > 300, true, len(again))
	})
}

func TestAKeyFromTheFutureNeverWritesTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSmallRing(t, 4)
		ahead := func(int) string { return keyAt(100 * time.Hour) }
		ran, _ := w.fillTraces("", ahead)
		w.displaceRows("busy")
		w.expectRun("", "such keys take no room from others")
		w.expectRun("", keyAt(0))
		for range 3 {
			time.Sleep(50 * time.Hour)
			w.fillTraces("", ahead)
			runs := w.runs
			for _, key := range ran {
				w.postAs("", key)
			}
			fixture.Equal(t, w.runs, runs)
		}
		time.Sleep(time.Second) // some of the keys that were forgotten are dated now
		w.expectRun("", keyAt(0))
	})
}

func TestOnlyTheAgreedTimeEndsATrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, agreed := newSmallRing(t, 4), time.Now()
		var alone error
		w.front.cfg.Clock = func() (time.Time, error) { return agreed, alone }
		_, refused := w.fillTraces("u", numbered(""))
		time.Sleep(1000 * time.Hour) // on the host's clock
		fixture.Contains(t, w.postAs("u", refused), noRoom)

		w.displaceRows("busy")
		alone = errors.New("no majority")
		runs := w.runs
		fixture.Contains(t, w.postAs("v", "k"), CodeTimeUnavailable)
		fixture.Equal(t, w.runs, runs)
		w.expectRun("v", keyAt(0))
	})
}

func TestAClockThatWasBehindShortensNoLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, lag := newSmallRing(t, 4), 100*time.Hour
		w.front.cfg.Clock = func() (time.Time, error) { return time.Now().Add(-lag), nil }
		header := cose.RootHeader{
			TxID: ledger.TxID{View: 2, Seqno: 1}, IssuedAt: cose.UnixSeconds(time.Now()),
		}
		signed := fixture.Must(cose.SignRoot(rand.Reader, pki.Key(t), header, ledger.Digest{1}))(t)
		row := receipt.MarshalCOSERow(signed)
		w.putRow(receipt.COSESignaturesTable, []byte(ledger.SingleKey), row)
		_, refused := w.fillTraces("u", numbered(""))
		lag = 0
		fixture.Contains(t, w.postAs("u", refused), noRoom)
	})
}

// Later versions must find what this one stored.
func TestStoredTracesOfARequest(t *testing.T) {
	w := newSmallRing(t, 50)
	w.front.cfg.Clock = func() (time.Time, error) { return time.UnixMilli(0x0102), nil }
	w.postAs("u", "a")
	w.displaceRows("busy")
	tx := w.ledger.Begin()
	defer tx.Release()
	const owner, content = "8cd12dbf238e94ba48b5acb3c2e37cba", "c0717e15847ebbbe67214dfa933c6992"
	for _, name := range []string{
		"6488ff6f9dcbc8f42691f6ed5a400c43", "dac015baa55854fff09118056f2b4374",
	} {
		key := fixture.Must(hex.DecodeString(owner + "000000" + name[:2]))(t)
		value, _ := tx.Map(idempotency.HorizonTable).Get(key)
		fixture.Equal(t, hex.EncodeToString(value), name+content+"0201000000000000")
	}
}
