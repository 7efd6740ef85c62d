package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"

	"concordat/ledger/keys"
)

// Settings are for programs that need more than Connect and ConnectProfile give. Each field may be
// zero.
type Settings struct {
	// Proxy is the http://, https:// or socks5:// address through which all connections go. By
	// default it is the one of HTTPS_PROXY.
	Proxy *url.URL
	// TLS is the program's own configuration, for example with a key in a hardware module. The
	// client uses a copy, and adds the trusted file to its RootCAs. With RootCAs, the name of that
	// file may be "".
	TLS *tls.Config
	// MaxCalls is how many calls run at once: 64 by default. Others queue in order. Readers of
	// events do not count.
	MaxCalls int
	// OnError gets each failure that the client does not return: the attempts that Pages and Events
	// retry, and a proof that is lost. It may be called from several goroutines at once. By default
	// each cause is a warning of log/slog, once a minute.
	OnError func(error)
	// Demand decides by the evidence of a node whether any request is sent to it. A call fails at
	// once if it refuses all nodes. Package attested has one for a pin.
	Demand func(*Evidence) error
}

// tlsConfig returns a configuration that trusts the certificates of a PEM text.
func (s Settings) tlsConfig(trusted []byte) (*tls.Config, error) {
	if isPin(trusted) {
		return nil, errPin
	}
	conf := &tls.Config{}
	if s.TLS != nil {
		conf = s.TLS.Clone()
	}
	conf.MinVersion = max(conf.MinVersion, tls.VersionTLS12)
	conf.NextProtos = []string{"h2", "http/1.1"} // an interface has one of them
	if conf.RootCAs != nil && len(trusted) == 0 {
		return conf, nil
	}
	roots := x509.NewCertPool()
	if conf.RootCAs != nil {
		roots = conf.RootCAs.Clone()
	}
	certs, err := keys.ParseCertsPEM(trusted)
	if err != nil && !bytes.Contains(trusted, []byte("CERTIFICATE-----")) {
		return nil, errors.New("service certificate: no PEM certificate found in it")
	} else if err != nil {
		return nil, fmt.Errorf("service certificate: %w", err)
	}
	for _, cert := range certs {
		roots.AddCert(cert)
	}
	conf.RootCAs = roots
	return conf, nil
}

func (s Settings) dialProxy(ctx context.Context, _, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceTimeout)
	defer cancel()
	conn, err := dialProxy(ctx, s.Proxy, address)
	if err != nil {
		return nil, fmt.Errorf("the proxy %s: %w", s.Proxy.Host, err)
	}
	return conn, nil
}
