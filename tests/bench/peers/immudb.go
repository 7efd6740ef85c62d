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

	"concordat/node/tools/load"
)

// Immudb is immudb with signed states. Its replicas have no TLS: they cannot connect to a primary
// with TLS.
func Immudb() Peer { return Peer{"immudb", startImmudb} }

func startImmudb(nodes int) (*Target, error) {
	h, err := newHost()
	if err != nil {
		return nil, err
	}
	list, err := ports(nodes)
	if err != nil {
		return nil, err
	}
	if err := h.immudb(list); err != nil {
		h.stop()
		return nil, err
	}
	ca := h.cert
	if nodes > 1 {
		h.tls, ca = nil, ""
	}
	primary := at(list[0])
	for _, port := range list {
		if err := until("immudb does not answer", func() error {
			_, err := h.immudbSession(at(port), "defaultdb")
			return err
		}); err != nil {
			h.stop()
			return nil, err
		}
	}
	synced := Promise{"it is synced to disk", "yes", "no", "no"}
	if nodes > 1 {
		synced.Means, synced.Replicated = "it is synced to disk, and one replica has it", "yes"
	}
	verified := synced
	verified.Means, verified.Verifiable =
		verified.Means+"; the client has verified inclusion and consistency", "yes"
	helper, address, err := h.immudbClient(list, ca)
	if err != nil {
		h.stop()
		return nil, err
	}
	return &Target{Servers: h.pids()[:nodes], Helpers: []int{helper}, Stop: h.stop,
		Operations: []Operation{
			{Name: "Set", Promise: synced, Shapes: Connections(64), Dial: h.immudbSet(primary)},
			{Name: "VerifiedSet", Promise: verified, Shapes: Connections(64),
				Dial: func(int) (load.Caller, error) {
					c, err := dial(address, nil)
					return &bell{Conn: c}, err
				}},
		}}, nil
}

// immudb starts the servers.
func (h *host) immudb(list []int) error {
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
		if err := h.start("immudb", args...); err != nil {
			return err
		}
	}
	return nil
}

// immudbDatabase is the database that the helper creates.
const immudbDatabase = "bench"

const immudbService = "/immudb.schema.ImmuService/"

func (h *host) immudbSession(address, database string) (string, error) {
	open := appendField(appendField(appendField(nil, 1, []byte("immudb")), 2, []byte("immudb")),
		3, []byte(database))
	b, err := ask(h.grpc(address, immudbService+"OpenSession", func(int, int) []byte {
		return open
	})(0))
	id, _ := field(b, 1)
	return string(id), err
}

// immudbSet dials connections that write, each in a session of its own.
func (h *host) immudbSet(address string) func(int) (load.Caller, error) {
	value := bytes.Repeat([]byte("v"), ValueSize)
	dial := h.grpc(address, immudbService+"Set", func(conn, i int) []byte {
		return appendField(nil, 1, appendField(appendField(nil, 1, fmt.Append(nil, Key(conn, i))),
			2, value))
	})
	return func(n int) (load.Caller, error) {
		session, err := h.immudbSession(address, immudbDatabase)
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

// immudbClient runs immudb's own client, which creates the database and can verify.
func (h *host) immudbClient(list []int, ca string) (pid int, address string, err error) {
	var replicas []string
	for _, port := range list[1:] {
		replicas = append(replicas, at(port))
	}
	cmd, err := h.command("immudb-client", "-server", at(list[0]),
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

// bell is a connection to a helper. The helper does one operation for each byte.
type bell struct{ net.Conn }

// Send implements load.Caller.
func (b *bell) Send() error {
	_, err := b.Write([]byte{1})
	return err
}

// Flush implements load.Caller.
func (b *bell) Flush() error { return nil }

// Receive implements load.Caller.
func (b *bell) Receive() (refused bool, err error) {
	_, err = b.Read(make([]byte, 1))
	return false, err
}
