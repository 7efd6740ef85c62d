package proof

import (
	"crypto/sha256"
	"encoding/json"
	"testing"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

// These vectors have a file of their own, so that those of 0.4.0 stay as they were released.
const eventVectorsFile = "../../tests/vectors/testdata/events.json"

const vectorTime = 1_800_000_000_250

var vectorEvent = answer.Event{To: "org:north", TxID: ledger.TxID{View: 2, Seqno: 5}, Index: 1}

func makeEventVectors(t *testing.T) vectors {
	n, v := newNotary(t), loadVectors(t)
	v.Certificates = map[string]string{"service": string(n.service.PEM)}
	app := answer.App{Kind: answer.KindVoted, Digest: v.AppDigest}
	claims := answer.Claims{Salt: ledger.Digest{2}, App: app, Time: vectorTime, Event: &vectorEvent}
	const value, notGiven = `{"paid":"5 €"}`, "no node gave"
	good := n.prove("COSE", claims, "", value)
	timed := n.prove("COSE", answer.Claims{
		App: app, Time: vectorTime, Method: "POST", Target: "/app/pay", Status: 200, Wrote: true,
		Caller: []answer.Credential{{Policy: "org_cert", Organisation: "south", Subject: "CN=pay"}},
	}, "5", value)
	v.Proofs = []vector{
		newVector("COSE: an event", "", good),
		newVector("an answer with its time", "", timed),
		newVector("JSON: an event", "", n.prove("JSON", claims, "", value)),
	}
	change := func(name, why string, p Proof, f func(*Proof)) {
		f(&p)
		v.Proofs = append(v.Proofs, newVector(name, why, p))
	}
	edit := func(old, with string) func(*Proof) {
		return func(p *Proof) { p.Claims = replace(p.Claims, old, with) }
	}
	restamp := func(old, with string) func(*Proof) {
		return func(p *Proof) {
			edit(old, with)(p)
			p.Receipt = n.receipt("COSE", stampOf(p.Claims), false)
		}
	}
	change("an event with a further member", "", good, restamp(`"to"`, `"later":1,"to"`))
	change("an event of another version", "are not those of", good, restamp("event/1", "event/2"))
	change("another receiver", notGiven, good, edit("north", "south"))
	change("another emitting transaction", notGiven, good, edit(`"2.5"`, `"2.6"`))
	change("another index", notGiven, good, edit(`"index":1`, `"index":0`))
	change("another time of an event", notGiven, good, edit(`"time":18`, `"time":17`))
	change("another time of an answer", notGiven, timed, edit(`"time":18`, `"time":17`))
	change("another value", "the value in", good, func(p *Proof) { p.Response = []byte("9") })
	change("an event with a request", "was added", good, func(p *Proof) { p.Request = []byte("9") })
	change("an app set the digest of an event", notGiven, good,
		func(p *Proof) { p.Receipt = n.receipt("COSE", sha256.Sum256(p.Claims), false) })
	demanded := newVector("demanded: an app's claims of an event", "the claims shown have", good)
	demanded.Claims = []byte(value)
	v.Proofs = append(v.Proofs, demanded)
	return v
}

func TestEventVectors(t *testing.T) {
	if *update {
		text := fixture.Must(json.MarshalIndent(makeEventVectors(t), "", " "))(t)
		fixture.Write(t, eventVectorsFile, append(text, '\n'))
	}
	var stored vectors
	fixture.Decode(t, fixture.File(t, eventVectorsFile), &stored)
	for _, v := range []vectors{stored, makeEventVectors(t)} {
		fixture.Equal(t, len(v.Proofs), 14)
		for _, c := range v.Proofs {
			err := verifyFile([]byte(c.File), v.Certificates[c.Trust],
				receipt.Options{Claims: c.Claims})
			fixture.FailsOrNoError(t, err, c.Why, c.Name)
		}
		for i, want := range []*answer.Event{&vectorEvent, nil} {
			claims := fixture.Must(fixture.Must(Parse([]byte(v.Proofs[i].File)))(t).Validate())(t)
			fixture.DeepEqual(t, claims.Event, want)
			fixture.Equal(t, claims.Time, vectorTime)
		}
		p := fixture.Must(Parse([]byte(v.Proofs[0].File)))(t)
		built := New(p.Claims, []byte("a signed request"), p.Response, p.Receipt)
		fixture.Equal(t, string(built.Marshal()), v.Proofs[0].File)
	}
}
