package config

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestNamesThatLackThePublishedHost(t *testing.T) {
	for _, c := range []struct{ names, bind, published, authority, missing string }{
		{"", "0.0.0.0:1", "a.example:1", "", ""},
		{"dNSName:lb.example", "0.0.0.0:1", "a.example:1", "", `add "dNSName:a.example"`},
		{"dNSName:lb.example", "10.0.0.5:1", "", "Node", `add "iPAddress:10.0.0.5"`},
		{"dNSName:10.0.0.5", "10.0.0.5:1", "", "", `add "iPAddress:10.0.0.5"`},
		{"iPAddress:10.0.0.5", "10.0.0.5:1", "[2001:db8::1]:1", "", `add "iPAddress:2001:db8::1"`},
		{"dNSName:lb.example dNSName:A.example", "0.0.0.0:1", "a.example:1", "", ""},
		{"dNSName:*.nodes.example", "0.0.0.0:1", "a.nodes.example:1", "", ""},
		{"iPAddress:2001:db8:0::1", "[2001:db8::1]:1", "", "", ""},
		{"dNSName:lb.example", "10.0.0.5:1", "", "Unsecured", ""},
	} {
		n, i := new(Node), Interface{Bind: c.bind, Published: c.published}
		i.Endorsement.Authority = c.authority
		n.Network.RPC, n.NodeCertificate.SANs = map[string]Interface{"a": i}, strings.Fields(c.names)
		got := strings.Join(n.Warnings(), "\n")
		fixture.Equal(t, got == "", c.missing == "", c)
		fixture.Contains(t, got, c.missing)
	}
}
