package config

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
)

// NameWarnings returns a sentence for each published host that subject_alt_names lack. Those names
// take the place of the hosts, so clients would refuse the node there.
func (n *Node) NameWarnings() (list []string) {
	if len(n.NodeCertificate.SANs) == 0 {
		return nil
	}
	var cert x509.Certificate
	for _, san := range n.NodeCertificate.SANs {
		if kind, value, _ := strings.Cut(san, ":"); kind == "iPAddress" {
			cert.IPAddresses = append(cert.IPAddresses, net.ParseIP(value))
		} else {
			cert.DNSNames = append(cert.DNSNames, value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.Network.RPC)) {
		i := n.Network.RPC[name]
		address := cmp.Or(i.Published, i.Bind)
		host, _, err := net.SplitHostPort(address)
		showsOwn := i.Endorsement.Authority != "Unsecured" && i.Endorsement.Authority != "ACME"
		if err != nil || !showsOwn || IsWildcardAddress(address) ||
			cert.VerifyHostname(host) == nil {
			continue
		}
		kind := "dNSName:"
		if net.ParseIP(host) != nil {
			kind = "iPAddress:"
		}
		list = append(list,
			fmt.Sprintf("node_certificate.subject_alt_names: they lack the host of network.rpc_interfaces.%s, so members and followers refuse the node at %s: add %q", name, address, kind+host))
	}
	return list
}
