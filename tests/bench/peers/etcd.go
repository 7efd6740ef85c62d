package peers

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"concordat/node/tools/develop/load"
	"concordat/tests/wan"
)

// Etcd is etcd, with TLS between clients and servers and between servers.
func Etcd() Peer { return Peer{"etcd", startEtcd} }

func startEtcd(nodes int) (*Target, error) {
	list, err := freePorts(3 * nodes)
	if err != nil {
		return nil, err
	}
	h, err := newProcessGroup()
	if err != nil {
		return nil, err
	}
	var servers []etcdServer
	for ports := range slices.Chunk(list, 3) {
		servers = append(servers, etcdServer{
			client: loopbackAddress(ports[0]), peer: loopbackAddress(ports[1]),
			http: loopbackAddress(ports[2]), start: (*exec.Cmd).Start,
		})
	}
	leading, err := h.startEtcdServers(servers)
	if err != nil {
		h.stopAll()
		return nil, err
	}
	leader := servers[leading].client
	value := bytes.Repeat([]byte("v"), ValueSize)
	put := func(conn, i int) []byte {
		return appendField(appendField(nil, 1, fmt.Append(nil, Key(conn, i))), 2, value)
	}
	get := func(conn, i int) []byte { return appendField(nil, 1, []byte("0")) }
	return &Target{Servers: h.pids(), Stop: h.stopAll, Operations: []Operation{
		{Name: "put", Shapes: Connections(64, 1024), Dial: h.grpcDialer(leader, etcdPut, put)},
		{Name: "linearizable get", Shapes: Connections(64), Dial: h.grpcDialer(leader, etcdRange, get)},
	}}, nil
}

const (
	etcdPut   = "/etcdserverpb.KV/Put"
	etcdTxn   = "/etcdserverpb.KV/Txn"
	etcdRange = "/etcdserverpb.KV/Range"
)

// etcdServer has the addresses of one server, and the way to start it.
type etcdServer struct {
	client, peer string
	// With HTTP on a separate port, gRPC does not use net/http, which is faster.
	http  string
	start func(*exec.Cmd) error
	site  *wan.Site // nil on loopback
	flags []string  // these replace the usual ones
}

// startEtcdServers returns the index of the leader.
func (h *processGroup) startEtcdServers(servers []etcdServer) (leader int, err error) {
	var cluster []string
	for i, s := range servers {
		cluster = append(cluster, fmt.Sprintf("n%d=https://%s", i, s.peer))
	}
	for i, s := range servers {
		client, peer := "https://"+s.client, "https://"+s.peer
		flags := []string{
			"--name", fmt.Sprintf("n%d", i), "--data-dir", fmt.Sprintf("data%d", i),
			"--listen-client-urls", client, "--listen-client-http-urls", "https://" + s.http,
			"--advertise-client-urls", client, "--listen-peer-urls", peer,
			"--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(cluster, ","), "--cert-file", h.cert,
			"--key-file", h.key, "--peer-cert-file", h.cert, "--peer-key-file", h.key,
			"--peer-trusted-ca-file", h.cert, "--quota-backend-bytes", "8000000000", "--log-level",
			"error",
		}
		if err := h.startServerWith(s.start, "etcd", append(flags, s.flags...)...); err != nil {
			return 0, err
		}
	}
	err = retryUntilReady("etcd has no leader", func() (err error) {
		leader, err = h.findEtcdLeader(servers)
		return err
	})
	return leader, err
}

// grpcDialer dials connections that call one method.
func (h *processGroup) grpcDialer(address, method string,
	next func(conn, i int) []byte) func(int) (load.Caller, error) {
	return func(n int) (load.Caller, error) {
		c, err := dialServerWith(h.dialTCP, address, h.tlsForProtocol("h2"))
		if err != nil {
			return nil, err
		}
		g, err := newGRPC(c)
		if err != nil {
			return nil, err
		}
		i := 0
		g.Method, g.Next = method, func() []byte {
			i++
			return next(n, i)
		}
		return g, nil
	}
}

// callOnce makes one call and returns the response.
func callOnce(c load.Caller, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := errors.Join(c.Send(), c.Flush()); err != nil {
		return nil, err
	}
	refused, err := c.Receive()
	if err == nil && refused {
		err = errors.New("the server is not ready")
	}
	return c.(*grpcConn).Message, err
}

// findEtcdLeader finds the leader by asking every node.
func (h *processGroup) findEtcdLeader(servers []etcdServer) (int, error) {
	for i, s := range servers {
		b, err := callOnce(h.grpcDialer(s.client, "/etcdserverpb.Maintenance/Status",
			func(int, int) []byte {
				return nil
			})(0))
		if err != nil {
			return 0, err
		}
		head, _ := protoField(b, 1)
		_, self := protoField(head, 2)
		if _, leader := protoField(b, 4); leader != 0 && leader == self {
			return i, nil
		}
	}
	return 0, errors.New("no node says that it leads")
}

// protoField returns a field of a protobuf message: bytes or a number.
func protoField(b []byte, number protowire.Number) (text []byte, value uint64) {
	for len(b) > 0 {
		num, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, 0
		}
		size := protowire.ConsumeFieldValue(num, kind, b[n:])
		if size < 0 {
			return nil, 0
		}
		if num == number {
			switch kind {
			case protowire.BytesType:
				text, _ = protowire.ConsumeBytes(b[n:])
			case protowire.VarintType:
				value, _ = protowire.ConsumeVarint(b[n:])
			}
			return text, value
		}
		b = b[n+size:]
	}
	return nil, 0
}
