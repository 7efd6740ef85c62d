package channel

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// evidence of the tests' platform is the report data alone.
type evidence [64]byte

func (e evidence) Binding() [64]byte { return e }

var errNoEvidence = errors.New("not what this platform writes")

func verifyEvidence(ext []byte) (Claims, error) {
	if len(ext) != 64 {
		return nil, errNoEvidence
	}
	return evidence(ext), nil
}

type member struct {
	key      *keys.PrivateKey
	identity Identity
	endorsed []byte
	metrics  Metrics
	admit    func(*Remote) error
	limits   Limits
}

var window = keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365)

func newKey(t testing.TB) *keys.PrivateKey {
	t.Helper()
	return pki.Key(t)
}

func evidenceFor(key *keys.PrivateKey) []byte {
	var e evidence
	sum := sha256.Sum256(key.SPKI())
	copy(e[:], sum[:])
	return e[:]
}

func newMember(t testing.TB) *member {
	t.Helper()
	key := newKey(t)
	return memberWith(t, key, evidenceFor(key))
}

func memberWith(t testing.TB, key *keys.PrivateKey, ev []byte) *member {
	t.Helper()
	m := &member{key: key, admit: func(*Remote) error { return nil }}
	m.identity = fixture.Must(NewIdentity(rand.Reader, key, ev, window, func() []byte {
		return m.endorsed
	}))(t)
	return m
}

func (m *member) config() *Config {
	return &Config{
		Identity: m.identity, Evidence: verifyEvidence, Metrics: &m.metrics, Limits: m.limits,
		Admit: func(r *Remote) error { return m.admit(r) },
	}
}

// sockets returns a connected pair over loopback.
func sockets(t testing.TB) (dialed, accepted net.Conn) {
	t.Helper()
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer func() { _ = l.Close() }()
	dialed = fixture.Must(net.Dial("tcp", l.Addr().String()))(t)
	accepted = fixture.Must(l.Accept())(t)
	t.Cleanup(func() { _, _ = dialed.Close(), accepted.Close() })
	return dialed, accepted
}

// handshakeResult is the result of one side of a handshake.
type handshakeResult struct {
	conn *Conn
	err  error
}

// runHandshake runs both sides. dial may be any function that uses a connection.
func runHandshake(t testing.TB, dial func(net.Conn) (*Conn, error), listener *member) (dialed,
	accepted handshakeResult) {
	t.Helper()
	a, b := sockets(t)
	done := make(chan handshakeResult, 1)
	go func() {
		c, err := Accept(context.Background(), b, listener.config())
		done <- handshakeResult{c, err}
	}()
	dialed.conn, dialed.err = dial(a)
	accepted = <-done
	return dialed, accepted
}

// dialer returns a correct dialling side.
func (m *member) dialer(expect string, purpose byte) func(net.Conn) (*Conn, error) {
	return func(nc net.Conn) (*Conn, error) {
		return Dial(context.Background(), nc, m.config(), expect, purpose)
	}
}

// connected makes a valid connection.
func connected(t testing.TB, a, b *member) (dialed, accepted *Conn) {
	t.Helper()
	x, y := runHandshake(t, a.dialer("", 1), b)
	if x.err != nil || y.err != nil {
		t.Fatalf("no connection: %v, %v", x.err, y.err)
	}
	return x.conn, y.conn
}

// faultReason returns the reason of a fault; any other error fails the test.
func faultReason(t testing.TB, err error) Reason {
	t.Helper()
	var f *Fault
	if !errors.As(err, &f) {
		t.Fatalf("%v is not a fault of the other side", err)
	}
	return f.Reason
}

// expectOneDrop checks the reason of a fault, and that it is counted once.
func (m *member) expectOneDrop(t testing.TB, err error, want Reason) {
	t.Helper()
	fixture.Equal(t, faultReason(t, err), want, err)
	fixture.Equal(t, m.metrics.Dropped(want), 1, "counted")
}
