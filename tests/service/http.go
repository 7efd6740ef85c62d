package service

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/fixture"
)

// HTTP returns a client that trusts only the service and follows no redirections. It has the
// certificate of a user or member, or none. change, if given, changes its connections.
func (s *Service) HTTP(who string, change ...func(*http.Transport)) *http.Client {
	s.Helper()
	var identity []tls.Certificate
	if who != "" {
		identity = append(identity,
			*fixture.Must(client.Identity(s.Read(who+"_cert.pem"), s.Read(who+"_privk.pem")))(s))
	}
	return HTTP(s, s.Cert(), identity, change...)
}

// HTTP does the same with the certificate of a service.
func HTTP(t testing.TB, service []byte, identity []tls.Certificate,
	change ...func(*http.Transport)) *http.Client {
	t.Helper()
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(service) {
		t.Fatalf("%q is no certificate of a service", service)
	}
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: identity},
	}
	for _, f := range change {
		f(transport)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{
		Timeout: Timeout, Transport: transport, CheckRedirect: func(*http.Request,
			[]*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
}

// ServedCert returns the certificate that an address shows.
func ServedCert(t testing.TB, address string) *x509.Certificate {
	t.Helper()
	c, err := tls.Dial("tcp", strings.TrimPrefix(address, "https://"),
		&tls.Config{InsecureSkipVerify: true})
	fixture.Check(t, err)
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}

// SendRaw sends bytes on a connection of its own, and returns the node's response as it came.
func SendRaw(t testing.TB, url, request string) string {
	t.Helper()
	c, err := tls.Dial("tcp", strings.TrimPrefix(url, "https://"),
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
	fixture.Check(t, err)
	defer c.Close()
	fixture.Check(t, c.SetDeadline(time.Now().Add(Timeout)))
	_, err = io.WriteString(c, request)
	fixture.Check(t, err)
	var got bytes.Buffer
	resp, err := http.ReadResponse(bufio.NewReader(io.TeeReader(c, &got)), nil)
	fixture.Check(t, err)
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	fixture.Check(t, err)
	return got.String()
}

// Reply is a response to be checked.
type Reply struct {
	t      testing.TB
	What   string // the request
	Status int
	Header http.Header
	Body   string
}

// Send sends one request. It also works while the test cleans up.
func Send(t testing.TB, c *http.Client, method, url string, header http.Header,
	body string) *Reply {
	t.Helper()
	req, err := http.NewRequestWithContext(context.Background(), method, url,
		strings.NewReader(body))
	fixture.Check(t, err)
	for name, values := range header {
		req.Header[name] = values
	}
	resp, err := c.Do(req)
	fixture.Check(t, err, method, url)
	defer resp.Body.Close()
	got := fixture.Must(io.ReadAll(resp.Body))(t, method, url)
	return NewReply(t, method+" "+url, resp.StatusCode, resp.Header, string(got))
}

// NewReply returns a response that came in another way.
func NewReply(t testing.TB, what string, status int, header http.Header, body string) *Reply {
	return &Reply{t, what, status, header, body}
}

// TxID returns the transaction that the response names, zero if it names none.
func (r *Reply) TxID() ledger.TxID {
	id, _ := ledger.ParseTxID(r.Header.Get(client.TxIDHeader))
	return id
}

// Must ends the test unless the status is this one.
func (r *Reply) Must(status int) *Reply {
	r.t.Helper()
	if r.Status != status {
		r.t.Fatalf("%s: got %d %s, want %d", r.What, r.Status, r.Body, status)
	}
	return r
}

// Text checks the body.
func (r *Reply) Text(want string) *Reply {
	r.t.Helper()
	fixture.Equal(r.t, r.Body, want, r.What, r.Status)
	return r
}

// IsJSON checks that the body is this JSON, with members in any order.
func (r *Reply) IsJSON(document string) *Reply {
	r.t.Helper()
	var want any
	fixture.Decode(r.t, []byte(document), &want)
	fixture.DeepEqual(r.t, r.Value(), want, r.What, r.Body, document)
	return r
}

// HasHeader checks a header.
func (r *Reply) HasHeader(name, value string) *Reply {
	r.t.Helper()
	fixture.Equal(r.t, r.Header.Get(name), value, r.What, name)
	return r
}

// Contains checks for words in the body.
func (r *Reply) Contains(words ...string) *Reply {
	r.t.Helper()
	return r.expectWords(r.Body, words)
}

func (r *Reply) expectWords(text string, words []string) *Reply {
	r.t.Helper()
	for _, w := range words {
		fixture.Contains(r.t, text, w)
	}
	return r
}

// DecodeJSON reads the body as JSON.
func (r *Reply) DecodeJSON(v any) *Reply {
	r.t.Helper()
	if err := json.Unmarshal([]byte(r.Body), v); err != nil {
		r.t.Fatalf("%s: %d, %v in %.600q", r.What, r.Status, err, r.Body)
	}
	return r
}

// Value returns a value inside JSON, nil if it is not there.
func (r *Reply) Value(path ...string) (v any) {
	r.t.Helper()
	r.DecodeJSON(&v)
	for _, name := range path {
		m, _ := v.(map[string]any)
		v = m[name]
	}
	return v
}

// Str returns a text inside JSON, "" if it is not there.
func (r *Reply) Str(path ...string) string {
	r.t.Helper()
	s, _ := r.Value(path...).(string)
	return s
}

// Failure is the body of an error.
type Failure struct {
	Code, Message string
	Details       []struct {
		AuthPolicy    string `json:"auth_policy"`
		Code, Message string
		Trace         string
	}
}

// Failure returns the error that the body is, or nothing.
func (r *Reply) Failure() Failure {
	var body struct{ Error Failure }
	_ = json.Unmarshal([]byte(r.Body), &body) // not every response is an error
	return body.Error
}

// Refused checks for an error, and for words in its message or details.
func (r *Reply) Refused(status int, code string, words ...string) *Reply {
	r.t.Helper()
	e := r.Failure()
	text := e.Message
	for _, d := range e.Details {
		text += "\n" + d.AuthPolicy + ": " + d.Message
	}
	if r.Status != status || e.Code != code {
		r.t.Errorf("%s: got %d %s %q, want %d %s", r.What, r.Status, e.Code, text, status, code)
	}
	return r.expectWords(text, words)
}

// Fails checks for an error with exactly this message.
func (r *Reply) Fails(status int, code, message string) *Reply {
	r.t.Helper()
	if e := r.Failure(); r.Status != status || e.Code != code || e.Message != message {
		r.t.Errorf("%s: got %d %s, want %d %s %q", r.What, r.Status, r.Body, status, code, message)
	}
	return r
}

// Failed checks for an error of an application.
func (r *Reply) Failed(message string) *Reply {
	r.t.Helper()
	return r.Fails(http.StatusInternalServerError, "InternalError", message)
}

// Unauthorized checks for a 401 of one policy.
func (r *Reply) Unauthorized(policy, message string) *Reply {
	r.t.Helper()
	const code = "InvalidAuthenticationInfo"
	r.Refused(http.StatusUnauthorized, code)
	if d := r.Failure().Details; len(d) != 1 || d[0].AuthPolicy != policy ||
		d[0].Message != message || d[0].Code != code {
		r.t.Errorf("%s: details %+v, want %s: %q", r.What, d, policy, message)
	}
	return r
}

// HasValue checks a value inside JSON.
func (r *Reply) HasValue(want any, path ...string) *Reply {
	r.t.Helper()
	if got := r.Value(path...); !reflect.DeepEqual(got, want) && (got != nil || want != "") {
		r.t.Errorf("%s: got %v at %s, want %v; in %.600s", r.What, got, path, want, r.Body)
	}
	return r
}
