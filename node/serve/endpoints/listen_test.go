package endpoints

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"concordat/node/host/config"
	_ "concordat/tests/fixture/watchdog"
)

// The published address is always one that others can connect to.
func TestPublishedAddresses(t *testing.T) {
	machine := config.Machine{Host: "n0", Addresses: []netip.Addr{
		netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("10.0.0.7"),
	}}
	all := []string{"10.0.0.7", "n0", "localhost", "127.0.0.1", "::1"}
	for _, c := range []struct {
		bind, published, bound, want string
		names                        []string
	}{
		{"127.0.0.1:0", "", "127.0.0.1:4711", "127.0.0.1:4711", []string{"127.0.0.1"}},
		{"n0.example.com:8000", "", "10.0.0.7:8000", "n0.example.com:8000", []string{"n0.example.com"}},
		{"0.0.0.0:8000", "n0.example.com:443", "0.0.0.0:8000", "n0.example.com:443", []string{"n0.example.com"}},
		{"0.0.0.0:8000", "", "0.0.0.0:8000", "10.0.0.7:8000", all},
		{"0.0.0.0:0", "", "0.0.0.0:4711", "10.0.0.7:4711", all},
		{"[::]:8000", "", "[::]:8000", "10.0.0.7:8000", all},
		{":8000", "", "[::]:8000", "10.0.0.7:8000", all},
		{"0.0.0.0:8000", "0.0.0.0:443", "0.0.0.0:8000", "10.0.0.7:443", all},
		{"127.0.0.1:8000", "0.0.0.0:8000", "127.0.0.1:8000", "127.0.0.1:8000", []string{"127.0.0.1"}},
	} {
		told := publishedAddress(c.bind, c.published, c.bound, machine)
		if names := certificateHosts(c.bind, c.published, told, machine); told != c.want ||
			!slices.Equal(names, c.names) {
			t.Errorf("%s as %q: %s %q, want %s %q", c.bind, c.published, told,
				names, c.want, c.names)
		}
	}
}

// The server gets the configured settings for browsers, and none without a configuration.
func TestCORSOfAnInterface(t *testing.T) {
	const file = `{"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:0"},"rpc_interfaces":{
		"web":{"bind_address":"127.0.0.1:0","cors":{"allowed_origins":["https://shop.example"]}},"main":{"bind_address":"127.0.0.1:0"}}},
		"command":{"type":"Join","join":{"target_rpc_address":"127.0.0.1:1"}}}`
	c, _, err := config.Read([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	web, other := c.Network.RPC["web"], c.Network.RPC["main"]
	if p := newServerInterface("web", &web, c).CORS; p == nil || len(p.Origins) != 1 ||
		p.MaxAge != 10*time.Minute {
		t.Errorf("%+v", p)
	}
	if p := newServerInterface("main", &other, c).CORS; p != nil {
		t.Errorf("%+v", p)
	}
}

func TestLoopbackIsNotPublishedForAnUnknownAddress(t *testing.T) {
	machine := config.Machine{Err: errors.New("no netlink")}
	for a, want := range map[[2]string]error{
		{"0.0.0.0:1", ""}: ErrUnknownAddress, {"0.0.0.0:1", "0.0.0.0:2"}: ErrUnknownAddress,
		{"0.0.0.0:1", "n0:1"}: nil, {"127.0.0.1:1", ""}: nil,
	} {
		var c config.Node
		c.Network.NodeToNode = config.Address{Bind: a[0], Published: a[1]}
		if err := checkPublishable(&c, machine); !errors.Is(err, want) {
			t.Errorf("%q: %v", a, err)
		}
	}
}
