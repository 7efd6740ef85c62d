package channel

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// Shows which nodes are admitted, and how others are refused and counted.
func TestHandshakes(t *testing.T) {
	datadriven.RunTest(t, "testdata/handshakes.txt",
		func(t *testing.T, d *datadriven.TestData) string {
			s := newHandshakeScenario(t)
			for _, arg := range d.CmdArgs {
				s.set(t, arg.Key, strings.Join(arg.Vals, ","))
			}
			return s.play(t)
		})
}

// handshakeScenario has a dialling node, a listening node, and a third one that is only mentioned.
type handshakeScenario struct {
	members map[string]*member
	service *keys.PrivateKey
	expect  string
	dial    func(net.Conn) (*Conn, error)
}

func newHandshakeScenario(t *testing.T) *handshakeScenario {
	return &handshakeScenario{members: map[string]*member{
		"alice": newMember(t), "bob": newMember(t), "carol": newMember(t),
	}, service: newKey(t)}
}

func (s *handshakeScenario) set(t *testing.T, key, value string) {
	alice, bob, carol := s.members["alice"], s.members["bob"], s.members["carol"]
	switch key + "=" + value {
	case "expect=bob":
		s.expect = bob.key.ID()
	case "expect=carol":
		s.expect = carol.key.ID()
	case "alice-endorsed=own-key":
		alice.endorsed = endorse(t, alice.key, s.service)
	case "alice-endorsed=carols-key":
		alice.identity.Endorsed = nil
		s.dial = dialEndorsed(alice, certDER(t, endorse(t, carol.key, s.service)))
	case "alice-evidence=carols":
		s.members["alice"] = memberWith(t, alice.key, evidenceFor(carol.key))
	case "alice-evidence=noise":
		s.members["alice"] = memberWith(t, alice.key, []byte("noise"))
	case "alice-evidence=none":
		alice.identity.Certificate = plainCertificate(t, alice.key)
	case "bob-evidence=carols":
		s.members["bob"] = memberWith(t, bob.key, evidenceFor(carol.key))
	case "bob-admits=unknown":
		bob.admit = func(*Remote) error { return fmt.Errorf("looking for it: %w", ErrUnknown) }
	case "bob-admits=retired":
		bob.admit = func(*Remote) error { return ErrRetired }
	case "bob-admits=nobody":
		bob.admit = func(*Remote) error { return errors.New("not today") }
	case "alice-admits=retired":
		alice.admit = func(*Remote) error { return ErrRetired }
	case "bob=alice":
		s.members["bob"] = memberWith(t, alice.key, evidenceFor(alice.key))
	case "tls=1.2":
		s.dial = dialTLS(&tls.Config{
			Certificates: []tls.Certificate{alice.identity.Certificate},
			MaxVersion:   tls.VersionTLS12, NextProtos: []string{ALPN},
		})
	case "tls=no-certificate":
		s.dial = dialTLS(&tls.Config{NextProtos: []string{ALPN}})
	case "tls=http":
		s.dial = dialTLS(&tls.Config{
			Certificates: []tls.Certificate{alice.identity.Certificate},
			NextProtos:   []string{"http/1.1"},
		})
	case "tls=no-protocol":
		s.dial = dialTLS(&tls.Config{Certificates: []tls.Certificate{alice.identity.Certificate}})
	case "tls=two-certificates":
		two := alice.identity.Certificate
		two.Certificate = append([][]byte{two.Certificate[0]},
			carol.identity.Certificate.Certificate[0])
		s.dial = dialTLS(&tls.Config{
			Certificates: []tls.Certificate{two}, NextProtos: []string{ALPN},
		})
	case "tls=noise":
		s.dial = func(nc net.Conn) (*Conn, error) {
			_, _ = nc.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
			return nil, drainError(nc)
		}
	default:
		t.Fatalf("no such setting: %s=%s", key, value)
	}
}

func (s *handshakeScenario) play(t *testing.T) string {
	alice, bob := s.members["alice"], s.members["bob"]
	if s.dial == nil {
		s.dial = alice.dialer(s.expect, 1)
	}
	x, y := runHandshake(t, s.dial, bob)
	var out strings.Builder
	s.report(&out, "alice", alice, x)
	s.report(&out, "bob", bob, y)
	return out.String()
}

func (s *handshakeScenario) report(out *strings.Builder, name string, m *member,
	o handshakeResult) {
	var fault *Fault
	switch {
	case o.err == nil:
		r := o.conn.Remote()
		fmt.Fprintf(out, "%s: connected to %s, purpose %d", name, s.name(r.NodeID), r.Purpose)
		if r.Endorsed != nil {
			fmt.Fprintf(out, ", endorsed by the service: %v", r.EndorsedBy(serviceCert(s.service)))
		}
	case errors.As(o.err, &fault):
		fmt.Fprintf(out, "%s: %s", name, s.replaceIDs(fault.Error()))
	default:
		fmt.Fprintf(out, "%s: no connection", name)
	}
	for reason := range numReasons {
		if n := m.metrics.Dropped(reason); n > 0 {
			fmt.Fprintf(out, " (counted: %s %d)", reason, n)
		}
	}
	out.WriteByte('\n')
}

func (s *handshakeScenario) name(id string) string {
	for name, m := range s.members {
		if m.key.ID() == id {
			return name
		}
	}
	return "a stranger"
}

// replaceIDs replaces ids by names, since ids differ between runs.
func (s *handshakeScenario) replaceIDs(text string) string {
	for name, m := range s.members {
		text = strings.ReplaceAll(text, m.key.ID(), name)
	}
	for _, sign := range []string{
		"remote error", "connection reset", "broken pipe", "ended the connection",
	} {
		if strings.HasPrefix(text, "handshake: ") && strings.Contains(text, sign) {
			return "handshake: the other side ended it" // the text depends on the network's timing
		}
	}
	return text
}

// dialTLS returns a dialling side with its own TLS configuration, which stops after TLS.
func dialTLS(c *tls.Config) func(net.Conn) (*Conn, error) {
	return func(nc net.Conn) (*Conn, error) {
		c.InsecureSkipVerify = true
		client := tls.Client(nc, c)
		if err := client.Handshake(); err != nil {
			_ = nc.Close()
			return nil, err
		}
		return nil, drainError(client)
	}
}

// drainError reads until the other side ends the connection.
func drainError(nc net.Conn) error {
	var b [512]byte
	for {
		if _, err := nc.Read(b[:]); err != nil {
			return err
		}
	}
}

func plainCertificate(t *testing.T, key *keys.PrivateKey) tls.Certificate {
	text := fixture.Must(keys.NodeSelfCert(rand.Reader, key, "CN=plain", nil, window))(t)
	cert := pki.Parse(t, text)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA(), Leaf: cert}
}

func certDER(t testing.TB, text []byte) []byte {
	return pki.Parse(t, text).Raw
}

// endorse returns a node's certificate signed by a service.
func endorse(t testing.TB, node, service *keys.PrivateKey) []byte {
	csr := fixture.Must(keys.NodeCSR(rand.Reader, node, "CN=node", nil))(t)
	text := fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: service, Cert: serviceCert(service)}, window))(t)
	return text
}

func TestSlowHandshakeTimesOut(t *testing.T) {
	bob := newMember(t)
	bob.limits.HandshakeTimeout = 50 * time.Millisecond
	stop := make(chan struct{})
	defer close(stop)
	trickle := func(nc net.Conn) (*Conn, error) { // one byte at a time, for ever
		record := []byte{22, 3, 1, 2, 0}
		for i := 0; ; i++ {
			if _, err := nc.Write([]byte{record[i%len(record)]}); err != nil {
				return nil, err
			}
			select {
			case <-stop:
				return nil, errors.New("the listener has not given up")
			case <-time.After(time.Millisecond):
			}
			if i >= 4 && i < 1000 {
				record = []byte{0}
			}
		}
	}
	_, y := runHandshake(t, trickle, bob)
	bob.expectOneDrop(t, y.err, ReasonTimeout)
}

func TestSlowProofTimesOut(t *testing.T) {
	alice, bob := newMember(t), newMember(t)
	bob.limits.HandshakeTimeout = 100 * time.Millisecond
	_, y := runHandshake(t, alice.scriptedDialer(func(h *handshake, p *proofSession) error {
		var frame bytes.Buffer
		w := &frameWriter{w: &frame, splitAt: MaxEarlyFrame}
		if err := errors.Join(w.writeMessage(kindHello, p.ownHello.marshal()), w.flush()); err !=
			nil {
			return err
		}
		for _, b := range frame.Bytes() { // a valid greeting, but too slow
			if _, err := h.conn.tls.Write([]byte{b}); err != nil {
				return err
			}
			time.Sleep(10 * time.Millisecond) // the slowness under test
		}
		return nil
	}), bob)
	bob.expectOneDrop(t, y.err, ReasonTimeout)
}

func TestHandshakeEndsWithItsContext(t *testing.T) {
	bob := newMember(t)
	_, b := sockets(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		_, err := Accept(ctx, b, bob.config())
		done <- err
	}()
	cancel()
	fixture.Fails(t, <-done, context.Canceled, "ended with")
	for reason, n := range bob.metrics.Snapshot() {
		fixture.Equal(t, n, 0, "the node's own end was counted as", reason)
	}
}

func TestAnIdentityNeedsEvidence(t *testing.T) {
	for _, n := range []int{0, MaxEvidence + 1} {
		if _, err := NewIdentity(rand.Reader, newKey(t), make([]byte, n), window, nil); err == nil {
			t.Errorf("an identity with %d bytes of evidence", n)
		}
	}
	// of the allowed length, which fits into TLS
	large := memberWith(t, newKey(t), make([]byte, MaxEvidence))
	_, y := runHandshake(t, large.dialer("", 1), newMember(t))
	if got := faultReason(t, y.err); got != ReasonEvidence || !errors.Is(y.err, errNoEvidence) {
		t.Errorf("large evidence was not looked at: %v", y.err)
	}
}

func TestExpiredCertificatesStillIdentify(t *testing.T) {
	key := newKey(t)
	alice := memberWith(t, key, evidenceFor(key))
	alice.identity = fixture.Must(NewIdentity(rand.Reader, key, evidenceFor(key),
		keys.ValidForDays(time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC), 1), nil))(t)
	connected(t, alice, newMember(t))
}

// TestRefusalIdentifiesItsSender: a node that hears of its removal can tell whether that comes from
// its service.
func TestRefusalIdentifiesItsSender(t *testing.T) {
	service, other := newKey(t), newKey(t)
	for name, c := range map[string]struct {
		says error
		of   *keys.PrivateKey
		want bool
	}{
		"retired":         {ErrRetired, service, true},
		"unknown":         {ErrUnknown, service, true},
		"another reason":  {ErrForbidden, service, false},
		"another service": {ErrRetired, other, false},
		"of no service":   {ErrRetired, nil, false},
	} {
		bob := newMember(t)
		bob.admit = func(*Remote) error { return c.says }
		if c.of != nil {
			bob.endorsed = endorse(t, bob.key, c.of)
		}
		dialed, _ := runHandshake(t, newMember(t).dialer("", 1), bob)
		var f *Fault
		if !errors.As(dialed.err, &f) || f.PeerReason != AdmissionReason(c.says) ||
			f.RefusedBy.NodeID != bob.key.ID() || f.RefusedBy.EndorsedBy(serviceCert(service)) !=
			c.want {
			t.Errorf("%s: %+v", name, dialed.err)
		}
	}
	stolen := certDER(t, endorse(t, newKey(t), service))
	if r := (&Remote{NodeID: other.ID()}); r.setEndorsed(stolen) == nil || r.Endorsed != nil {
		t.Error("the certificate of another node counts")
	}
}
