package server

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	_ "unsafe" // for linkname

	"golang.org/x/crypto/cryptobyte"
)

// TLS 1.3 suites cannot be configured in crypto/tls, and its own order prefers AES-128 and allows
// ChaCha20. CCF allows exactly these two and prefers AES-256; so does this process, as client and
// server. The variables are open to linkname in the standard library.
//
//go:linkname defaultCipherSuitesTLS13 crypto/tls.defaultCipherSuitesTLS13
var defaultCipherSuitesTLS13 []uint16

//go:linkname defaultCipherSuitesTLS13NoAES crypto/tls.defaultCipherSuitesTLS13NoAES
var defaultCipherSuitesTLS13NoAES []uint16

func init() {
	defaultCipherSuitesTLS13 = []uint16{tls.TLS_AES_256_GCM_SHA384, tls.TLS_AES_128_GCM_SHA256}
	defaultCipherSuitesTLS13NoAES = defaultCipherSuitesTLS13
}

// TLS 1.2 suites in order of preference, and key exchange groups in CCF's order.
var (
	suitesTLS12 = []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	}
	groups       = []tls.CurveID{tls.CurveP521, tls.CurveP384, tls.CurveP256}
	hybridGroups = append([]tls.CurveID{tls.X25519MLKEM768}, groups...)
)

// handshakeTLS runs the handshake, unless the interface is plaintext. A Service interface without a
// certificate refuses before it.
func (s *Server) handshakeTLS(nc net.Conn, iface *Interface,
	base *tls.Config) (secure net.Conn, chain [][]byte, ok bool) {
	if iface.Authority == AuthorityUnsecured {
		return nc, nil, true
	}
	if s.certs.forAuthority(iface.Authority) == nil {
		s.serveNotice(nc)
		return nil, nil, false
	}
	timeout := handshakeTimeout
	if iface.Idle > 0 {
		timeout = min(timeout, iface.Idle)
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	hc := &helloConn{batchingConn: batchingConn{Conn: nc}, recording: true}
	tc := tls.Server(hc, base)
	if err := tc.HandshakeContext(ctx); err != nil {
		s.logger().Debug("TLS handshake", "interface", iface.Name,
			"remote", nc.RemoteAddr().String(), "err", err)
		rejectPlainHTTP(err)
		return nil, nil, false
	}
	hc.stopRecording()
	certs := tc.ConnectionState().PeerCertificates
	for _, cert := range certs[:min(len(certs), 1+MaxPeerIssuers)] {
		chain = append(chain, cert.Raw)
	}
	return tc, chain, true
}

// rejectPlainHTTP answers a client that speaks HTTP without TLS. Otherwise it would only see the
// connection end.
func rejectPlainHTTP(err error) {
	var record tls.RecordHeaderError
	if !errors.As(err, &record) || record.Conn == nil {
		return
	}
	for _, verb := range []string{"GET /", "HEAD ", "POST ", "PUT /", "DELET", "OPTIO", "PATCH"} {
		if string(record.RecordHeader[:]) == verb {
			// the output is still empty, so these few bytes never block
			_, _ = io.WriteString(record.Conn, plainHTTPResponse)
		}
	}
}

const plainHTTPResponse = "HTTP/1.0 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\nThis port speaks HTTPS: begin the address with https://\n"

// tlsConfig makes the interface's configuration. It asks for a client certificate and never
// verifies it: that is up to the policies of each endpoint. Each handshake gets a variant
// that leaves crypto/tls no choice where CCF's order differs from its own.
func (s *Server) tlsConfig(iface *Interface) *tls.Config {
	v := &tlsConfigCache{proto: "http/1.1", groups: groups}
	if iface.HTTP2 {
		v.proto = "h2"
	}
	hybrid := &tlsConfigCache{proto: v.proto, groups: hybridGroups}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		ClientAuth: tls.RequestClientCert,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			key := tlsConfigKey{
				cert: s.certs.forAuthority(iface.Authority), least: tls.VersionTLS12,
			}
			if s.cfg.DemandsTLS13 != nil && s.cfg.DemandsTLS13() {
				key.least = tls.VersionTLS13
			}
			if iface.Hybrid || s.cfg.ForcesHybrid != nil && s.cfg.ForcesHybrid() {
				return hybrid.configForHello(key, hello), nil
			}
			return v.configForHello(key, hello), nil
		},
	}
}

// tlsConfigCache caches the configurations that handshakes need: a few combinations for each
// certificate.
type tlsConfigCache struct {
	proto  string
	groups []tls.CurveID
	cache  sync.Map // variant → *tls.Config
}

type tlsConfigKey struct {
	cert  *tls.Certificate
	least uint16 // version
	group tls.CurveID
	suite uint16
	alpn  bool
}

// configForHello completes a key that has the server's part.
func (v *tlsConfigCache) configForHello(key tlsConfigKey, hello *tls.ClientHelloInfo) *tls.Config {
	var shares []tls.CurveID
	if hc, ok := hello.Conn.(*helloConn); ok {
		shares = parseKeyShares(hc.recorded)
	}
	key.group = chooseGroup(v.groups, hello.SupportedCurves, shares)
	key.suite = firstCommon(suitesTLS12, hello.CipherSuites)
	// without a common protocol the handshake goes on with none
	key.alpn = slices.Contains(hello.SupportedProtos, v.proto)
	if c, ok := v.cache.Load(key); ok {
		return c.(*tls.Config)
	}
	c := v.buildConfig(key)
	if v.hasOtherCert(key.cert) {
		v.cache.Clear()
	}
	v.cache.Store(key, c)
	return c
}

// hasOtherCert reports whether the cache holds variants of another certificate: a renewal drops the
// old ones.
func (v *tlsConfigCache) hasOtherCert(cert *tls.Certificate) (found bool) {
	v.cache.Range(func(k, _ any) bool {
		found = k.(tlsConfigKey).cert != cert
		return !found
	})
	return found
}

func (v *tlsConfigCache) buildConfig(key tlsConfigKey) *tls.Config {
	c := &tls.Config{
		MinVersion:                  key.least,
		ClientAuth:                  tls.RequestClientCert,
		CurvePreferences:            []tls.CurveID{key.group},
		CipherSuites:                suitesTLS12,
		DynamicRecordSizingDisabled: true,
	}
	if key.cert != nil {
		c.Certificates = []tls.Certificate{*key.cert}
		c.Certificates[0].SupportedSignatureAlgorithms = signatureSchemes(key.cert)
	}
	if key.suite != 0 {
		c.CipherSuites = []uint16{key.suite}
	}
	if key.alpn {
		c.NextProtos = []string{v.proto}
	}
	return c
}

// signatureSchemes returns the signature schemes of a certificate's key for handshakes; nil leaves
// the choice to crypto/tls. A client of TLS 1.2 may ask a key on P-384 for SHA-256. It does not get
// it: the same key signs Merkle roots, which are 32 bytes too, and a receipt could pass the
// handshake off as a root.
func signatureSchemes(cert *tls.Certificate) []tls.SignatureScheme {
	key, ok := cert.PrivateKey.(crypto.Signer)
	if !ok {
		return nil
	}
	pub, ok := key.Public().(*ecdsa.PublicKey)
	switch {
	case ok && pub.Curve == elliptic.P384():
		return []tls.SignatureScheme{tls.ECDSAWithP384AndSHA384}
	case ok && pub.Curve == elliptic.P521():
		return []tls.SignatureScheme{tls.ECDSAWithP521AndSHA512}
	}
	return nil
}

// chooseGroup picks a group for which the client sent a key share, otherwise the first of the
// server's groups that it supports.
func chooseGroup(ours, supported, shares []tls.CurveID) tls.CurveID {
	for _, g := range ours {
		if slices.Contains(shares, g) && slices.Contains(supported, g) {
			return g
		}
	}
	if g := firstCommon(ours, supported); g != 0 {
		return g
	}
	return ours[0] // no common group: the handshake fails on it
}

// firstCommon returns the first of ours that is among theirs, or 0.
func firstCommon[T ~uint16](ours, theirs []T) T {
	for _, o := range ours {
		if slices.Contains(theirs, o) {
			return o
		}
	}
	return 0
}

// helloConn keeps the first bytes of a connection until its handshake is done: tls.ClientHelloInfo
// does not show for which groups the client sent key shares, and the choice of the group depends on
// it.
type helloConn struct {
	batchingConn
	recording bool
	recorded  []byte
}

const maxHello = 64 << 10

// Read implements net.Conn.
func (c *helloConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.recording && n > 0 && len(c.recorded)+n <= maxHello {
		c.recorded = append(c.recorded, p[:n]...)
	}
	return n, err
}

func (c *helloConn) stopRecording() {
	c.recording, c.recorded = false, nil
}

// parseKeyShares lists the groups of a ClientHello's key_share extension, nil when there is none or
// the bytes are not a ClientHello.
func parseKeyShares(records []byte) []tls.CurveID {
	const (
		recordHandshake = 22
		clientHello     = 1
		keyShare        = 51
	)
	var msg []byte
	s := cryptobyte.String(records)
	for !s.Empty() { // a ClientHello may span records
		var kind uint8
		var version uint16
		var body cryptobyte.String
		if !s.ReadUint8(&kind) || kind != recordHandshake || !s.ReadUint16(&version) ||
			!s.ReadUint16LengthPrefixed(&body) {
			break
		}
		msg = append(msg, body...)
	}
	m := cryptobyte.String(msg)
	var kind uint8
	var hello, skip, extensions cryptobyte.String
	if !m.ReadUint8(&kind) || kind != clientHello || !m.ReadUint24LengthPrefixed(&hello) ||
		!hello.Skip(2+32) || !hello.ReadUint8LengthPrefixed(&skip) ||
		!hello.ReadUint16LengthPrefixed(&skip) ||
		!hello.ReadUint8LengthPrefixed(&skip) || !hello.ReadUint16LengthPrefixed(&extensions) {
		return nil
	}
	for !extensions.Empty() {
		var ext uint16
		var data cryptobyte.String
		if !extensions.ReadUint16(&ext) || !extensions.ReadUint16LengthPrefixed(&data) {
			return nil
		}
		if ext == keyShare {
			return parseShareGroups(data)
		}
	}
	return nil
}

func parseShareGroups(data cryptobyte.String) (groups []tls.CurveID) {
	var list cryptobyte.String
	if !data.ReadUint16LengthPrefixed(&list) {
		return nil
	}
	for !list.Empty() {
		var group uint16
		var key cryptobyte.String
		if !list.ReadUint16(&group) || !list.ReadUint16LengthPrefixed(&key) {
			return nil
		}
		groups = append(groups, tls.CurveID(group))
	}
	return groups
}
