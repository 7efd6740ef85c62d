// Package ownnode lets an organisation's tools reach its node where that is bound. Many routers do
// not loop a connection to their public address back, so no machine may need to reach the address
// that it publishes.
package ownnode

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/kv"
	"concordat/node/client/shortcut"
	"concordat/node/host/config"
)

// ConfigFile is the node's configuration in an organisation's folder.
const ConfigFile = "node/config.json"

// Interface is one at which the node serves clients.
type Interface struct {
	Published string `json:"published_address"`
	Bind      string `json:"bind_address"`
}

// HasURL reports whether some interface has published an address, given as https://HOST:PORT.
func HasURL(list []Interface, url string) bool {
	return indexOf(list, strings.TrimPrefix(strings.TrimRight(url, "/"), "https://")) >= 0
}

func indexOf(list []Interface, published string) int {
	return slices.IndexFunc(list, func(i Interface) bool {
		return strings.EqualFold(i.Published, published)
	})
}

// InFolder returns the interfaces of the node in an organisation's folder, none if it has no node.
func InFolder(dir string) []Interface {
	if c := readConfig(dir); c != nil {
		return InConfig(c)
	}
	return nil
}

// KeyringDirs returns the keyring's folder of the node in an organisation's folder, if it has one.
func KeyringDirs(dir string) []string {
	c := readConfig(dir)
	if dir == "" || c == nil {
		return nil
	}
	folder := config.Folder(dir)
	return []string{folder.Path(folder.KeyringDir(c))}
}

// readConfig returns nil if the folder has no valid configuration of a node.
func readConfig(dir string) *config.Node {
	text, err := textfile.ReadBounded(filepath.Join(dir, ConfigFile), textfile.MaxTextSize)
	if err != nil {
		return nil
	}
	c, _, err := config.Read(text, config.OverridesFromEnv(os.Environ()))
	if err != nil {
		return nil // the node reports that
	}
	return c
}

// InConfig returns the interfaces of a configuration.
func InConfig(c *config.Node) (list []Interface) {
	for _, name := range slices.Sorted(maps.Keys(c.Network.RPC)) {
		i := c.Network.RPC[name]
		list = append(list, Interface{cmp.Or(i.Published, i.Bind), i.Bind})
	}
	return list
}

// InLedger returns the interfaces of an operator's seats, for a folder whose node runs from a copy
// elsewhere.
func InLedger(tx *kv.Tx, operator string) (list []Interface) {
	if operator == "" {
		return nil
	}
	seats, _ := tables.InheritedSeats(tx) // the audit reports a bad row
	for _, id := range slices.Sorted(maps.Keys(seats)) {
		if seats[id].Operator != operator {
			continue
		}
		all := seats[id].Node.RPCInterfaces
		for _, name := range slices.Sorted(maps.Keys(all)) {
			var i tables.Interface
			if jsondoc.Unmarshal(all[name], &i) == nil {
				published := cmp.Or(i.PublishedAddress, i.BindAddress)
				list = append(list, Interface{published, i.BindAddress})
			}
		}
	}
	return list
}

// LocalAddress returns where a program beside the node connects to it.
func (i Interface) LocalAddress() string {
	host, port, _ := net.SplitHostPort(i.Bind) // a malformed address fails when it is dialled
	switch {
	case !config.IsWildcardAddress(i.Bind):
		return i.Bind
	case host == "::":
		return net.JoinHostPort("::1", port)
	}
	return net.JoinHostPort("127.0.0.1", port)
}

const (
	// connectTimeout and handshakeTimeout are for a node on this machine, or in its network.
	connectTimeout, handshakeTimeout = time.Second, 5 * time.Second
	// silentBackoff is how long a bound address is left alone after it did not answer.
	silentBackoff = 30 * time.Second
)

// WithShortcut returns a context whose clients dial the bound address in place of the published
// one. They still dial the published one if the node is not at the other, since the folder may be a
// copy on another machine. find is called for each connection, because a move changes its result.
func WithShortcut(ctx context.Context, find func() []Interface) context.Context {
	d := &dialer{find: find}
	return shortcut.With(ctx, d.dial)
}

type dialer struct {
	find     func() []Interface
	silentAt sync.Map // when a bound address last did not answer
}

func (d *dialer) dial(ctx context.Context, address string) net.Conn {
	list := d.find()
	at := indexOf(list, address)
	if at < 0 {
		return nil
	}
	local := list[at].LocalAddress()
	if when, ok := d.silentAt.Load(local); local == address ||
		ok && time.Since(when.(time.Time)) < silentBackoff {
		return nil
	}
	conn, err := dialNode(ctx, local, address)
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() && ctx.Err() == nil {
		d.silentAt.Store(local, time.Now())
	}
	return conn
}

// dialNode connects to a local address if the server there has a certificate for the published
// host. Another program may have that port, such as a sandbox on a member's laptop. This only
// chooses the way: the client verifies the certificate on the connection that it gets.
func dialNode(ctx context.Context, local, published string) (net.Conn, error) {
	plain := dial.Dialer{Timeout: connectTimeout}
	conn, err := plain.DialContext(ctx, "tcp", local)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(published) // the client has parsed it
	probe := tls.Client(conn, &tls.Config{
		ServerName: host, InsecureSkipVerify: true, MinVersion: tls.VersionTLS12,
	})
	defer probe.Close()
	limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := probe.HandshakeContext(limited); err != nil {
		return nil, err
	}
	if err := probe.ConnectionState().PeerCertificates[0].VerifyHostname(host); err != nil {
		return nil, err
	}
	return plain.DialContext(ctx, "tcp", local)
}
