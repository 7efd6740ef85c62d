//go:build integration

package datacentre

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/wan/wantest"
)

// nameFault is how a name server responds. Without a fault, each name is 127.0.0.1.
type nameFault struct {
	delay               time.Duration
	dropsIPv6, isBroken bool
	firstAddress        string
}

func (f *nameFault) respond(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	switch {
	case f.isBroken:
		m.RCode = dnsmessage.RCodeServerFailure
	case q.Type != dnsmessage.TypeA && f.dropsIPv6:
		return nil
	case q.Type == dnsmessage.TypeA:
		for address := range strings.FieldsSeq(f.firstAddress + " 127.0.0.1") {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
			})
		}
	}
	time.Sleep(f.delay)
	response, _ := m.Pack() // it was just unpacked
	return response
}

// serveNames gives an organisation a name server of its own.
func serveNames(t *testing.T, o *orgs.Org, ip string) *atomic.Pointer[nameFault] {
	server := fixture.Must(net.ListenPacket("udp", ip+":53"))(t)
	t.Cleanup(func() { _ = server.Close() })
	fault := new(atomic.Pointer[nameFault])
	fault.Store(new(nameFault))
	go func() {
		for {
			query := make([]byte, 1500)
			size, from, err := server.ReadFrom(query)
			if err != nil {
				return
			}
			go func() {
				if response := fault.Load().respond(query[:size]); response != nil {
					_, _ = server.WriteTo(response, from) // the test may have ended
				}
			}()
		}
	}()
	conf := fixture.Save(t, "resolv.conf", "nameserver "+ip+"\n")
	o.Launch = launchAfter("mount --bind " + conf + " /etc/resolv.conf")
	return fault
}

// swallowConnections makes a port of 127.0.0.2 behave as one behind a firewall: its queue is full.
func swallowConnections(t *testing.T, port int) {
	const stream = syscall.SOCK_STREAM | syscall.SOCK_CLOEXEC
	fd := fixture.Must(syscall.Socket(syscall.AF_INET, stream, 0))(t)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	address := &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 2}}
	fixture.Check(t, syscall.Bind(fd, address))
	fixture.Check(t, syscall.Listen(fd, 0))
	conn := fixture.Must(net.Dial("tcp", fmt.Sprint("127.0.0.2:", port)))(t)
	t.Cleanup(func() { _ = conn.Close() })
}

func TestFaultsOfNamesCostOnlyTime(t *testing.T) {
	t.Parallel()
	wantest.Attached(t) // fails unless this process has a network of its own
	list := orgs.New(t, "alice", "bob", "carol")
	var faults []*atomic.Pointer[nameFault]
	for i, o := range list {
		faults = append(faults, serveNames(t, o, fmt.Sprint("127.0.53.", i+1)))
		port := int(netip.MustParseAddrPort(o.Address).Port())
		swallowConnections(t, port)
		swallowConnections(t, port+1000)
		o.Run("concordat init member " + o.Name).Exits(0)
		o.Address = fmt.Sprintf("%s.banks.test:%d", o.Name, port)
	}
	line := "concordat init service ../*/*.card --platform virtual"
	for _, o := range list {
		o.Run(line + " --bind 127.0.0.1 --address " + o.Address).Exits(0)
		o.Boot()
		line = "concordat join ../alice/service.invitation --yes --allow virtual"
	}
	alice, carol := list[0], list[2]
	for _, o := range list {
		o.WaitFollowing()
	}
	for _, fault := range []*nameFault{
		{delay: 4 * time.Second}, {dropsIPv6: true}, {firstAddress: "127.0.0.2"},
	} {
		carol.Node.Signal(syscall.SIGTERM)
		carol.Node.WaitExit()
		faults[2].Store(fault)
		carol.StartNode()
		carol.Node.WaitOutput("catch-up: complete")
		awaitStatus(t, carol, "all is well")
		carol.Run("concordat backup run backup --url https://" + alice.Address).Exits(0)
	}

	faults[2].Store(&nameFault{isBroken: true})
	const unresolved = `the name "alice.banks.test" cannot be resolved`
	carol.Run("concordat gov members --url https://" + alice.Address).Fails().PrintsStderr(unresolved)
	carol.Node.Signal(syscall.SIGTERM)
	carol.Node.WaitExit()
	carol.StartNode()
	carol.Node.WaitOutput("cannot be resolved")
	faults[2].Store(new(nameFault))
	awaitStatus(t, carol, "all is well")
}
