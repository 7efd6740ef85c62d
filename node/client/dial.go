// dial.go connects to nodes, through the proxy that HTTPS_PROXY and NO_PROXY name. It makes the
// tunnel itself, because a Transport with a Proxy would skip DialTLSContext, and so the check of a
// node's evidence.

package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/proxy"

	"concordat/node/client/connection"
	"concordat/node/client/shortcut"
)

// maxProxyResponseBytes bounds the response to CONNECT.
const maxProxyResponseBytes = 64 << 10

// proxyFor is a variable for tests, since net/http reads the environment only once.
var proxyFor = http.ProxyFromEnvironment

// dialNode returns a connection to HOST:PORT. Loopback is never reached through a proxy.
func dialNode(ctx context.Context, network, address string) (net.Conn, error) {
	if conn := shortcut.Dial(ctx, address); conn != nil {
		return conn, nil
	}
	target := &url.URL{Scheme: "https", Host: address}
	via, err := proxyFor(&http.Request{URL: target})
	if err != nil {
		return nil, errors.New("HTTPS_PROXY: want http://HOST:PORT") // it may have a password
	}
	if via == nil || isLoopback(target.Hostname()) {
		return connection.Open(ctx, network, address)
	}
	ctx, cancel := context.WithTimeout(ctx, silenceTimeout)
	defer cancel()
	conn, err := dialProxy(ctx, via, address)
	if err != nil {
		return nil, fmt.Errorf("the proxy %s of HTTPS_PROXY (NO_PROXY exempts hosts): %w",
			via.Host, err)
	}
	return conn, nil
}

func isLoopback(host string) bool {
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	return strings.HasSuffix("."+name, ".localhost") || net.ParseIP(host).IsLoopback()
}

// dialTLS is dialNode with a handshake.
func dialTLS(ctx context.Context, conf *tls.Config, network, address string) (*tls.Conn, error) {
	conn, err := dialNode(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return connection.Handshake(ctx, conn, conf, (&url.URL{Host: address}).Hostname())
}

func dialProxy(ctx context.Context, via *url.URL, address string) (net.Conn, error) {
	port := map[string]string{"http": "80", "https": "443"}[via.Scheme]
	if port == "" {
		return dialSOCKS(ctx, via, address)
	}
	conn, err := connection.Open(ctx, "tcp",
		net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), port)))
	if err == nil && via.Scheme == "https" {
		conf := &tls.Config{MinVersion: tls.VersionTLS12}
		conn, err = connection.Handshake(ctx, conn, conf, via.Hostname())
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = openTunnel(conn, via.User, address)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close() // the tunnel's error is the cause
		return nil, err
	}
	return conn, nil
}

func dialSOCKS(ctx context.Context, via *url.URL, address string) (net.Conn, error) {
	d, _ := proxy.FromURL(via, connection.Dialer(connection.Open)) // nil for an unknown scheme
	socks, ok := d.(proxy.ContextDialer)
	if !ok {
		return nil, errors.New("want http://, https:// or socks5://")
	}
	return socks.DialContext(ctx, "tcp", address)
}

// openTunnel sends CONNECT. A node sends nothing before the client does, so the buffer takes no
// byte of the tunnel.
func openTunnel(conn net.Conn, user *url.Userinfo, address string) error {
	r := &http.Request{
		Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address,
		Header: http.Header{},
	}
	if user != nil {
		password, _ := user.Password()
		r.Header.Set("Proxy-Authorization",
			"Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := r.Write(conn); err != nil {
		return err
	}
	a, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxProxyResponseBytes)), r)
	if err == nil && a.StatusCode/100 != 2 {
		err = fmt.Errorf("it answered %d %s", a.StatusCode, http.StatusText(a.StatusCode))
	}
	return err
}
