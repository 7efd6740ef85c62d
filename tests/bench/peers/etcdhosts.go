package peers

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"concordat/tests/robustness/sick"
)

// StartEtcdOn returns once there is a leader. Each server has its write-ahead log on the host's
// disk for the ledger, and its database on the other. It logs each request.
func StartEtcdOn(hosts sick.Hosts, electionTimeout time.Duration) (*EtcdAtSites, error) {
	var servers []etcdServer
	for i, h := range hosts {
		s := etcdServerAt(h.Site, i)
		s.start, s.flags = h.Start, []string{
			"--wal-dir", filepath.Join(h.LedgerDir(), "wal"), "--data-dir", h.StateDir(),
			"--election-timeout", fmt.Sprint(electionTimeout.Milliseconds()), "--log-level", "debug",
		}
		servers = append(servers, s)
	}
	return startEtcdAtSites(servers)
}

// Leader returns the index of the server that leads.
func (e *EtcdAtSites) Leader() (int, error) { return e.group.findEtcdLeader(e.servers) }

// Write implements sick.Service.
func (e *EtcdAtSites) Write(ctx context.Context, server, size int) error {
	return e.call(ctx, server, etcdPut, appendField(appendField(nil, 1, []byte("k")), 2, randomValue(size)))
}

// Read implements sick.Service.
func (e *EtcdAtSites) Read(ctx context.Context, server int) error {
	serializable := []byte{7 << 3, 1} // field 7 is true
	return e.call(ctx, server, etcdRange, append(appendField(nil, 1, []byte("none")), serializable...))
}

// call makes one call on a connection of its own.
func (e *EtcdAtSites) call(ctx context.Context, server int, method string, request []byte) error {
	done := make(chan error, 1)
	go func() { // ends when the server answers the handshake, at the latest
		next := func(int, int) []byte { return request }
		c, err := e.group.grpcDialer(e.servers[server].client, method, next)(0)
		if err == nil {
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		}
		_, err = callOnce(c, err)
		done <- errors.Join(err, ctx.Err())
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
