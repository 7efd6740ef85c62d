//go:build integration

package netproxy

import (
	"net"
	"os"
	"syscall"
	"testing"

	"concordat/tests/fixture"
)

// connect returns both ends of a new connection from a port. 0 is any port.
func connect(t *testing.T, port int) (dialled, accepted *net.TCPConn) {
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { l.Close() })
	d := net.Dialer{
		LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port},
		Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				fixture.Check(t,
					syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
			})
		},
	}
	a := fixture.Must(d.Dial("tcp", l.Addr().String()))(t)
	b := fixture.Must(l.Accept())(t)
	t.Cleanup(func() { a.Close(); b.Close() })
	return a.(*net.TCPConn), b.(*net.TCPConn)
}

// The kernel gives one port to several connections. A node that gave up dialling must not be taken
// for the owner of another one.
func TestConnectionsFromOnePortAreDistinguished(t *testing.T) {
	dialled, first := connect(t, 0)
	_, second := connect(t, dialled.LocalAddr().(*net.TCPAddr).Port)
	fixture.Equal(t, findPeerProcess(first, nil), os.Getpid(), "owner of an open connection")
	fixture.Check(t, dialled.Close())
	fixture.Equal(t, findPeerProcess(first, nil), 0, "owner of a closed connection")
	fixture.Equal(t, findPeerProcess(second, nil), os.Getpid(), "owner of the other one")
}

// A killed process shows no open files, and has its sockets until its last fsync returns. So does a
// process that has sent a socket away.
func TestASocketWithoutAProcessHasNoOwner(t *testing.T) {
	dialled, accepted := connect(t, 0)
	pair := fixture.Must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0))(t)
	defer syscall.Close(pair[0])
	defer syscall.Close(pair[1])
	f := fixture.Must(dialled.File())(t)
	fixture.Check(t, syscall.Sendmsg(pair[0], []byte{0}, syscall.UnixRights(int(f.Fd())), nil, 0))
	f.Close()
	dialled.Close()
	if findSocket(accepted.RemoteAddr(), accepted.LocalAddr()) == "" {
		t.Fatal("the socket is gone")
	}
	fixture.Equal(t, findPeerProcess(accepted, []int{os.Getpid()}), 0)
}
