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

// EtcdAtSites is etcd with one server at each site.
type EtcdAtSites struct {
	group   *processGroup
	servers []etcdServer
	leader  int
	lastKey atomic.Int64
}

// StartEtcdAt returns once there is a leader. The servers have their default timeouts.
func StartEtcdAt(sites ...*wan.Site) (*EtcdAtSites, error) {
	var servers []etcdServer
	for _, s := range sites {
		servers = append(servers, etcdServerAt(s))
	}
	return startEtcdAtSites(servers)
}

func etcdServerAt(s *wan.Site) etcdServer {
	return etcdServer{
		client: s.HostPort(2379), peer: s.HostPort(2380), http: s.HostPort(2381),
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

func randomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.Read(value) // it never fails
	return value
}

// Stop ends the servers, and removes their files.
func (e *EtcdAtSites) Stop() { e.group.stopAll() }
