package frontend

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

var compactSizes = padding.Sizes{Entry: 2048, Response: 2048, Stored: 1024}

// compactWorld has a provable endpoint that answers with the body of its request, and the same
// endpoint without proofs.
type compactWorld struct {
	*keyedWorld
	isReadByAll bool
	valueBytes  int // of the endpoint's write
	entryBytes  int // of the last entry
}

// measuringLedger notes the size of each entry.
type measuringLedger struct {
	eagerLedger
	entryBytes *int
}

func (l measuringLedger) Submit(tx *kv.Tx, o SubmitOptions) (ledger.TxID, error) {
	*l.entryBytes = ledger.EntrySize(tx.WriteSet())
	return l.eagerLedger.Submit(tx, o)
}

func newCompactWorld(t *testing.T, sizes padding.Sizes) *compactWorld {
	w := &compactWorld{keyedWorld: &keyedWorld{}, isReadByAll: true}
	echo := Endpoint{
		Verb: "POST", Path: "/e", Auth: []Policy{headerPolicy{}}, Idempotency: &Idempotency{},
		Padding:   sizes,
		ProvenApp: func(*Context) answer.App { return answer.App{} },
		Handler: func(c *Context) error {
			w.runs++
			c.Tx().Map("m").Put([]byte("k"), make([]byte, w.valueBytes))
			return c.Raw(201, "", c.Req.Body)
		},
	}
	unproven := echo
	unproven.Path, unproven.ProvenApp = "/unproven", nil
	w.world = newWorld(t, func(c *Config) {
		c.addToApp(echo)
		c.addToApp(unproven)
		c.CompactResponses = func() bool { return w.isReadByAll }
		c.Ledger = func() Ledger { return measuringLedger{eagerLedger{w.ledger}, &w.entryBytes} }
	})
	return w
}

// store sends a request with a new key, and returns its row and the size of its entry.
func (w *compactWorld) store() (row []byte, entryBytes int) { return w.storeFor("/e", "b", "u") }

func (w *compactWorld) storeFor(target, body, user string) (row []byte, entryBytes int) {
	r := w.call("POST", target, body, "user", user, keyHeader, keyAt(0))
	fixture.Equal(w.t, r.Status, 201)
	tx := w.ledger.Begin()
	defer tx.Release()
	row, _ = tx.Map(idempotency.Table).Get(rowKey(uint64(w.runs - 1)))
	return row, w.entryBytes
}

func TestARepeatGetsTheSameClaimsFromEitherForm(t *testing.T) {
	for _, sizes := range []padding.Sizes{{}, padding.Default, compactSizes} {
		for _, isCompact := range []bool{false, true} {
			w := newCompactWorld(t, sizes)
			send := func() *server.Response {
				return w.call("POST", "/e?q=\"", "the body", "user", strings.Repeat("0f", 40), keyHeader, "k")
			}
			w.isReadByAll = isCompact
			first := send()
			want, claims := formatResponse(first), first.Get(answer.Header)
			w.isReadByAll = !isCompact
			w.replacePrimary()
			again := send()
			fixture.Equal(t, again.Get(headerReplayed), "true")
			again.Del(headerReplayed)
			fixture.Equal(t, formatResponse(again), want)
			fixture.Equal(t, again.Get(answer.Header), claims)
			fixture.Equal(t, claims != "" && w.runs == 1, true)
		}
	}
}

// A shorter row would move the boundaries between size classes, so that two outcomes which share a
// class in 0.6.0 could differ.
func TestAConfidentialAppKeepsTheSizesOfItsEntries(t *testing.T) {
	for _, entry := range []int{1024, 2048, 4096, 8192} {
		for _, block := range []int{256, 2048} {
			w := newCompactWorld(t, padding.Sizes{Entry: entry, Response: block})
			classes := map[int]bool{}
			for w.valueBytes = 0; w.valueBytes <= 2*max(entry, 4096); w.valueBytes += 128 {
				w.isReadByAll = false
				row, size := w.store()
				w.isReadByAll = true
				rowNow, sizeNow := w.store()
				fixture.Equal(t, sizeNow, size, entry, block, w.valueBytes)
				fixture.Equal(t, len(rowNow), len(row), entry, block, w.valueBytes)
				classes[size] = true
			}
			fixture.Equal(t, len(classes) > 1, true, "a boundary is crossed")
		}
	}
}

func TestCompactRowsOfAConfidentialAppHaveOneLength(t *testing.T) {
	w := newCompactWorld(t, compactSizes)
	row, entry := w.store()
	fullRow, fullEntry := newCompactWorld(t, padding.Default).store()
	fixture.Equal(t, len(fullRow)-len(row), 1024)
	fixture.Equal(t, fullEntry-entry, 2048)

	digits := strings.Repeat("0f", 32)
	users := []string{"u", digits, strings.Repeat(digits, 7), strings.Repeat("x", 450)}
	for _, target := range []string{"/e", "/e?" + digits, "/unproven"} {
		for _, body := range []string{"", strings.Repeat("b", 200), strings.Repeat("b", maxStoredResponse+1)} {
			for _, user := range users {
				w.isReadByAll = !w.isReadByAll // a host decides which nodes run
				other, otherEntry := w.storeFor(target, body, user)
				fixture.Equal(t, len(other), len(row), target, len(body), user)
				fixture.Equal(t, otherEntry, entry, target, len(body), user)
			}
		}
	}

	// The caller does not decide at which body a row takes a second block.
	lengths := map[int]bool{}
	for body := ""; len(body) < 600; body += "b" {
		first, _ := w.storeFor("/e", body, users[0])
		lengths[len(first)] = true
		for _, user := range users[1:] {
			other, _ := w.storeFor("/e", body, user)
			fixture.Equal(t, len(other), len(first), len(body), user)
		}
	}
	fixture.DeepEqual(t, lengths, map[int]bool{len(row): true, len(row) + 1024: true})
}

func TestTheCharactersOfATargetDoNotDecideTheSizeOfAnEntry(t *testing.T) {
	w := newCompactWorld(t, compactSizes)
	w.valueBytes = 400
	for body := ""; len(body) < 400; body += "b" {
		_, digits := w.storeFor("/e?"+strings.Repeat("f", 64), body, "u")
		_, letters := w.storeFor("/e?"+strings.Repeat("g", 64), body, "u")
		if letters != digits {
			t.Fatalf("with a body of %d bytes, entries have %d and %d", len(body), digits, letters)
		}
	}
}

func TestAnotherAppGetsCompactRowsOnceAllCanReadThem(t *testing.T) {
	w := newCompactWorld(t, padding.Sizes{})
	compact, _ := w.store()
	w.isReadByAll = false
	full, _ := w.store()
	fixture.Equal(t, len(compact) < len(full)-300, true, len(compact), len(full))
}

// Later versions must read what this one stored.
func TestTheCompactFormIsFixed(t *testing.T) {
	digest := strings.Repeat("ab", digestBytes)
	claims := `{"version":"concordat-answer/1","salt":"` + digest + `","app":{"kind":"K","digest":"D"},` +
		`"time":1,"caller":[{"policy":"P","id":"I","account":"A"}],"method":"M","target":"T",` +
		`"request_type":"","request_digest":"","status":2,"response_type":"","response_digest":"","wrote":true}`
	r := ForwardedResponse{
		Status: 201, Body: []byte("B"), Length: -1,
		Fields: []server.Field{headerField("n", "v"), headerField(answer.Header, encodeHeaderValue([]byte(claims)))},
	}
	compact, _ := r.marshalCompact()
	fixture.Equal(t, hex.EncodeToString(compact), "0200c900"+"0000000000000000"+"02000000"+
		"010000006e0100000076"+"00000000"+"3c000000"+
		"0100"+digest+"024b0344043105"+"065007490841227d"+"094d0a540b0c0d320e0f10"+"0100000042")

	for n := 1; n < len(compact); n++ {
		cut := idempotency.Row{Kind: idempotency.KindTooLarge, Response: compact[:n]}
		_, _, err := decodeStored(&cut)
		fixture.Fails(t, err, "ends early")
	}
}

func FuzzPackedClaims(f *testing.F) {
	f.Add([]byte(strings.Join(claimPhrases[:], strings.Repeat("c", 97))))
	f.Add([]byte("\x00short"))
	f.Add([]byte("\x1f"))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = unpackClaims(string(text)) // it must not panic
		packed, ok := packClaims(text)
		fixture.Equal(t, ok, !bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' }))
		if ok {
			fixture.Equal(t, string(fixture.Must(unpackClaims(string(packed)))(t)), string(text))
			fixture.Equal(t, len(packed) <= len(text), true)
		}
	})
}
