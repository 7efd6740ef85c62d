package peers

import (
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"concordat/node/tools/load"
	"concordat/tests/wan"
)

// EtcdAtSites is etcd with one server at each site, and its default timeouts.
type EtcdAtSites struct {
	group   *processGroup
	servers []etcdServer
	leader  int
	lastKey atomic.Int64
}

// StartEtcdAt returns once there is a leader.
func StartEtcdAt(sites ...*wan.Site) (*EtcdAtSites, error) {
	e := &EtcdAtSites{}
	var hosts []string
	for _, s := range sites {
		hosts = append(hosts, s.Addr.String())
		e.servers = append(e.servers, etcdServer{
			client: s.HostPort(2379), peer: s.HostPort(2380), http: s.HostPort(2381),
			start: s.Start,
		})
	}
	var err error
	if e.group, err = newProcessGroup(hosts...); err != nil {
		return nil, err
	}
	e.group.dialTCP = func(address string) (net.Conn, error) { // from the server's own site
		i := slices.IndexFunc(e.servers, func(s etcdServer) bool { return s.client == address })
		return sites[i].Dial(address)
	}
	if e.leader, err = e.group.startEtcdServers(e.servers); err != nil {
		e.Stop()
		return nil, err
	}
	return e, nil
}

// Writer dials connections that put values of this size, each under a new key.
func (e *EtcdAtSites) Writer(size int, atFollower bool) func(int) (load.Caller, error) {
	server, value := e.leader, make([]byte, size)
	if atFollower {
		server = (server + 1) % len(e.servers)
	}
	_, _ = rand.Read(value) // it never fails
	return e.group.grpcDialer(e.servers[server].client, etcdPut, func(int, int) []byte {
		return appendField(appendField(nil, 1, fmt.Append(nil, e.lastKey.Add(1))), 2, value)
	})
}

// Stop ends the servers, and removes their files.
func (e *EtcdAtSites) Stop() { e.group.stopAll() }
