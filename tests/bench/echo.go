package main

import (
	"bufio"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/bench/peers"
)

// echoPeer is the baseline: a server by net/http that answers each request with its body.
func echoPeer(shapes ...peers.Shape) peers.Peer {
	return peers.Peer{Name: echoName, Start: func(nodes int) (*peers.Target, error) {
		if nodes > 1 {
			return nil, nil
		}
		c, stop, err := startEcho()
		if err != nil {
			return nil, err
		}
		return &peers.Target{Servers: []int{c.pid}, Stop: stop, Operations: []peers.Operation{{
			Name: "echo", Shapes: shapes,
			Dial: c.requestDialer(func(int, int) []byte {
				return postRequest("/", benchValue, "text/plain")
			}),
		}}}, nil
	}}
}

// startEcho runs this program as that server. It first prints its address and certificate.
func startEcho() (c *serverProcess, stop func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	cmd := exec.Command(self, "-serve", "echo")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, err
	}
	stop = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	r, pool := bufio.NewReader(out), x509.NewCertPool()
	address, err := r.ReadString('\n')
	cert := ""
	for err == nil && !strings.Contains(cert, "-----END") {
		var line string
		line, err = r.ReadString('\n')
		cert += line
	}
	if err == nil && !pool.AppendCertsFromPEM([]byte(cert)) {
		err = errors.New("no certificate")
	}
	if err != nil {
		stop()
		return nil, nil, fmt.Errorf("the echo server did not start: %w", err)
	}
	return &serverProcess{
		pid: cmd.Process.Pid, address: strings.TrimSpace(address),
		tls: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13},
	}, stop, nil
}

// serveEcho answers over TLS 1.3, with a P-384 certificate like a node's.
func serveEcho() error {
	key, err := keys.Generate(elliptic.P384(), rand.Reader)
	if err != nil {
		return err
	}
	pem, err := keys.NodeSelfCert(rand.Reader, key,
		"CN=echo", []keys.SAN{keys.HostSAN("127.0.0.1")},
		keys.ValidForDays(time.Now().Add(-time.Hour), 2))
	if err != nil {
		return err
	}
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Printf("%s\n%s", ln.Addr(), pem)
	return http.Serve(tls.NewListener(ln, &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequestClientCert,
		NextProtos:   []string{"http/1.1"},
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA()}},
	}), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		w.Header()["Date"] = nil
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		_, _ = w.Write(body)
	}))
}
