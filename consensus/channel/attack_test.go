package channel

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"net"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// halfway returns a dialling side that has finished TLS. It has the node's key, so everything so
// far is genuine, and the test continues.
func (m *member) halfway(nc net.Conn) (*handshake, error) {
	limits := m.limits.withDefaults()
	b := newBatch(nc, limits.Stall)
	h := &handshake{cfg: m.config(), dialer: true, purpose: 1, remote: &Remote{Dialed: true}}
	h.conn = &Conn{remote: h.remote, batch: b, limits: limits}
	return h, h.tls(nc, b, limits.Handshake)
}

// script returns a dialling side that sends messages of the test after TLS.
func (m *member) script(say func(*handshake, *party) error) func(net.Conn) (*Conn, error) {
	return func(nc net.Conn) (*Conn, error) {
		defer func() { _ = nc.Close() }()
		h, err := m.halfway(nc)
		if err != nil {
			return nil, err
		}
		cs := h.conn.tls.ConnectionState()
		p, err := newParty(&cs, &m.identity, h.remote)
		if err != nil {
			return nil, err
		}
		p.purpose = 1
		if p.mine, err = newHello(1); err != nil {
			return nil, err
		}
		if err := say(h, p); err != nil {
			return nil, err
		}
		return nil, drainError(h.conn.tls)
	}
}

// greet exchanges challenges correctly.
func greet(h *handshake, p *party) error {
	if err := h.send(kindHello, p.mine.marshal()); err != nil {
		return err
	}
	return h.greeted(p)
}

// sendProof makes a proof after the test has changed its content.
func sendProof(tamper func(*party)) func(*handshake, *party) error {
	return func(h *handshake, p *party) error {
		if err := greet(h, p); err != nil {
			return err
		}
		tamper(p)
		mine, err := p.prove(&h.cfg.Identity)
		if err != nil {
			return err
		}
		return h.send(kindProof, mine.marshal())
	}
}

// dialEndorsed sends a certificate that Identity would refuse to send.
func dialEndorsed(m *member, der []byte) func(net.Conn) (*Conn, error) {
	return m.script(func(h *handshake, p *party) error {
		if err := greet(h, p); err != nil {
			return err
		}
		s := p.statement(true, m.key.Public(), der)
		sig, err := m.key.SignDigestDER(rand.Reader, s.digest())
		if err != nil {
			return err
		}
		return h.send(kindProof, (&proof{signature: sig, endorsed: der}).marshal())
	})
}

func TestProofsThatProveNothing(t *testing.T) {
	alice, bob := newMember(t), newMember(t)
	var recorded []byte // a genuine proof from alice to bob, on an earlier connection
	_, y := meet(t, alice.script(func(h *handshake, p *party) error {
		if err := greet(h, p); err != nil {
			return err
		}
		mine, err := p.prove(&h.cfg.Identity)
		if err != nil {
			return err
		}
		recorded = mine.marshal()
		if err := h.send(kindProof, recorded); err != nil {
			return err
		}
		_, err = h.receive(kindProof)
		return err
	}), bob)
	fixture.Check(t, y.err, "the genuine proof was refused")
	_ = y.conn.Close()

	send := func(b []byte) func(*handshake, *party) error {
		return func(h *handshake, p *party) error {
			if err := greet(h, p); err != nil {
				return err
			}
			return h.send(kindProof, b)
		}
	}
	for _, c := range []struct {
		name string
		say  func(*handshake, *party) error
		want Reason
	}{
		{"replayed from another connection", send(recorded), ReasonUnproven},
		{"exporter of another connection", sendProof(func(p *party) { p.exporter = make([]byte, exporterSize) }), ReasonUnproven},
		{"answer to another challenge", sendProof(func(p *party) { p.other.challenge[0] ^= 1 }), ReasonUnproven},
		{"in the listener's role", sendProof(func(p *party) { p.dialer = false }), ReasonUnproven},
		{"for another purpose", sendProof(func(p *party) { p.purpose = 2 }), ReasonUnproven},
		{"as another node", sendProof(func(p *party) { p.id[0] ^= 1 }), ReasonUnproven},
		{"to another node", sendProof(func(p *party) { p.otherID[0] ^= 1 }), ReasonUnproven},
		{"empty", send(nil), ReasonMalformed},
		{"without a signature", send([]byte{0, 0}), ReasonMalformed},
		{"signature longer than the frame", send([]byte{100, 0, 1, 2}), ReasonMalformed},
		{"another message instead", func(h *handshake, p *party) error {
			if err := greet(h, p); err != nil {
				return err
			}
			return h.send(kindHello, p.mine.marshal())
		}, ReasonMalformed},
		{"a message of the application instead", func(h *handshake, p *party) error { return h.send(1, []byte("raft")) }, ReasonMalformed},
		{"a greeting of another version", func(h *handshake, p *party) error {
			b := p.mine.marshal()
			b[0] = 9
			return h.send(kindHello, b)
		}, ReasonMalformed},
		{"an early frame that is too long", func(h *handshake, p *party) error {
			return h.send(kindHello, make([]byte, MaxEarlyFrame+1))
		}, ReasonOversize},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := bob.metrics.Dropped(c.want)
			_, y := meet(t, alice.script(c.say), bob)
			if got := reasonOf(t, y.err); got != c.want || bob.metrics.Dropped(c.want) != before+1 {
				t.Errorf("%v, counted %d times; want %v once", y.err,
					bob.metrics.Dropped(c.want)-before, c.want)
			}
		})
	}
}

// TestReflection: a hostile listener has its own certificate and answers with the dialling side's
// own bytes.
func TestReflection(t *testing.T) {
	for _, c := range []struct {
		name string
		play func(h *handshake) error
	}{
		{"challenge", func(h *handshake) error {
			b, err := h.receive(kindHello)
			if err != nil {
				return err
			}
			return h.send(kindHello, b)
		}},
		{"proof", func(h *handshake) error {
			if _, err := h.receive(kindHello); err != nil {
				return err
			}
			mine, err := newHello(0)
			if err != nil {
				return err
			}
			if err := h.send(kindHello, mine.marshal()); err != nil {
				return err
			}
			b, err := h.receive(kindProof)
			if err != nil {
				return err
			}
			return h.send(kindProof, b)
		}},
		{"frame", func(h *handshake) error {
			b, err := h.receive(kindHello)
			if err != nil {
				return err
			}
			h.conn.out.direction = 0 // as the dialling side sent it
			return h.send(kindHello, b)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			alice, evil := newMember(t), newMember(t)
			a, b := sockets(t)
			go func() {
				limits := evil.limits.withDefaults()
				batch := newBatch(b, limits.Stall)
				h := &handshake{cfg: evil.config(), remote: &Remote{}}
				h.conn = &Conn{remote: h.remote, batch: batch, limits: limits}
				if h.tls(b, batch, limits.Handshake) == nil {
					_ = c.play(h)
				}
			}()
			_, err := alice.dialer("", 1)(a)
			alice.droppedOnce(t, err, ReasonReflected)
		})
	}
}

// An admitted peer sends wrong frames.
func TestFramesThatAreRefused(t *testing.T) {
	// begun sends three bytes of nine, and then this frame.
	begun := func(kind byte, payload []byte) func(*Conn) error {
		return func(c *Conn) error {
			err := c.out.frame(1|more, []byte{9, 0, 0, 0, 0, 0, 0, 0}, make([]byte, 3))
			return errors.Join(err, c.out.frame(kind, nil, payload))
		}
	}
	for _, c := range []struct {
		name string
		send func(*Conn) error
		want Reason
	}{
		{"a counter used before", func(c *Conn) error { c.out.next--; return c.Write(1, nil) }, ReasonReplayed},
		{"a counter ahead", func(c *Conn) error { c.out.next++; return c.Write(1, nil) }, ReasonGap},
		{"the other direction", func(c *Conn) error { c.out.direction ^= fromListener; return c.Write(1, nil) }, ReasonReflected},
		{"a length above the limit", func(c *Conn) error {
			c.out.buf = append(c.out.buf, 0xff, 0xff, 0xff, 0xff, 1)
			c.out.buf = append(c.out.buf, byte(c.out.next), 0, 0, 0, 0, 0, 0, 0)
			return nil
		}, ReasonOversize},
		{"a message above the limit", func(c *Conn) error { c.out.splitAt = 1 << 10; return c.Write(1, make([]byte, 70<<10)) }, ReasonOversize},
		{"a frame above the limit", func(c *Conn) error { c.out.splitAt = 1 << 20; return c.Write(1, make([]byte, 70<<10)) }, ReasonOversize},
		{"no kind", func(c *Conn) error { return c.out.frame(0, nil, nil) }, ReasonMalformed},
		{"a reserved kind", func(c *Conn) error { return c.out.frame(kindHello, nil, nil) }, ReasonMalformed},
		{"a long message without a length", func(c *Conn) error { return c.out.frame(1|more, nil, make([]byte, 8)) }, ReasonMalformed},
		{"a long message that is short", func(c *Conn) error {
			return c.out.frame(1|more, []byte{3, 0, 0, 0, 0, 0, 0, 0}, make([]byte, 3))
		}, ReasonMalformed},
		{"an interleaved kind", begun(2, make([]byte, 6)), ReasonMalformed},
		{"an empty continuation", begun(1|more, nil), ReasonMalformed},
		{"a message that does not end", begun(1|more, make([]byte, 6)), ReasonMalformed},
	} {
		t.Run(c.name, func(t *testing.T) {
			alice, bob := newMember(t), newMember(t)
			dialed, accepted := connected(t, alice, bob)
			accepted.Limit(64 << 10)
			fixture.Check(t, c.send(dialed))
			fixture.Check(t, dialed.Flush())
			_, _, err := accepted.Read()
			bob.droppedOnce(t, err, c.want)
		})
	}
}

func serviceCert(key *keys.PrivateKey) *x509.Certificate {
	text, err := keys.ServiceCert(rand.Reader, key,
		"CN=Service", keys.Days(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 10))
	if err != nil {
		panic(err)
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		panic(err)
	}
	return cert
}
