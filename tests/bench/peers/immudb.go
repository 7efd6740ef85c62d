package peers

import (
	"bufio"
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/net/http2/hpack"

	"concordat/node/tools/develop/load"
)

// Immudb is immudb with signed states. Its replicas have no TLS: they cannot connect to a primary
// with TLS.
func Immudb() Peer { return Peer{"immudb", startImmudb} }

func startImmudb(nodes int) (*Target, error) {
	list, err := freePorts(nodes)
	if err != nil {
		return nil, err
	}
	h, err := newProcessGroup()
	if err != nil {
		return nil, err
	}
	if err := h.startImmudbServers(list); err != nil {
		h.stopAll()
		return nil, err
	}
	ca := h.cert
	if nodes > 1 {
		h.tls, ca = nil, ""
	}
	primary := loopbackAddress(list[0])
	for _, port := range list {
		if err := retryUntilReady("immudb does not answer", func() error {
			_, err := h.openImmudbSession(loopbackAddress(port), "defaultdb")
			return err
		}); err != nil {
			h.stopAll()
			return nil, err
		}
	}
	helper, address, err := h.startImmudbClient(list, ca)
	if err != nil {
		h.stopAll()
		return nil, err
	}
	return &Target{Servers: h.pids()[:nodes], Helpers: []int{helper}, Stop: h.stopAll,
		Operations: []Operation{
			{Name: "Set", Shapes: Connections(64), Dial: h.immudbSetDialer(primary)},
			{Name: "VerifiedSet", Shapes: Connections(64),
				Dial: func(int) (load.Caller, error) {
					c, err := dialServer(address, nil)
					return &helperConn{Conn: c}, err
				}},
		}}, nil
}

// startImmudbServers starts the servers.
func (h *processGroup) startImmudbServers(list []int) error {
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalECPrivateKey(signer) // it reads no PKCS #8
	if err != nil {
		return err
	}
	signing := filepath.Join(h.dir, "signing.pem")
	if err := os.WriteFile(signing, pem.EncodeToMemory(&pem.Block{
		Type: "EC PRIVATE KEY", Bytes: secret,
	}), 0o600); err != nil {
		return err
	}
	for i, port := range list {
		args := []string{
			"--dir", filepath.Join(h.dir, fmt.Sprintf("data%d", i)),
			"--address", "127.0.0.1", "--port", fmt.Sprint(port),
			"--signingKey", signing, "--pgsql-server=false", "--web-server=false",
			"--metrics-server=false", "--max-sessions", "2000",
		}
		if len(list) == 1 {
			args = append(args, "--certificate", h.cert, "--pkey", h.key)
		}
		if err := h.startServer("immudb", args...); err != nil {
			return err
		}
	}
	return nil
}

// immudbDatabase is the database that the helper creates.
const immudbDatabase = "bench"

const immudbService = "/immudb.schema.ImmuService/"

func (h *processGroup) openImmudbSession(address, database string) (string, error) {
	open := appendField(appendField(appendField(nil, 1, []byte("immudb")), 2, []byte("immudb")),
		3, []byte(database))
	b, err := callOnce(h.grpcDialer(address, immudbService+"OpenSession", func(int, int) []byte {
		return open
	})(0))
	id, _ := protoField(b, 1)
	return string(id), err
}

// immudbSetDialer dials connections that write, each in a session of its own.
func (h *processGroup) immudbSetDialer(address string) func(int) (load.Caller, error) {
	value := bytes.Repeat([]byte("v"), ValueSize)
	dial := h.grpcDialer(address, immudbService+"Set", func(conn, i int) []byte {
		return appendField(nil, 1, appendField(appendField(nil, 1, fmt.Append(nil, Key(conn, i))),
			2, value))
	})
	return func(n int) (load.Caller, error) {
		session, err := h.openImmudbSession(address, immudbDatabase)
		if err != nil {
			return nil, err
		}
		c, err := dial(n)
		if err == nil {
			c.(*grpcConn).Header = []hpack.HeaderField{{Name: "sessionid", Value: session}}
		}
		return c, err
	}
}

// startImmudbClient runs immudb's own client, which creates the database and can verify.
func (h *processGroup) startImmudbClient(list []int,
	ca string) (pid int, address string, err error) {
	var replicas []string
	for _, port := range list[1:] {
		replicas = append(replicas, loopbackAddress(port))
	}
	cmd, err := h.newCommand("immudb-client", "-server", loopbackAddress(list[0]),
		"-replicas", strings.Join(replicas, ","), "-ca", ca, "-dir", filepath.Join(h.dir, "states"),
		"-size", fmt.Sprint(ValueSize), "-keys", fmt.Sprint(KeySpace))
	if err != nil {
		return 0, "", err
	}
	cmd.Stdout = nil
	out, err := cmd.StdoutPipe()
	if err != nil {
		return 0, "", err
	}
	if err := cmd.Start(); err != nil {
		return 0, "", err
	}
	h.processes = append(h.processes, cmd)
	line, err := bufio.NewReader(out).ReadString('\n')
	return cmd.Process.Pid, strings.TrimSpace(line), err
}

// helperConn is a connection to a helper. The helper does one operation for each byte.
type helperConn struct{ net.Conn }

// Send implements load.Caller.
func (b *helperConn) Send() error {
	_, err := b.Write([]byte{1})
	return err
}

// Flush implements load.Caller.
func (b *helperConn) Flush() error { return nil }

// Receive implements load.Caller.
func (b *helperConn) Receive() (refused bool, err error) {
	_, err = b.Read(make([]byte, 1))
	return false, err
}
