package testbed

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/proof"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/server"
)

// Request is a request to the application.
type Request struct {
	// Target is the path, with /app, and the query.
	Method, Target string
	Headers        map[string]string
	Body           []byte
	// Signed sends the body in a COSE_Sign1 of the caller, for the policy user_cose_sign1.
	Signed bool
}

// Response is what a client gets.
type Response struct {
	Status int
	// Headers have their names in lower case.
	Headers map[string]string
	Body    []byte
	// Claims is the digest that the handler bound to its transaction; zero for none.
	Claims ledger.Digest

	// A host sees these.
	requestBytes, wireBytes int
	countedAs               string
}

const (
	// historyTimeout bounds the wait for the index and for past transactions.
	historyTimeout = 10 * time.Second
	pollInterval   = time.Millisecond
)

// Call sends a request. After a 202 with retry-after that wrote nothing it sends it again, as
// clients do while a node reads its ledger.
func (s *Service) Call(c *Caller, r Request) (*Response, error) {
	t := s.trace
	s.hasServed = true
	if t == nil {
		return s.callUntilReady(c, r)
	}
	step := fmt.Sprintf("request %d, %s %.200s", len(t.outcomes)+1, r.Method, r.Target)
	defer t.during(step)()
	response, err := s.callUntilReady(c, r)
	if err == nil {
		t.outcomes = append(t.outcomes, newOutcome(step, response))
	}
	return response, err
}

func (s *Service) callUntilReady(c *Caller, r Request) (*Response, error) {
	deadline := time.Now().Add(historyTimeout)
	for s.indexLags() && time.Now().Before(deadline) {
		time.Sleep(pollInterval)
	}
	for backoff := pollInterval; ; backoff *= 2 {
		before := s.ledger.Last()
		response, err := s.send(c, r)
		if err != nil {
			return nil, err
		}
		pending := response.Status == http.StatusAccepted && response.Headers["retry-after"] != ""
		if !pending || s.ledger.Last() != before || time.Until(deadline) < backoff {
			s.trace.noteExchange(c, response)
			return response, s.noteEvents()
		}
		time.Sleep(backoff)
	}
}

func (s *Service) indexLags() bool {
	return slices.ContainsFunc(s.ledger.index.Watermarks(), func(w index.Watermark) bool {
		return w.Through < s.ledger.Committed().Seqno
	})
}

func (s *Service) send(c *Caller, r Request) (*Response, error) {
	request, err := s.buildRequest(c, r)
	if err != nil {
		return nil, err
	}
	var out server.Response
	out.Reset()
	s.ledger.lastClaims = ledger.Digest{}
	counted := s.countAnswers()
	s.frontend.Handle(s.ctx, server.NewSession(&server.Interface{}, "", c.certDER), request, &out)
	for out.Later != nil {
		later := out.Later
		out.Later = nil
		later(&out)
	}
	if out.Lease != nil {
		defer out.Lease.Release()
	}
	s.ledger.sizes.endRun(request, &out)
	if out.Stream != nil {
		return nil, errors.New("a test cannot read a stream: ask for JSON")
	}
	response := &Response{Status: out.Status, Headers: map[string]string{}}
	if answer.HasBody(r.Method, out.Status) {
		response.Body = out.Body
	}
	for _, f := range out.Fields {
		response.Headers[f.Name] = f.Value
	}
	if s.trace != nil {
		s.measure(response, request, &out, counted)
	}
	response.Claims, err = s.handlerClaims(out.Get(answer.Header))
	return response, errors.Join(err, s.ctx.Err())
}

func (s *Service) buildRequest(c *Caller, r Request) (_ *server.Request, err error) {
	if !strings.HasPrefix(r.Target, "/") || strings.ContainsAny(r.Target, " \t\r\n") {
		return nil, fmt.Errorf("the path %q must begin with /app, and be percent-encoded", r.Target)
	}
	headers := map[string]string{"host": "localhost"}
	if c.Authorization != "" {
		headers["authorization"] = c.Authorization
	}
	for name, value := range r.Headers {
		headers[strings.ToLower(name)] = value
	}
	if r.Signed {
		headers["content-type"] = "application/cose"
		if r.Body, err = c.signRequest(r, s.Now()); err != nil {
			return nil, err
		}
	}
	if len(r.Body) > 0 {
		headers["content-length"] = strconv.Itoa(len(r.Body))
	}
	request := &server.Request{Method: r.Method, Target: r.Target, Proto: "HTTP/1.1", Body: r.Body}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		request.Fields = append(request.Fields, server.Field{Name: name, Value: headers[name]})
	}
	return request, nil
}

func (c *Caller) signRequest(r Request, now time.Time) ([]byte, error) {
	if c.key == nil {
		return nil, errors.New("this caller has no key: sign the request as a user")
	}
	header := cose.RequestHeader{
		Kid: c.ID, CreatedAt: cose.UnixSeconds(now), Method: r.Method, Target: r.Target,
	}
	return cose.SignUser(rand.Reader, c.key, header, r.Body)
}

// handlerClaims returns the handler's own digest. A provable endpoint has it inside its proof.
func (s *Service) handlerClaims(proofHeader string) (ledger.Digest, error) {
	if proofHeader == "" {
		return s.ledger.lastClaims, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(proofHeader)
	if err != nil {
		return ledger.Digest{}, err
	}
	claims, err := proof.ParseClaims(text)
	if err != nil {
		return ledger.Digest{}, err
	}
	return claims.AppClaims, nil
}
