package config_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"concordat/node/host/config"
	"concordat/tests/fixture"
)

func addresses(list ...string) (out []netip.Addr) {
	for _, a := range list {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

func TestEverywhere(t *testing.T) {
	for address, want := range map[string]bool{
		"0.0.0.0:8000": true, "[::]:8000": true, ":8000": true,
		"[::ffff:0.0.0.0]:8000": true, "[0::0]:1": true,
		"127.0.0.1:8000": false, "[::1]:8000": false, "n0.example.com:443": false,
		"0.0.0.0": false, "": false,
	} {
		fixture.Equal(t, config.IsWildcardAddress(address), want, address)
	}
}

func TestMachineHostNames(t *testing.T) {
	for name, c := range map[string]struct {
		m    config.Machine
		want []string
	}{
		"container":      {config.Machine{Host: "3f2a", Addresses: addresses("127.0.0.1", "172.17.0.2")}, []string{"172.17.0.2", "3f2a", "localhost", "127.0.0.1", "::1"}},
		"IPv6 first":     {config.Machine{Addresses: addresses("::1", "fe80::1", "2001:db8::7", "10.0.0.7")}, []string{"10.0.0.7", "localhost", "127.0.0.1", "::1", "2001:db8::7"}},
		"IPv6 only":      {config.Machine{Host: "n0", Addresses: addresses("::1", "2001:db8::7")}, []string{"2001:db8::7", "n0", "localhost", "127.0.0.1", "::1"}},
		"no network":     {config.Machine{Host: "localhost", Addresses: addresses("127.0.0.1")}, []string{"127.0.0.1", "localhost", "::1"}},
		"nothing at all": {config.Machine{}, []string{"127.0.0.1", "localhost", "::1"}},
	} {
		if got := c.m.Hosts(); !slices.Equal(got, c.want) || got[0] != c.m.ReachableHost() {
			t.Errorf("%s: %q", name, got)
		}
	}
	var many config.Machine
	for i := range 1000 {
		many.Addresses = append(many.Addresses,
			netip.MustParseAddr(fmt.Sprintf("10.0.%d.%d", i/250, i%250+1)))
	}
	fixture.Equal(t, len(many.Hosts()), 32, "names of a machine with many addresses")
}
