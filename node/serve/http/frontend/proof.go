package frontend

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/refusal"
	"concordat/ledger/txtime"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
)

// This file binds the answer of a provable endpoint to a transaction (DESIGN.md, Provable answers;
// the rules are in docs/spec/proofs.md).

// ProofsTable is private, and has one empty row. A proven read or refusal writes it, since an entry
// of the ledger needs a write. It is never read, so it causes no conflict.
const ProofsTable = "ccf.internal.concordat.proofs"

// CodeNotProvable refuses a request whose answer could not be proven.
const CodeNotProvable = "NotProvable"

// proofGuard is a header that a backup node of 0.7.0 puts first into a forwarded request that asks
// for a proof, or for a safe repeat. The primary must drop it.
var proofGuard = server.Field{
	Name: headerRead, Value: "a safe repeat or a proof, which needs a newer primary",
}

// needsPrimaryForProof reports whether the request may become a transaction, whatever its mode.
func (c *Context) needsPrimaryForProof() bool { return c.wait.proof && c.Endpoint.ProvenApp != nil }

func withoutProofGuard(fields []server.Field) []server.Field {
	if len(fields) > 0 && fields[0] == proofGuard {
		return fields[1:]
	}
	return fields
}

// checkProvable refuses a request for a proof that its endpoint cannot give.
func (c *Context) checkProvable() error {
	switch {
	case !c.wait.proof:
	case c.Endpoint.ProvenApp == nil:
		return Errorf(http.StatusBadRequest, CodeNotProvable,
			"%s %s is not provable: ask for committed+receipt, or declare the endpoint provable.",
			c.Endpoint.Verb, c.Endpoint.fullPath)
	case c.headRequest != nil:
		return Errorf(http.StatusBadRequest, CodeNotProvable,
			"A proof needs the body of the response: send GET.")
	case c.Endpoint.servesEvents:
		if _, ok := c.requestedEvent(); !ok {
			return Errorf(http.StatusBadRequest, CodeNotProvable,
				"A proof is of one event: add ?event= and its cursor.")
		}
	}
	return nil
}

// provesAnswer reports whether the handler's own answer may get claims. A job has no caller to give
// them to, and an endpoint for events proves only those.
func (c *Context) provesAnswer() bool {
	return c.Endpoint.ProvenApp != nil && !c.IsJob() && !c.Endpoint.servesEvents
}

// isProvableRefusal reports whether a handler's error is an answer that it chose, at a provable
// endpoint.
func (c *Context) isProvableRefusal(err error) bool {
	if !c.provesAnswer() || errors.Is(err, refusal.ErrConflict) {
		return false
	}
	_, own := asError(err)
	return own && c.findException(err) == nil
}

// proveAnswer gives the transaction of a provable endpoint the claims of its answer. The stored
// response of a repeat has them already.
func (c *Context) proveAnswer() error {
	if !c.provesAnswer() || !c.repeats.IsZero() {
		return nil
	}
	for _, name := range [...]string{answer.Header, answer.UnprovenHeader, headerReceipt} {
		c.Resp.Del(name) // only the node speaks in these
	}
	if c.shouldApplyWrites() && c.Tx().Wrote() {
		return c.bindClaims()
	}
	if reason := c.reasonAgainstProof(); reason != "" {
		c.Resp.Set(answer.UnprovenHeader, reason)
		return nil
	}
	c.recordWithoutWrites()
	return c.bindClaims()
}

// reasonAgainstProof says why an answer without writes may not grow the ledger; "" if it may. A
// handler has 401 and 429 to turn a caller away for free, and a 5xx may be the host's doing.
func (c *Context) reasonAgainstProof() string {
	switch status := c.Resp.Status; {
	case !c.wait.proof:
		return answer.UnprovenNotRequested
	case ownerOf(c.Caller) == idempotency.AnonymousOwner:
		return answer.UnprovenAnonymous
	case isFreeRefusal(status) || status >= http.StatusInternalServerError:
		return answer.UnprovenStatus
	}
	return ""
}

// recordWithoutWrites makes a transaction of a read or a refusal. It keeps the handler's reads, so
// Submit refuses it unless the answer is still true at its place in the ledger.
func (c *Context) recordWithoutWrites() {
	tx := c.Tx()
	if !c.shouldApplyWrites() {
		tx.DiscardWrites()
		c.opts, c.lastWrites, c.localCommit = SubmitOptions{}, nil, nil
		c.SetApplyWrites(true)
	}
	tx.Map(ProofsTable).Put([]byte{0}, nil)
	c.onlyProves = true
	c.keyed = nil // the key stays unused, as without a proof
	if c.linearRead.requested {
		c.Resp.Set(headerRead, readLinearizable)
	}
}

var errStreamedProof = errors.New("a streamed response cannot be proven")

// maxResponseType is the room that claims have for the content-type of the response, as JSON.
const maxResponseType = 256

var longestResponseType = strings.Repeat("x", maxResponseType)

func fitsClaims(responseType string) bool {
	var scratch [maxResponseType]byte
	return utf8.ValidString(responseType) &&
		len(jsondoc.AppendString(scratch[:0], responseType)) <= len(`""`)+maxResponseType
}

// checkClaimsFit refuses a request unless its claims have room for every answer.
func (c *Context) checkClaimsFit() error {
	if !c.provesAnswer() || c.Endpoint.Mode != ReadWrite && !c.wait.proof {
		return nil
	}
	var credentials [2]answer.Credential
	longest := answer.Claims{
		App: c.Endpoint.ProvenApp(c), Caller: appendCredentials(credentials[:0], c.Caller),
		Method: c.Req.Method, Target: c.Req.Target, Status: http.StatusOK, Time: txtime.Max,
		Request:   answer.Content{Type: c.Req.Get(contentType)},
		Response:  answer.Content{Type: longestResponseType},
		AppClaims: ledger.Digest{1}, Inference: true, Signature: findSignature(c.Req.Body),
	}
	var scratch [2 << 10]byte // most claims fit
	if _, err := longest.Append(scratch[:0]); err != nil {
		return Errorf(http.StatusBadRequest, CodeNotProvable,
			"Nothing of this request was recorded, since %v: shorten or escape its path, query and content-type.", err)
	}
	return nil
}

// bindClaims makes the claims of the handler's answer.
func (c *Context) bindClaims() error {
	req, resp := c.Req, c.Resp
	if resp.Stream != nil {
		return errStreamedProof
	}
	if !answer.HasBody(req.Method, resp.Status) {
		resp.Body = nil
	}
	if !fitsClaims(resp.Get(contentType)) { // a refusal would drop the writes
		resp.Set(contentType, "application/octet-stream")
	}
	now, err := c.Now()
	if err != nil {
		return err
	}
	signature := findSignature(req.Body)
	request := answer.WithoutSignature(req.Body, signature.Size)
	var credentials [2]answer.Credential
	claims := answer.Claims{
		App: c.Endpoint.ProvenApp(c), Caller: appendCredentials(credentials[:0], c.Caller),
		Method: req.Method, Target: req.Target, Status: resp.Status, Wrote: !c.onlyProves,
		Request:   answer.Content{Type: req.Get(contentType), Digest: sha256.Sum256(request)},
		Response:  answer.Content{Type: resp.Get(contentType), Digest: sha256.Sum256(resp.Body)},
		AppClaims: c.opts.Claims, Inference: c.opts.Stamp, Signature: signature,
		Time: now.UnixMilli(),
	}
	return c.stampAnswer(&claims)
}

// stampAnswer salts claims, and puts them into the response and their digest into the transaction.
func (c *Context) stampAnswer(claims *answer.Claims) error {
	rand.Read(claims.Salt[:])
	var scratch [1 << 10]byte // most claims fit
	text, err := claims.Append(scratch[:0])
	if err != nil {
		return err
	}
	c.opts.Claims, c.opts.Stamp, c.opts.Answer = sha256.Sum256(text), false, true
	c.Resp.Set(answer.Header, encodeHeaderValue(text))
	return nil
}

// findSignature names the signature of a body that is a signed request. The policy that admitted
// the caller and the content-type do not count: a holder of the proof could choose others.
func findSignature(body []byte) answer.Signature {
	const maxSize = 132 // on P-521
	if len(body) == 0 || body[0]>>5 != cose.MajorTag {
		return answer.Signature{} // without the allocation of an error
	}
	m, err := cose.ParseUser(body)
	if err != nil || len(m.Signature) > maxSize || !bytes.HasSuffix(body, m.Signature) {
		return answer.Signature{}
	}
	return answer.Signature{Size: len(m.Signature), Digest: sha256.Sum256(m.Signature)}
}

func appendCredentials(list []answer.Credential, id *Identity) []answer.Credential {
	if id == nil {
		return list
	}
	for _, name := range id.Names {
		list = appendCredentials(list, id.Each[name])
	}
	if len(id.Names) > 0 {
		return list
	}
	credential := answer.Credential{Policy: id.Policy, ID: id.ID, Account: id.Account}
	if id.JWT != nil {
		credential.Issuer, credential.Subject = id.JWT.KeyIssuer, id.JWT.Subject
	}
	if id.Org != nil {
		credential.Organisation, credential.Subject = id.Org.Organisation, id.Org.Subject
	}
	return append(list, credential)
}

// provesNoWrite reports whether a response is a proven read or refusal. It asks the response, since
// a node that forwarded the request has nothing else.
func provesNoWrite(resp *server.Response) bool {
	text, err := base64.RawURLEncoding.DecodeString(resp.Get(answer.Header))
	return err == nil && (bytes.HasSuffix(text, []byte(answer.SuffixWithoutWrites)) ||
		bytes.HasPrefix(text, []byte(answer.EventPrefix)))
}

// proofHeaderSize returns the bytes that the claims add to a response.
func proofHeaderSize(resp *server.Response) int {
	n := len(resp.Get(answer.Header))
	if n == 0 {
		return 0
	}
	return len(answer.Header) + min(n, base64.RawURLEncoding.EncodedLen(answer.MaxClaims))
}
