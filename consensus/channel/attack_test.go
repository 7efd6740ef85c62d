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

// dialUpToTLS returns a dialling side that has finished TLS. It has the node's key, so everything
// so far is genuine, and the test continues.
func (m *member) dialUpToTLS(nc net.Conn) (*handshake, error) {
	limits := m.limits.withDefaults()
	b := newBufferedConn(nc, limits.WriteTimeout)
	h := &handshake{cfg: m.config(), dialer: true, purpose: 1, remote: &Remote{Dialed: true}}
	h.conn = &Conn{remote: h.remote, buffered: b, limits: limits}
	return h, h.runTLS(nc, b, limits.HandshakeTimeout)
}

// scriptedDialer returns a dialling side that sends messages of the test after TLS.
func (m *member) scriptedDialer(say func(*handshake,
	*proofSession) error) func(net.Conn) (*Conn, error) {
	return func(nc net.Conn) (*Conn, error) {
		defer func() { _ = nc.Close() }()
		h, err := m.dialUpToTLS(nc)
		if err != nil {
			return nil, err
		}
		cs := h.conn.tls.ConnectionState()
		p, err := newProofSession(&cs, &m.identity, h.remote)
		if err != nil {
			return nil, err
		}
		p.purpose = 1
		if p.ownHello, err = newHello(1); err != nil {
			return nil, err
		}
		if err := say(h, p); err != nil {
			return nil, err
		}
		return nil, drainError(h.conn.tls)
	}
}

// exchangeHellos exchanges challenges correctly.
func exchangeHellos(h *handshake, p *proofSession) error {
	if err := h.sendMessage(kindHello, p.ownHello.marshal()); err != nil {
		return err
	}
	return h.receiveHello(p)
}

// sendProof makes a proof after the test has changed its content.
func sendProof(tamper func(*proofSession)) func(*handshake, *proofSession) error {
	return func(h *handshake, p *proofSession) error {
		if err := exchangeHellos(h, p); err != nil {
			return err
		}
		tamper(p)
		mine, err := p.signProof(&h.cfg.Identity)
		if err != nil {
			return err
		}
		return h.sendMessage(kindProof, mine.marshal())
	}
}

// dialEndorsed sends a certificate that Identity would refuse to send.
func dialEndorsed(m *member, der []byte) func(net.Conn) (*Conn, error) {
	return m.scriptedDialer(func(h *handshake, p *proofSession) error {
		if err := exchangeHellos(h, p); err != nil {
			return err
		}
		s := p.buildStatement(true, m.key.Public(), der)
		sig, err := m.key.SignDigestDER(rand.Reader, s.digest())
		if err != nil {
			return err
		}
		return h.sendMessage(kindProof, (&keyProof{signature: sig, endorsed: der}).marshal())
	})
}

func TestInvalidProofsAreRefused(t *testing.T) {
	alice, bob := newMember(t), newMember(t)
	var recorded []byte // a genuine proof from alice to bob, on an earlier connection
	_, y := runHandshake(t, alice.scriptedDialer(func(h *handshake, p *proofSession) error {
		if err := exchangeHellos(h, p); err != nil {
			return err
		}
		mine, err := p.signProof(&h.cfg.Identity)
		if err != nil {
			return err
		}
		recorded = mine.marshal()
		if err := h.sendMessage(kindProof, recorded); err != nil {
			return err
		}
		_, err = h.receiveMessage(kindProof)
		return err
	}), bob)
	fixture.Check(t, y.err, "the genuine proof was refused")
	_ = y.conn.Close()

	send := func(b []byte) func(*handshake, *proofSession) error {
		return func(h *handshake, p *proofSession) error {
			if err := exchangeHellos(h, p); err != nil {
				return err
			}
			return h.sendMessage(kindProof, b)
		}
	}
	for _, c := range []struct {
		name string
		say  func(*handshake, *proofSession) error
		want Reason
	}{
		{"replayed from another connection", send(recorded), ReasonUnproven},
		{"exporter of another connection", sendProof(func(p *proofSession) { p.exporter = make([]byte, exporterSize) }), ReasonUnproven},
		{"answer to another challenge", sendProof(func(p *proofSession) { p.peerHello.challenge[0] ^= 1 }), ReasonUnproven},
		{"in the listener's role", sendProof(func(p *proofSession) { p.dialer = false }), ReasonUnproven},
		{"for another purpose", sendProof(func(p *proofSession) { p.purpose = 2 }), ReasonUnproven},
		{"as another node", sendProof(func(p *proofSession) { p.id[0] ^= 1 }), ReasonUnproven},
		{"to another node", sendProof(func(p *proofSession) { p.peerID[0] ^= 1 }), ReasonUnproven},
		{"empty", send(nil), ReasonMalformed},
		{"without a signature", send([]byte{0, 0}), ReasonMalformed},
		{"signature longer than the frame", send([]byte{100, 0, 1, 2}), ReasonMalformed},
		{"another message instead", func(h *handshake, p *proofSession) error {
			if err := exchangeHellos(h, p); err != nil {
				return err
			}
			return h.sendMessage(kindHello, p.ownHello.marshal())
		}, ReasonMalformed},
		{"a message of the application instead", func(h *handshake, p *proofSession) error { return h.sendMessage(1, []byte("raft")) }, ReasonMalformed},
		{"a greeting of another version", func(h *handshake, p *proofSession) error {
			b := p.ownHello.marshal()
			b[0] = 9
			return h.sendMessage(kindHello, b)
		}, ReasonMalformed},
		{"an early frame that is too long", func(h *handshake, p *proofSession) error {
			return h.sendMessage(kindHello, make([]byte, MaxEarlyFrame+1))
		}, ReasonOversize},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := bob.metrics.Dropped(c.want)
			_, y := runHandshake(t, alice.scriptedDialer(c.say), bob)
			if got := faultReason(t, y.err); got != c.want || bob.metrics.Dropped(c.want) !=
				before+1 {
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
			b, err := h.receiveMessage(kindHello)
			if err != nil {
				return err
			}
			return h.sendMessage(kindHello, b)
		}},
		{"proof", func(h *handshake) error {
			if _, err := h.receiveMessage(kindHello); err != nil {
				return err
			}
			mine, err := newHello(0)
			if err != nil {
				return err
			}
			if err := h.sendMessage(kindHello, mine.marshal()); err != nil {
				return err
			}
			b, err := h.receiveMessage(kindProof)
			if err != nil {
				return err
			}
			return h.sendMessage(kindProof, b)
		}},
		{"frame", func(h *handshake) error {
			b, err := h.receiveMessage(kindHello)
			if err != nil {
				return err
			}
			h.conn.out.direction = 0 // as the dialling side sent it
			return h.sendMessage(kindHello, b)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			alice, evil := newMember(t), newMember(t)
			a, b := sockets(t)
			go func() {
				limits := evil.limits.withDefaults()
				batch := newBufferedConn(b, limits.WriteTimeout)
				h := &handshake{cfg: evil.config(), remote: &Remote{}}
				h.conn = &Conn{remote: h.remote, buffered: batch, limits: limits}
				if h.runTLS(b, batch, limits.HandshakeTimeout) == nil {
					_ = c.play(h)
				}
			}()
			_, err := alice.dialer("", 1)(a)
			alice.expectOneDrop(t, err, ReasonReflected)
		})
	}
}

// An admitted peer sends wrong frames.
func TestFramesThatAreRefused(t *testing.T) {
	// begun sends three bytes of nine, and then this frame.
	begun := func(kind byte, payload []byte) func(*Conn) error {
		return func(c *Conn) error {
			err := c.out.writeFrame(1|moreFrames, []byte{9, 0, 0, 0, 0, 0, 0, 0}, make([]byte, 3))
			return errors.Join(err, c.out.writeFrame(kind, nil, payload))
		}
	}
	for _, c := range []struct {
		name string
		send func(*Conn) error
		want Reason
	}{
		{"a counter used before", func(c *Conn) error { c.out.nextCounter--; return c.Write(1, nil) }, ReasonReplayed},
		{"a counter ahead", func(c *Conn) error { c.out.nextCounter++; return c.Write(1, nil) }, ReasonGap},
		{"the other direction", func(c *Conn) error { c.out.direction ^= fromListener; return c.Write(1, nil) }, ReasonReflected},
		{"a length above the limit", func(c *Conn) error {
			c.out.buf = append(c.out.buf, 0xff, 0xff, 0xff, 0xff, 1)
			c.out.buf = append(c.out.buf, byte(c.out.nextCounter), 0, 0, 0, 0, 0, 0, 0)
			return nil
		}, ReasonOversize},
		{"a message above the limit", func(c *Conn) error { c.out.splitAt = 1 << 10; return c.Write(1, make([]byte, 70<<10)) }, ReasonOversize},
		{"a frame above the limit", func(c *Conn) error { c.out.splitAt = 1 << 20; return c.Write(1, make([]byte, 70<<10)) }, ReasonOversize},
		{"no kind", func(c *Conn) error { return c.out.writeFrame(0, nil, nil) }, ReasonMalformed},
		{"a reserved kind", func(c *Conn) error { return c.out.writeFrame(kindHello, nil, nil) }, ReasonMalformed},
		{"a long message without a length", func(c *Conn) error { return c.out.writeFrame(1|moreFrames, nil, make([]byte, 8)) }, ReasonMalformed},
		{"a long message that is short", func(c *Conn) error {
			return c.out.writeFrame(1|moreFrames, []byte{3, 0, 0, 0, 0, 0, 0, 0}, make([]byte, 3))
		}, ReasonMalformed},
		{"an interleaved kind", begun(2, make([]byte, 6)), ReasonMalformed},
		{"an empty continuation", begun(1|moreFrames, nil), ReasonMalformed},
		{"a message that does not end", begun(1|moreFrames, make([]byte, 6)), ReasonMalformed},
	} {
		t.Run(c.name, func(t *testing.T) {
			alice, bob := newMember(t), newMember(t)
			dialed, accepted := connected(t, alice, bob)
			accepted.SetMaxMessage(64 << 10)
			fixture.Check(t, c.send(dialed))
			fixture.Check(t, dialed.Flush())
			_, _, err := accepted.Read()
			bob.expectOneDrop(t, err, c.want)
		})
	}
}

func serviceCert(key *keys.PrivateKey) *x509.Certificate {
	text, err := keys.ServiceCert(rand.Reader, key,
		"CN=Service", keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 10))
	if err != nil {
		panic(err)
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		panic(err)
	}
	return cert
}
