// owner_linux.go asks the kernel for one socket, by sock_diag(7). /proc/net/tcp has the same facts,
// but a search there reads all sockets of the machine, and may miss one while others close.

package localuser

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// socketID is struct inet_diag_sockid. Ports and addresses are in the network's byte order.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                uint64
}

// noCookie is INET_DIAG_NOCOOKIE, with which the addresses alone name a socket.
const noCookie = ^uint64(0)

// diagRequest is a message with struct inet_diag_req_v2.
type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [6]byte // extensions and states, which only a list of sockets needs
	ID               socketID
}

// diagResponse is a message with struct inet_diag_msg.
type diagResponse struct {
	Header        unix.NlMsghdr
	Family, State uint8
	_             [2]byte // timer and retransmissions
	ID            socketID
	_             [3]uint32 // expiry and queues
	Owner, Inode  uint32
}

var errNoPeer = errors.New("no program of this machine has the connection open")

// probe finds out whether the kernel answers, by asking for a listener of this process.
func probe(listener netip.AddrPort) error {
	_, err := findSocket(listener, netip.AddrPort{})
	return err
}

// findOwner returns the user who made the socket at the other end of a connection.
func findOwner(conn *net.TCPConn) (uint32, error) {
	own, _ := conn.LocalAddr().(*net.TCPAddr)
	peer, _ := conn.RemoteAddr().(*net.TCPAddr)
	socket, err := findSocket(peer.AddrPort(), own.AddrPort())
	if err != nil {
		return 0, err
	}
	// A caller that has sent its request and left must not pass as another user. The kernel shows
	// a closed socket without an inode, as root's. After a reset it shows a listener at the same
	// port, or the next connection from there.
	isOpen := socket.State == unix.BPF_TCP_ESTABLISHED || socket.State == unix.BPF_TCP_FIN_WAIT1 ||
		socket.State == unix.BPF_TCP_FIN_WAIT2
	if socket.Inode == 0 || !isOpen || !isConnected(conn) {
		return 0, errNoPeer
	}
	return socket.Owner, nil
}

// isConnected reports whether a connection has not been reset.
func isConnected(conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	errControl := raw.Control(func(fd uintptr) { _, err = unix.Getpeername(int(fd)) })
	return cmp.Or(errControl, err) == nil
}

// findSocket returns the socket of TCP with these addresses, or else the listener at local.
func findSocket(local, remote netip.AddrPort) (*diagResponse, error) {
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP}
	request.Header = unix.NlMsghdr{
		Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY,
		Flags: unix.NLM_F_REQUEST,
	}
	if local.Addr().Unmap().Is4() {
		request.Family = unix.AF_INET
	}
	id := &request.ID
	id.Cookie = noCookie
	binary.BigEndian.PutUint16(id.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(id.RemotePort[:], remote.Port())
	copy(id.Local[:], local.Addr().Unmap().AsSlice())
	copy(id.Remote[:], remote.Addr().Unmap().AsSlice())

	message, err := askKernel(&request)
	if err != nil {
		return nil, fmt.Errorf("the kernel's sock_diag, which needs AF_NETLINK: %w", err)
	}
	var response diagResponse
	_, err = binary.Decode(message, binary.NativeEndian, &response)
	if err != nil || response.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return nil, errors.New("the kernel's sock_diag shows no such socket")
	}
	return &response, nil
}

// askKernel never waits: the kernel has queued its response when the request is sent. Only a
// process that administers the network could send to this socket too.
func askKernel(request *diagRequest) ([]byte, error) {
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK,
		unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	kernel := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	if err := unix.Sendto(fd, message, 0, kernel); err != nil {
		return nil, err
	}
	response := make([]byte, binary.Size(diagResponse{})) // the attributes after it are cut off
	n, err := unix.Read(fd, response)
	if err != nil {
		return nil, err
	}
	return response[:n], nil
}
