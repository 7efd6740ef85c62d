// names.go has the names in a node's certificate beside its published host.

package founding

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// ParseBalancers reads the hosts of load balancers, with commas between them. "" names none.
func ParseBalancers(text string) (hosts []string, err error) {
	if text == "" {
		return nil, nil
	}
	for host := range strings.SplitSeq(text, ",") {
		host = strings.TrimSpace(host)
		ip, errIP := netip.ParseAddr(host)
		if !isHost(host) || isMalformedName(host) || errIP == nil && ip.IsUnspecified() {
			return nil, fmt.Errorf("--balancer %.80q: want a host name or an IP address without a port, as ledger.example.com", host)
		}
		hosts = append(hosts, host)
	}
	if len(hosts) >= keys.MaxSANs {
		return nil, fmt.Errorf("--balancer: want fewer than %d names", keys.MaxSANs)
	}
	return hosts, nil
}

// WithNames returns the addresses with further hosts for the certificate, in place of earlier ones.
func (a Addresses) WithNames(hosts []string) Addresses {
	own, _, _ := net.SplitHostPort(a.RPC) // it has been validated
	list := []string{own}
	for _, host := range hosts {
		if !slices.ContainsFunc(list, func(h string) bool { return strings.EqualFold(h, host) }) {
			list = append(list, host)
		}
	}
	a.otherNames = strings.Join(list[1:], ",")
	return a
}

// OtherNames returns the hosts that the certificate has beside the published one.
func (a Addresses) OtherNames() []string {
	return strings.FieldsFunc(a.otherNames, func(r rune) bool { return r == ',' })
}

// HasNames reports whether the certificate has all of some hosts.
func (a Addresses) HasNames(hosts []string) bool {
	return a.WithNames(append(a.OtherNames(), hosts...)) == a
}

// InheritNames gives addresses the further names of a seat, which may be nil, unless they have one
// that it lacks. A node takes a seat only with the names that it had, which after a move include
// the old host, and clients go on using the load balancer.
func (a Addresses) InheritNames(seat *Addresses) Addresses {
	if seat == nil || !seat.HasNames(a.OtherNames()) {
		return a
	}
	return a.WithNames(seat.OtherNames())
}

// requestedHosts returns the names that a node asked for in its certificate.
func requestedHosts(n *tables.NodeInfo) []string {
	csr, err := keys.ParseCSR([]byte(n.CertificateSigningRequest))
	if err != nil {
		return nil // it then asks for the published host alone
	}
	hosts := slices.DeleteFunc(csr.DNSNames, func(name string) bool {
		return !isHost(strings.TrimPrefix(name, "*."))
	})
	for _, ip := range csr.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// configuredHosts returns the names of subject_alt_names without their kinds.
func configuredHosts(names []string) (hosts []string) {
	for _, name := range names {
		_, host, _ := strings.Cut(name, ":")
		hosts = append(hosts, host)
	}
	return hosts
}
