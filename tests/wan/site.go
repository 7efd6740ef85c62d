package wan

import (
	"net"
	"net/netip"
	"os/exec"
	"time"

	"concordat/node/tools/operate/nodeproc"
)

// Site is a machine behind a link. It has a loopback of its own. What it sends to its own address
// passes no link.
type Site struct {
	Addr netip.Addr

	net    *Net
	space  namespace
	device device
	link   *linkState // nil for an attached process
}

// HostPort returns the address of a port of the site.
func (s *Site) HostPort(port int) string {
	return netip.AddrPortFrom(s.Addr, uint16(port)).String()
}

// SetLink changes the site's link. Packets on their way arrive as before.
func (s *Site) SetLink(link Link) error {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	s.link.Link = link
	return s.net.chooseBatching()
}

// Sent returns the bytes of the IP packets that have left the site, also if they were lost later.
func (s *Site) Sent() int64 {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	return s.link.sent
}

// Run calls f at the site: the sockets and processes that f makes on its own goroutine are there.
func (s *Site) Run(f func() error) error { return s.space.run(f) }

// Start starts a command at the site. Its process ends with this one at the latest.
func (s *Site) Start(cmd *exec.Cmd) error {
	nodeproc.SetKillWithParent(cmd)
	return s.Run(cmd.Start)
}

const dialTimeout = 30 * time.Second

// Dial opens a TCP connection from the site to an IP address and port.
func (s *Site) Dial(address string) (c net.Conn, err error) {
	err = s.Run(func() error {
		c, err = net.DialTimeout("tcp4", address, dialTimeout)
		return err
	})
	return c, err
}

// Listen opens a TCP port at the site's address. 0 is any free one.
func (s *Site) Listen(port int) (l net.Listener, err error) {
	err = s.Run(func() error {
		l, err = net.Listen("tcp4", s.HostPort(port))
		return err
	})
	return l, err
}
