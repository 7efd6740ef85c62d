// network_linux.go sets the machine's address, through rtnetlink(7).

package machine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const loopbackIndex = 1

var errNoCard = errors.New("the machine has no card that the image has a driver for: give it one of virtio, gVNIC or Hyper-V")

func findCard() (index int, err error) {
	cards, err := net.Interfaces()
	if err != nil {
		return 0, err
	}
	for _, c := range cards {
		if c.Flags&net.FlagLoopback == 0 {
			return c.Index, nil
		}
	}
	return 0, errNoCard
}

func (n *Network) configure() error {
	card, err := awaitDevice(errNoCard, findCard)
	if err != nil {
		return err
	}
	if err := errors.Join(raiseLink(loopbackIndex),
		raiseLink(card, attribute(unix.IFLA_MTU, word(n.MTU)))); err != nil {
		return fmt.Errorf("starting the card with the mtu %d: %w", n.MTU, err)
	}
	index := word(uint32(card))
	if err := routeRequest(unix.RTM_NEWADDR, []byte{unix.AF_INET, byte(n.Address.Bits()), 0, 0},
		index, attribute(unix.IFA_LOCAL, n.Address.Addr().AsSlice())); err != nil {
		return fmt.Errorf("address: %w", err)
	}
	if n.Gateway.IsValid() {
		route := []byte{unix.AF_INET, 0, 0, 0, unix.RT_TABLE_MAIN, unix.RTPROT_STATIC,
			unix.RT_SCOPE_UNIVERSE, unix.RTN_UNICAST}
		// Some clouds give a machine a network of one address, and a gateway outside it.
		if err := routeRequest(unix.RTM_NEWROUTE, route, word(unix.RTNH_F_ONLINK),
			attribute(unix.RTA_GATEWAY, n.Gateway.AsSlice()),
			attribute(unix.RTA_OIF, index)); err != nil {
			return fmt.Errorf("gateway: %w", err)
		}
	}
	var servers []byte
	for _, server := range n.DNS {
		servers = fmt.Appendf(servers, "nameserver %s\n", server)
	}
	return os.WriteFile("/etc/resolv.conf", servers, 0o644)
}

func raiseLink(index int, attributes ...[]byte) error {
	return routeRequest(unix.RTM_SETLINK, word(0), word(uint32(index)), word(unix.IFF_UP),
		word(unix.IFF_UP), slices.Concat(attributes...))
}

func word(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }

// attribute encodes a value of four bytes, which needs no padding.
func attribute(kind uint16, value []byte) []byte {
	head := binary.NativeEndian.AppendUint16(nil, uint16(unix.SizeofRtAttr+len(value)))
	return append(binary.NativeEndian.AppendUint16(head, kind), value...)
}

// routeRequest sends one message to the kernel, and returns the error in its response.
func routeRequest(kind uint16, parts ...[]byte) error {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	request := append(make([]byte, unix.SizeofNlMsghdr), slices.Concat(parts...)...)
	binary.NativeEndian.PutUint32(request, uint32(len(request)))
	binary.NativeEndian.PutUint16(request[4:], kind)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_ACK|unix.NLM_F_CREATE)
	if _, err := unix.Write(socket, request); err != nil {
		return err
	}
	var response [1024]byte
	if _, err := unix.Read(socket, response[:]); err != nil {
		return err
	}
	if code := int32(binary.NativeEndian.Uint32(response[unix.SizeofNlMsghdr:])); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}
