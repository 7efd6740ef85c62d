package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// operatorFeatures are the values of enabled_operator_features. Other values never were an error.
var operatorFeatures = []string{
	"SnapshotRead", "LedgerChunkRead", "SnapshotCreate", "LedgerChunkCreate",
}

// Warnings returns sentences about valid settings that may surprise the operator: addresses that
// others cannot reach, and certificates that expire before anybody looks at them.
func (n *Node) Warnings() []string {
	list := []string{} // not null, in JSON
	warnWildcard := func(at string, a Address) {
		address, key := a.Published, "published_address"
		if address == "" {
			address, key = a.Bind, "bind_address"
		}
		if IsWildcardAddress(address) {
			list = append(list,
				fmt.Sprintf("%s.%s: nobody can connect to %s, so others are told an address of this machine: set published_address to the HOST:PORT where they reach it", at, key, address))
		}
	}
	warnWildcard("network.node_to_node_interface", n.Network.NodeToNode)
	for _, name := range slices.Sorted(maps.Keys(n.Network.RPC)) {
		warnWildcard("network.rpc_interfaces."+name,
			Address{n.Network.RPC[name].Bind, n.Network.RPC[name].Published})
		for _, f := range n.Network.RPC[name].Features {
			if !slices.Contains(operatorFeatures, f) {
				list = append(list,
					fmt.Sprintf("network.rpc_interfaces.%s.enabled_operator_features: there is no feature %q: want one of %s", name, f, strings.Join(operatorFeatures, ", ")))
			}
		}
	}
	list = append(list, n.NameWarnings()...)
	return append(list, n.shortValidityWarnings()...)
}

// shortValidityWarnings warns of certificates of one day, CCF's default. They expire before members
// are used to renewing them. For a node that joins an open service, members decide the validity.
func (n *Node) shortValidityWarnings() (list []string) {
	warn := func(at, whose, action string, days uint64) {
		if days == 1 {
			list = append(list,
				fmt.Sprintf("%s: clients refuse %s after one day, unless members renew its certificate with %s: set more days", at, whose, action))
		}
	}
	const days = "initial_service_certificate_validity_days"
	switch n.Command.Type {
	case "Start":
		warn("command.start."+days, "the service",
			"set_service_certificate_validity", n.Command.Start.CertDays)
	case "Recover":
		warn("command.recover."+days, "the service",
			"set_service_certificate_validity", n.Command.Recover.CertDays)
	case "Auto":
		if len(n.Command.Start.Members) > 0 {
			warn("command.start."+days, "the service",
				"set_service_certificate_validity", n.Command.Start.CertDays)
		}
		warn("command.recover."+days, "a recovered service",
			"set_service_certificate_validity", n.Command.Recover.CertDays)
	case "Join":
		if !n.servesSelfSigned() {
			return list
		}
	}
	warn("node_certificate.initial_validity_days", "this node",
		"set_node_certificate_validity", n.NodeCertificate.Days)
	return list
}

// servesSelfSigned reports whether an interface has the node's self-signed certificate.
func (n *Node) servesSelfSigned() bool {
	for _, i := range n.Network.RPC {
		if i.Endorsement.Authority == "Node" {
			return true
		}
	}
	return false
}
