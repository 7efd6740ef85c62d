package receiptfile

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"concordat/ledger/answer"
	"concordat/ledger/base/escape"
	"concordat/ledger/proof"
)

// parseProof reads the file of a provable answer, whose parts must belong together.
func parseProof(b []byte) (*File, error) {
	p, err := proof.Parse(b)
	if err != nil {
		return nil, err
	}
	if _, err := p.Validate(); err != nil {
		return nil, err
	}
	return &File{Receipt: p.Receipt, Proof: p}, nil
}

// Fact is one line about a proven answer. Its text is safe to show.
type Fact struct {
	Label string `json:"label"`
	Text  string `json:"text"`
}

// maxShownBody bounds what a Fact shows of a body, in bytes.
const maxShownBody = 2000

const timeLayout = "2006-01-02T15:04:05.000Z"

// DescribeAnswer says in words what a verified proof with these claims proves.
func DescribeAnswer(p *proof.Proof, c *answer.Claims) []Fact {
	facts := []Fact{{"app", DescribeApp(c.App)}}
	if c.Time != 0 {
		facts = append(facts, Fact{"time", time.UnixMilli(c.Time).UTC().Format(timeLayout)})
	}
	if e := c.Event; e != nil {
		facts = append(facts,
			Fact{"emitted", fmt.Sprintf("in transaction %s, with index %d", e.TxID, e.Index)},
			Fact{"to", escape.Exact(e.To)})
		return append(facts, describeBody("event", "", p.Response)...)
	}
	for _, credential := range c.Caller {
		facts = append(facts, describeCredential(credential)...)
	}
	if len(c.Caller) == 0 {
		facts = append(facts, Fact{"caller", anonymous})
	}
	facts = append(facts, Fact{"asked", escape.Exact(c.Method + " " + c.Target)})
	if message := p.SignedRequest(c); message != nil {
		facts = append(facts, describeBody("signed", "", message.Payload)...)
	} else {
		facts = append(facts, describeBody("request", c.Request.Type, p.Request)...)
	}
	if c.Request.Digest != sha256.Sum256(p.Request) { // a saved response
		facts = append(facts,
			Fact{"left out", "the request's body, whose SHA-256 is " + c.Request.Digest.Hex()})
	}
	facts = append(facts, describeUnsigned(p.Unsigned(c)))
	if c.Signature.Size > 0 {
		facts = append(facts,
			Fact{"left out", "the request's signature, whose SHA-256 is " + c.Signature.Digest.Hex()})
	}
	effect := ", and changed nothing"
	if c.Wrote {
		effect = ", and its writes were committed"
	}
	facts = append(facts, Fact{"answered", fmt.Sprintf("with status %d%s", c.Status, effect)})
	if c.Response.Digest != sha256.Sum256(p.Response) {
		facts = append(facts,
			Fact{"left out", "the response's body, whose SHA-256 is " + c.Response.Digest.Hex()})
	}
	return append(facts, describeBody("response", c.Response.Type, p.Response)...)
}

// DescribeApp names an application, in a text that is safe to show.
func DescribeApp(a answer.App) string {
	switch a.Kind {
	case answer.KindVoted:
		return escape.Line(a.Digest) + ", which members voted in"
	case answer.KindCustom:
		return escape.Line(a.Digest) + ", which was installed without a vote"
	case answer.KindProgram:
		text := "the node's program, with measurement " + escape.Line(a.Measurement)
		if a.HostData != "" {
			text += " and host data " + escape.Line(a.HostData)
		}
		return text
	}
	return fmt.Sprintf("of the unknown kind %.40q", a.Kind)
}

const anonymous = "anybody, without authentication"

func describeCredential(c answer.Credential) []Fact {
	text := "by " + escape.Exact(c.Policy)
	switch {
	case c.Policy == "no_auth":
		text = anonymous
	case c.Issuer != "":
		text += fmt.Sprintf(": subject %+q of issuer %+q", c.Subject, c.Issuer)
	case c.Organisation != "":
		text += fmt.Sprintf(": subject %+q of organisation %+q", c.Subject, c.Organisation)
	case c.ID != "":
		text += ": " + escape.Exact(c.ID)
	}
	if c.Account == "" {
		return []Fact{{"caller", text}}
	}
	return []Fact{{"caller", text}, {"account", escape.Exact(c.Account)}}
}

// describeUnsigned says what the caller of a request has not signed.
func describeUnsigned(parts []string) Fact {
	switch {
	case slices.Contains(parts, proof.PartBody):
		return Fact{"unsigned", "the whole request: only the node vouches that this caller sent it"}
	case len(parts) > 0:
		return Fact{"unsigned", "the " + strings.Join(parts, " and the ") +
			": the caller may have signed this body for another request, and anybody may have sent it here"}
	}
	return Fact{"unsigned",
		"only the headers, such as an idempotency key: the caller signed method, target and body"}
}

// describeBody gives what it says about a body a line of its own, which no body can imitate.
func describeBody(label, contentType string, body []byte) []Fact {
	switch {
	case len(body) == 0:
		return nil
	case !utf8.Valid(body):
		return []Fact{{"not shown", fmt.Sprintf("the %s body: %d binary bytes of type %+q",
			label, len(body), contentType)}}
	}
	shown := escape.Prefix(string(body), maxShownBody)
	facts := []Fact{{label, escape.Exact(shown)}}
	if rest := len(body) - len(shown); rest > 0 {
		facts = append(facts, Fact{"not shown", escape.Plural(rest, "more byte", "more bytes") +
			": `concordat receipt verify --output json` has all"})
	}
	return facts
}
