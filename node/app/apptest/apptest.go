// Package apptest runs an application in Go inside a test, with a node's own routing,
// authentication and store. Each write commits at once. The test chooses the callers and the time:
//
//	service := apptest.New(t, build)
//	response := service.User("alice", nil).Call("PUT", "/app/notes/1", `{"text": "hello"}`)
//	service.AdvanceTime(time.Hour)
package apptest

import (
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"concordat/node/app"
	"concordat/node/tools/develop/testbed"
)

type (
	// Request is a request with headers, or with a signature.
	Request = testbed.Request
	// Response has Status, Headers, Body, and the Claims that the handler set.
	Response = testbed.Response
	// JobRun is one run of a scheduled job.
	JobRun = testbed.JobRun
)

// Service is an application on an empty ledger. Only the test's own goroutine may use it.
type Service struct {
	t   testing.TB
	bed *testbed.Service
}

// New starts an application, which ends with the test. build is the argument of app.Main.
func New(t testing.TB, build func(*app.App) error) *Service {
	t.Helper()
	bed, err := testbed.Start(t.Context(), testbed.Config{
		Native: app.Build(build), Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	s := &Service{t, bed}
	s.check(err)
	t.Cleanup(func() { s.check(bed.Close()) })
	return s
}

func (s *Service) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Certificate returns the service's certificate in PEM, under which its receipts are valid.
func (s *Service) Certificate() []byte { return s.bed.Certificate() }

// Now returns the service's time. It begins at 2026-01-01T00:00Z, and stands still.
func (s *Service) Now() time.Time { return s.bed.Now() }

// SetTime moves the clock. On the way each job runs at its own time, and events expire.
func (s *Service) SetTime(to time.Time) []JobRun {
	s.t.Helper()
	runs, err := s.bed.SetTime(to)
	s.check(err)
	return runs
}

// AdvanceTime is SetTime from now on. With 0 it runs the jobs that are due.
func (s *Service) AdvanceTime(d time.Duration) []JobRun {
	s.t.Helper()
	return s.SetTime(s.Now().Add(d))
}

// Deploy replaces the application with another version, and keeps the state. Each job that has
// failed then runs at once. It returns those runs.
func (s *Service) Deploy(build func(*app.App) error) []JobRun {
	s.t.Helper()
	runs, err := s.bed.Deploy(testbed.Config{Native: app.Build(build)})
	s.check(err)
	return runs
}

// Caller is a client. It has the fields ID and Account, and for a token Authorization.
type Caller struct {
	*testbed.Caller
	service *Service
}

// Anonymous returns a caller without credentials.
func (s *Service) Anonymous() *Caller { return &Caller{&testbed.Caller{}, s} }

// User registers a user. data is stored as JSON, and may be nil. A name keeps its certificate.
func (s *Service) User(name string, data any) *Caller {
	s.t.Helper()
	return s.wrapCaller(s.bed.User(name, s.encodeData(data)))
}

// Member does the same for an active member.
func (s *Service) Member(name string, data any) *Caller {
	s.t.Helper()
	return s.wrapCaller(s.bed.Member(name, s.encodeData(data)))
}

// OrgCaller returns a caller for app.OrgCert, with the subject CN=commonName. The organisation gets
// an authority. Each call issues a new certificate, as a renewal does.
func (s *Service) OrgCaller(organisation, commonName string) *Caller {
	s.t.Helper()
	return s.wrapCaller(s.bed.OrgCaller(organisation, commonName))
}

// Token returns the bearer of a token with these claims, and makes the service trust its issuer.
// Without iss that is https://issuer.example. Without exp the token does not expire.
func (s *Service) Token(claims map[string]any) *Caller {
	s.t.Helper()
	return s.wrapCaller(s.bed.Token(claims))
}

func (s *Service) wrapCaller(c *testbed.Caller, err error) *Caller {
	s.t.Helper()
	s.check(err)
	return &Caller{c, s}
}

func (s *Service) encodeData(data any) []byte {
	s.t.Helper()
	if data == nil {
		return nil
	}
	text, err := json.Marshal(data)
	s.check(err)
	return text
}

// Call sends a request. target begins with /app, and body is JSON or "".
func (c *Caller) Call(method, target, body string) *Response {
	c.service.t.Helper()
	r := Request{Method: method, Target: target, Body: []byte(body)}
	if body != "" {
		r.Headers = map[string]string{"content-type": "application/json"}
	}
	return c.Do(r)
}

// Do sends any request. It repeats one that gets a 202 while past transactions are read.
func (c *Caller) Do(r Request) *Response {
	c.service.t.Helper()
	response, err := c.service.bed.Call(c.Caller, r)
	c.service.check(err)
	return response
}

// Events returns the values of the events that are kept for the caller's account, oldest first.
func (c *Caller) Events() []json.RawMessage {
	c.service.t.Helper()
	values, err := c.service.bed.Events(c.Caller)
	c.service.check(err)
	return values
}
