// config.go changes the addresses in a node's configuration, and keeps all else.

package move

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"concordat/node/tools/govern/founding"
)

// configuration is a node's file, as JSON has it.
type configuration object

// parseConfiguration returns nil unless the text is JSON with a node's interfaces.
func parseConfiguration(text []byte) (c configuration) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&c) != nil || c.peerInterface() == nil || len(c.interfaces()) == 0 {
		return nil
	}
	return c
}

func child(parent object, name string) object {
	o, _ := parent[name].(object)
	return o
}

func (c configuration) peerInterface() object {
	return child(child(c, "network"), "node_to_node_interface")
}

func (c configuration) interfaces() (list []object) {
	all := child(child(c, "network"), "rpc_interfaces")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if i := child(all, name); i != nil {
			list = append(list, i)
		}
	}
	return list
}

func boundAt(i object) string {
	address, _ := i["bind_address"].(string)
	return address
}

func publishedAt(i object) string {
	address, _ := i["published_address"].(string)
	return strings.ToLower(cmp.Or(address, boundAt(i)))
}

// interfaceAt returns the interface for clients that has an address, or nil.
func (c configuration) interfaceAt(address string) object {
	for _, i := range c.interfaces() {
		if publishedAt(i) == address {
			return i
		}
	}
	return nil
}

// withPlaceOf returns a copy with the sections of another configuration that a move changes.
func (c configuration) withPlaceOf(other configuration) configuration {
	next := maps.Clone(c)
	for _, section := range []string{"network", "node_certificate"} {
		if other[section] != nil {
			next[section] = other[section]
		}
	}
	return parseConfiguration(encode(next))
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func withHost(address, host string) string {
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(host, port)
}

// relocate moves the interface at an address. Others on its host go along, and keep their ports.
func (c configuration) relocate(from string, to founding.Addresses) {
	rpcBind, peerBind := to.Binds()
	place := func(i object, published, bind string) {
		i["published_address"], i["bind_address"] = published, bind
	}
	place(c.peerInterface(), to.Peer, peerBind)
	for _, i := range c.interfaces() {
		switch at := publishedAt(i); {
		case at == from:
			place(i, to.RPC, rpcBind)
		case hostOf(at) != hostOf(from):
		case hostOf(boundAt(i)) == hostOf(from):
			place(i, withHost(at, hostOf(to.RPC)), withHost(boundAt(i), hostOf(to.RPC)))
		default:
			place(i, withHost(at, hostOf(to.RPC)), boundAt(i))
		}
	}
	name := "dNSName:" + hostOf(to.RPC)
	if _, err := netip.ParseAddr(hostOf(to.RPC)); err == nil {
		name = "iPAddress:" + hostOf(to.RPC)
	}
	certificate := child(c, "node_certificate")
	names, _ := certificate["subject_alt_names"].([]any)
	if len(names) > 0 && !slices.Contains(names, any(name)) {
		certificate["subject_alt_names"] = append(names, name)
	}
}
