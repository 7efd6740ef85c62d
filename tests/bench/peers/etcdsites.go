package peers

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"concordat/node/tools/develop/load"
	"concordat/tests/wan"
)

// EtcdAtSites is etcd with one server at each site.
type EtcdAtSites struct {
	group   *processGroup
	servers []etcdServer
	leader  int
	lastKey atomic.Int64
}

// StartEtcdAt returns once there is a leader. The servers have their default timeouts. A site may
// be named several times.
func StartEtcdAt(sites ...*wan.Site) (*EtcdAtSites, error) {
	var servers []etcdServer
	for i, s := range sites {
		servers = append(servers, etcdServerAt(s, i))
	}
	return startEtcdAtSites(servers)
}

func etcdServerAt(s *wan.Site, number int) etcdServer {
	port := 2379 + 10*number
	return etcdServer{
		client: s.HostPort(port), peer: s.HostPort(port + 1), http: s.HostPort(port + 2),
		start: s.Start, site: s,
	}
}

func startEtcdAtSites(servers []etcdServer) (*EtcdAtSites, error) {
	e := &EtcdAtSites{servers: servers}
	var hosts []string
	for _, s := range servers {
		hosts = append(hosts, s.site.Addr.String())
	}
	var err error
	if e.group, err = newProcessGroup(hosts...); err != nil {
		return nil, err
	}
	e.group.dialTCP = func(address string) (net.Conn, error) { // from the server's own site
		i := slices.IndexFunc(e.servers, func(s etcdServer) bool { return s.client == address })
		return servers[i].site.Dial(address)
	}
	if e.leader, err = e.group.startEtcdServers(e.servers); err != nil {
		e.Stop()
		return nil, err
	}
	return e, nil
}

// Writer dials connections that put values of this size, each under a new key.
func (e *EtcdAtSites) Writer(size int, atFollower bool) func(int) (load.Caller, error) {
	server, value := e.leader, randomValue(size)
	if atFollower {
		server = (server + 1) % len(e.servers)
	}
	return e.group.grpcDialer(e.servers[server].client, etcdPut, func(int, int) []byte {
		return appendField(appendField(nil, 1, fmt.Append(nil, e.lastKey.Add(1))), 2, value)
	})
}

// Creator dials connections to all servers in turn. Each call is a transaction that puts a value of
// this size under a new key, if that key is absent.
func (e *EtcdAtSites) Creator(size int) func(int) (load.Caller, error) {
	value := randomValue(size)
	create := func(int, int) []byte {
		key := fmt.Appendf(nil, "pledges/acme.example/%d", e.lastKey.Add(1))
		// The target of the comparison is the revision of creation, which is 0 for an absent key.
		absent := append(appendField([]byte{2 << 3, 1}, 3, key), 5<<3, 0)
		put := appendField(nil, 2, appendField(appendField(nil, 1, key), 2, value))
		return appendField(appendField(nil, 1, absent), 2, put)
	}
	return func(n int) (load.Caller, error) {
		c, err := e.group.grpcDialer(e.servers[n%len(e.servers)].client, etcdTxn, create)(n)
		if err != nil {
			return nil, err
		}
		return succeedingTxn{c.(*grpcConn)}, nil
	}
}

// succeedingTxn fails for a transaction whose comparison was false.
type succeedingTxn struct{ *grpcConn }

// Receive implements load.Caller.
func (c succeedingTxn) Receive() (refused bool, err error) {
	if refused, err = c.grpcConn.Receive(); refused || err != nil {
		return refused, err
	}
	if _, succeeded := protoField(c.Message, 2); succeeded == 0 {
		return false, errors.New("etcd has found a key that is new")
	}
	return false, nil
}

func randomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.Read(value) // it never fails
	return value
}

// Stop ends the servers, and removes their files.
func (e *EtcdAtSites) Stop() { e.group.stopAll() }
