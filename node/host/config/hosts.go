// hosts.go finds a name for a node that listens on all addresses of its machine. Clients cannot
// connect to 0.0.0.0, so they and the certificates get another name.

package config

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"syscall"
)

// Machine has the names and addresses of a machine.
type Machine struct {
	Host      string // "" if it has no name that fits a certificate
	Addresses []netip.Addr
	Err       error // why the addresses are unknown
}

// hostName matches names that certificates and addresses accept.
var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)

// LocalMachine describes this machine. It leaves out what the system does not tell.
func LocalMachine() (m Machine) {
	if name, err := os.Hostname(); err == nil && hostName.MatchString(name) {
		m.Host = name
	}
	found, err := net.InterfaceAddrs()
	m.Err = err
	for _, a := range found {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			m.Addresses = append(m.Addresses, prefix.Addr().Unmap())
		}
	}
	return m
}

// IsWildcardAddress reports whether HOST:PORT means all addresses of a machine.
func IsWildcardAddress(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.Unmap().IsUnspecified()
}

// IsLocalhost reports whether a name means loopback on every machine (RFC 6761).
func IsLocalhost(host string) bool {
	return strings.HasSuffix("."+strings.ToLower(host), ".localhost")
}

// NeedsDNS reports whether a host is a name other than localhost.
func NeedsDNS(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != "" && !IsLocalhost(host)
}

// ReachableHost returns the host name or address for other machines: the first address that is not
// local. It prefers IPv4, because a node that listens everywhere listens there.
func (m Machine) ReachableHost() string {
	best := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	for _, a := range m.Addresses {
		if a.IsGlobalUnicast() && (best.IsLoopback() || a.Is4() && !best.Is4()) {
			best = a
		}
	}
	return best.String()
}

// maxHosts keeps certificates short on machines with one address for each of many containers.
const maxHosts = 32

// Hosts returns the names with which clients may connect, ReachableHost first.
func (m Machine) Hosts() []string {
	list := []string{m.ReachableHost()}
	add := func(host string) {
		for _, known := range list {
			if host == known || host == "" {
				return
			}
		}
		if len(list) < maxHosts {
			list = append(list, host)
		}
	}
	for _, host := range []string{m.Host, "localhost", "127.0.0.1", "::1"} {
		add(host)
	}
	for _, a := range m.Addresses {
		if a.IsGlobalUnicast() {
			add(a.String())
		}
	}
	return list
}

// ListenAdvice says what to do about an error of net.Listen.
func ListenAdvice(err error) string {
	switch {
	case errors.Is(err, os.ErrPermission):
		return "choose a port from 1024 on, or give the node the capability CAP_NET_BIND_SERVICE"
	case errors.As(err, new(*net.DNSError)):
		return "bind to 0.0.0.0, which needs no DNS; the name for others is published_address"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "choose another address, one of this machine; the one for clients is published_address"
	}
	return "choose another address, or stop what uses this one"
}
