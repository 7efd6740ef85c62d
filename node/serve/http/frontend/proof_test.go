package frontend

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/proof"
	"concordat/ledger/txtime"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// eagerLedger commits as soon as somebody waits.
type eagerLedger struct{ *testLedger }

func (l eagerLedger) WaitCommitted(context.Context, ledger.TxID) error {
	l.commitAll()
	return nil
}

// provingWorld has provable endpoints that answer with the status in their path, and with the value
// of POST /app/put.
type provingWorld struct {
	*world
	runs, callbacks int
	stalled         bool // nothing commits
}

func newProvingWorld(t *testing.T, change func(*Config)) *provingWorld {
	w := &provingWorld{}
	w.world = newWorld(t, func(c *Config) {
		write := Endpoint{
			Verb: "POST", Path: "/p/{status}", Auth: []Policy{headerPolicy{}}, Handler: w.answer,
			Idempotency: &Idempotency{},
			ProvenApp: func(*Context) answer.App {
				return answer.App{Kind: "voted", Digest: "d"}
			},
		}
		read := write
		read.Verb, read.Mode = "GET", ReadOnly
		read.Forwarding, read.Idempotency = ForwardNever, nil
		mayWrite := read
		mayWrite.Path, mayWrite.Mode = "/w/{status}", ReadWrite
		c.addToApp(write, read, mayWrite)
		c.Receipts = fakeReceipts(func(ledger.TxID, ReceiptFormat) ([]byte, error) {
			return []byte("r"), nil
		})
		c.Ledger = func() Ledger {
			if w.stalled {
				return w.ledger
			}
			return eagerLedger{w.ledger}
		}
		if change != nil {
			change(c)
		}
	})
	return w
}

func (w *provingWorld) answer(c *Context) error {
	w.runs++
	value, _ := c.Tx().Map("m").Get([]byte("k"))
	if c.Req.Method == "POST" || c.Query.Raw == "write" {
		c.Tx().Map("own").Put([]byte("first"), nil)
		c.WriteLast(func() { c.Tx().Map("own").Put([]byte("last"), nil) })
	}
	c.SetClaims(ledger.Digest{9})
	c.OnLocalCommit(func(ledger.TxID) error { w.callbacks++; return nil })
	c.Resp.Set(answer.Header, "forged")
	if f := w.before; f != nil {
		w.before = nil
		f()
	}
	status, _ := strconv.Atoi(c.Param("status"))
	switch c.Query.Raw {
	case "error":
		return Errorf(status, "X", "no")
	case "kept":
		c.SetApplyWrites(true)
		fallthrough
	case "exception":
		return errors.New("a defect")
	case "large":
		return c.Raw(status, "", make([]byte, maxStoredResponse))
	}
	return c.Raw(status, "text/plain", append([]byte("is "), value...))
}

// prove asks as a user. The first header of a name counts.
func (w *provingWorld) prove(method, target string, header ...string) *server.Response {
	return w.call(method, target, "body", append(header, headerWait, answer.Wait, "user", "u")...)
}

// claimsOf returns the claims of a response, which must be those of the last transaction.
func (w *provingWorld) claimsOf(r *server.Response) *answer.Claims {
	w.t.Helper()
	text := fixture.Must(base64.RawURLEncoding.DecodeString(r.Get(answer.Header)))(w.t)
	fixture.Equal(w.t, w.ledger.options.Claims, sha256.Sum256(text), formatResponse(r))
	fixture.Equal(w.t, w.ledger.options.Answer, true)
	fixture.Equal(w.t, r.Get(headerTxID), w.ledger.Last().String())
	return fixture.Must(proof.ParseClaims(text))(w.t)
}

func (w *provingWorld) ownRows() int {
	tx := w.ledger.Begin()
	defer tx.Release()
	return tx.Map("own").Size()
}

func TestClaimsNameRequestAndResponse(t *testing.T) {
	w := newProvingWorld(t, func(c *Config) {
		c.Clock = func() (time.Time, error) { return time.UnixMilli(1234), nil }
	})
	header := []string{"user", "u", "issuer", "i", "subject", "s", "and", "v", contentType, "a/b"}
	got := w.claimsOf(w.call("POST", "/app/p/201?a=%20", "body", header...))
	fixture.DeepEqual(t, got, &answer.Claims{
		Salt: got.Salt, App: answer.App{Kind: "voted", Digest: "d"},
		Caller: []answer.Credential{{Policy: "p", ID: "u", Issuer: "i", Subject: "s"}, {ID: "v"}},
		Method: "POST", Target: "/app/p/201?a=%20", Status: 201, Wrote: true,
		Request:   answer.Content{Type: "a/b", Digest: sha256.Sum256([]byte("body"))},
		Response:  answer.Content{Type: "text/plain", Digest: sha256.Sum256([]byte("is "))},
		AppClaims: ledger.Digest{9}, Time: 1234,
	})
	tx := w.ledger.Begin()
	defer tx.Release()
	fixture.Equal(t, txtime.Recorded(tx), 1234)
	fixture.Equal(t, w.ownRows(), 2)
	empty := w.claimsOf(w.call("POST", "/app/p/204", ""))
	fixture.Equal(t, empty.Response.Digest, sha256.Sum256(nil))
	fixture.Equal(t, empty.Salt == got.Salt, false)
	kept := w.claimsOf(w.prove("POST", "/app/p/200?kept"))
	fixture.Equal(t, kept.Status == 500 && kept.Wrote, true)
}

func TestNoAnswerIsProvenWithoutTheTime(t *testing.T) {
	w := newProvingWorld(t, func(c *Config) {
		c.Clock = func() (time.Time, error) { return time.Time{}, errNoTime }
	})
	r := w.call("POST", "/app/p/200", "")
	fixture.Contains(t, formatResponse(r), "503 ", CodeTimeUnavailable)
	fixture.Equal(t, r.NotExecuted, true)
	fixture.Equal(t, w.ownRows(), 0)
}

// No policy looks at these signatures, but that of another endpoint would accept them.
func TestClaimsNeedNoSignatureOfARequest(t *testing.T) {
	w, key := newProvingWorld(t, nil), pki.Key(t)
	header := cose.RequestHeader{Kid: "k", Type: cose.TypeProposal, CreatedAt: 1}
	signed := fixture.Must(cose.SignUser(rand.Reader, key, header, []byte("pay")))(t)
	oversized := fixture.Must(cose.ParseSign1(signed))(t)
	size := len(oversized.Signature)
	oversized.Signature = []byte(strings.Repeat("x", 133))
	for body, withheld := range map[string]int{
		string(signed):                  size,
		"\xd8\x12" + string(signed[1:]): size,
		"\xd9\xd9\xf7" + string(signed): size,
		string(oversized.Marshal()):     0,
		"\xd2 is no message":            0,

		string(fixture.Must(cose.SignGov(rand.Reader, key, header, nil))(t)): size,
	} {
		want := []byte(body)
		clear(want[len(want)-withheld:])
		for _, call := range [][2]string{{"POST", "200"}, {"POST", "409"}, {"GET", "200"}} {
			c := w.claimsOf(w.call(call[0], "/app/p/"+call[1], body, headerWait, answer.Wait, "user", "u"))
			fixture.Equal(t, c.Request.Digest, sha256.Sum256(want), call)
			fixture.Equal(t, c.Signature.Size, withheld)
			signature := []byte(body[len(body)-withheld:])
			fixture.Equal(t, c.Signature.Digest == sha256.Sum256(signature), withheld > 0)
		}
	}
}

func TestAReadOnlyRequestCannotWrite(t *testing.T) {
	primary := newProvingWorld(t, nil)
	link := &forwardingPair{at: primary.world}
	backup := newProvingWorld(t, func(c *Config) { c.Forwarder = link })
	backup.ledger.backup, backup.primary = true, "primary"
	header := []string{headerReadOnly, "true"}
	for _, r := range []*server.Response{
		primary.call("GET", "/app/w/200?write", "", header...),
		primary.prove("GET", "/app/w/200?write", header...),
		backup.prove("GET", "/app/w/200?write", header...),
	} {
		fixture.Contains(t, formatResponse(r), "400 ", "GET /app/w/{status} writes")
		fixture.Equal(t, r.Get(answer.Header), "")
	}
	fixture.Equal(t, primary.ownRows(), 0)
	fixture.Equal(t, primary.call("GET", "/app/w/200", "", header...).Status, 200)
	fixture.Equal(t, primary.claimsOf(primary.prove("GET", "/app/w/200", header...)).Wrote, false)
	fixture.Equal(t, primary.claimsOf(primary.prove("GET", "/app/w/200?write")).Wrote, true)
}

func TestAProvenRefusalKeepsNothingOfItsRun(t *testing.T) {
	w := newProvingWorld(t, nil)
	for _, target := range []string{"/app/p/409", "/app/p/409?error"} {
		r := w.prove("POST", target, keyHeader, "the same")
		c := w.claimsOf(r)
		fixture.Equal(t, c.Status, 409)
		fixture.Equal(t, c.Response.Digest, sha256.Sum256(r.Body))
		fixture.Equal(t, c.Wrote || !c.AppClaims.IsZero() || r.Get(headerReceipt) == "", false)
	}
	fixture.Equal(t, w.ownRows()+w.callbacks, 0)
}

func TestProvenAnswersAreSerialisable(t *testing.T) {
	for method, target := range map[string]string{"GET": "/app/p/200", "POST": "/app/p/409"} {
		w := newProvingWorld(t, nil)
		w.before = func() { w.call("POST", "/app/put", "new") }
		r := w.prove(method, target)
		fixture.Equal(t, string(r.Body), "is new", method)
		fixture.Equal(t, w.claimsOf(r).Wrote, false)

		w.runs, w.before = 0, func() { w.prove(method, target) }
		w.claimsOf(w.prove(method, target))
		fixture.Equal(t, w.runs, 2, "two proofs do not conflict")
	}
}

func TestAnswersThatDoNotGrowTheLedger(t *testing.T) {
	w := newProvingWorld(t, nil)
	w.call("POST", "/app/put", "")
	for _, c := range []struct{ method, target, header, value, want string }{
		{"GET", "/app/p/200", headerWait, "committed", "unproven=not-requested"},
		{"POST", "/app/p/409?error", headerWait, "committed+receipt", "unproven=not-requested"},
		{"GET", "/app/p/200", "user", "", "unproven=anonymous"},
		{"POST", "/app/p/409", "policy", "any_cert", "unproven=anonymous"},
		{"POST", "/app/p/401", "", "", "unproven=status"},
		{"POST", "/app/p/429?error", "", "", "unproven=status"},
		{"POST", "/app/p/500", "", "", "unproven=status"},
		{"POST", "/app/p/200?exception", "", "", "a defect"},
		{"POST", "/app/p/200", "user", "removed", CodeInvalidAuthenticationInfo},
		{"GET", "/app/p/200?write", "", "", "read-only but wrote"},
		{"HEAD", "/app/p/200", "", "", CodeNotProvable},
		{"POST", "/app/put", "", "", CodeNotProvable},
		{"POST", "/app/p/200", contentType, "\xff", CodeNotProvable},
		{"POST", "/app/p/200", contentType, strings.Repeat("x", answer.MaxClaims), CodeNotProvable},
	} {
		r := w.prove(c.method, c.target, c.header, c.value)
		fixture.Contains(t, formatResponse(r), c.want)
		fixture.Equal(t, r.Get(answer.Header)+r.Get(headerReceipt), "", c.target)
		fixture.Equal(t, w.ledger.Last().Seqno, 1, c.target)
		fixture.Equal(t, r.NotExecuted || c.want != CodeNotProvable, true, c.target)
	}
	full := newProvingWorld(t, func(c *Config) { c.DiskFull = func(string) bool { return true } })
	fixture.Contains(t, full.prove("GET", "/app/p/200").Body, CodeInsufficientStorage)
}

func TestARepeatHasTheFirstClaims(t *testing.T) {
	w := newProvingWorld(t, nil)
	first := w.claimsOf(w.call("POST", "/app/p/200?large", "body", keyHeader, "k", "user", "u"))
	fixture.DeepEqual(t, w.claimsOf(w.prove("POST", "/app/p/200?large", keyHeader, "k")), first)
	fixture.Equal(t, w.runs, 1)
}

func TestALateRefusalDoesNotLookLikeAWrite(t *testing.T) {
	const briefly = answer.Wait + ";timeout=1ms"
	w := newProvingWorld(t, nil)
	w.stalled = true
	fixture.Contains(t, formatResponse(w.prove("POST", "/app/p/409", headerWait, briefly)),
		`503 retry-after=1 {"error":{"code":"ReadNotConfirmed"`)
	fixture.Contains(t, formatResponse(w.prove("POST", "/app/p/200", headerWait, briefly)),
		"504 x-ms-ccf-transaction-id=2.2 {")
}

func TestAProvenReadRunsOnThePrimary(t *testing.T) {
	primary := newProvingWorld(t, nil)
	link := &forwardingPair{at: primary.world}
	backup := newProvingWorld(t, func(c *Config) { c.Forwarder = link })
	backup.ledger.backup, backup.primary = true, "primary"
	r := backup.prove("GET", "/app/p/200", headerRead, readLinearizable)
	primary.claimsOf(r)
	fixture.Contains(t, formatResponse(r), "x-concordat-read=linearizable x-concordat-receipt=")

	backup = newProvingWorld(t, func(c *Config) {
		c.Interfaces = map[string]*InterfaceRules{"main": {ToPrimary: &Redirection{}}}
	})
	backup.ledger.backup, backup.primary = true, "primary"
	fixture.Equal(t, backup.prove("GET", "/app/p/200").Status, 307)
	fixture.Equal(t, backup.call("GET", "/app/p/200", "").Status, 200)
}

func TestAClientMayAcceptAReceiptInPlaceOfAProof(t *testing.T) {
	w := newProvingWorld(t, nil)
	fixture.Contains(t, w.prove("POST", "/app/put").Body, CodeNotProvable)
	fixture.Contains(t, w.prove("POST", "/app/put", headerFallback, "other").Body, CodeNotProvable)
	r := w.prove("POST", "/app/put", headerFallback, "receipt")
	fixture.Equal(t, r.Status/100, 2, formatResponse(r))
	fixture.Equal(t, r.Get(headerReceipt) != "" && r.Get(answer.Header) == "", true)
	fixture.Equal(t, w.claimsOf(w.prove("POST", "/app/p/409", headerFallback, "receipt")).Wrote, false)
}

func TestAQuestionAboutAnEndpointRunsNothing(t *testing.T) {
	w := newProvingWorld(t, nil)
	head := w.ledger.Last()
	for _, c := range [][3]string{
		{"POST", "/app/p/200", ""}, {"POST", "/app/put", "ignored"}, {"GET", "/app/w/200?write", "ignored"},
		{"DELETE", "/app/put", ""},
	} {
		r := w.call("OPTIONS", c[1], "body", headerMethod, c[0], "user", "u")
		fixture.Equal(t, r.Status, 204, c)
		fixture.Equal(t, r.Get(headerKeyEffect), c[2], c)
	}
	fixture.Equal(t, w.runs, 0)
	fixture.Equal(t, w.ledger.Last(), head)
	fixture.Equal(t, w.prove("POST", "/app/p/200", headerMethod, "GET").Status, 200)
}
