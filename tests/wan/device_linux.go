package wan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// device is the file descriptor of a TUN device. The device goes when it is closed.
type device int

const (
	deviceName = "wan"
	// deviceQueue is so long that a link drops packets, and not the device while this process waits
	// for a core.
	deviceQueue = 10_000
)

// newDevice makes the device of this thread's namespace.
func newDevice(address netip.Prefix) (device, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	r, _ := unix.NewIfreq(deviceName) // fails only for a long name
	r.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, r); err == nil {
		err = configureDevice(address)
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("making a TUN device: %w", err), unix.Close(fd))
	}
	return device(fd), nil
}

func configureDevice(address netip.Prefix) error {
	setAddress := func(request uint, value []byte) error {
		return changeInterface(deviceName, request, func(r *unix.Ifreq) {
			_ = r.SetInet4Addr(value) // fails only for another length
		})
	}
	setQueue := func(r *unix.Ifreq) { r.SetUint32(deviceQueue) }
	return errors.Join(
		setAddress(unix.SIOCSIFADDR, address.Addr().AsSlice()),
		setAddress(unix.SIOCSIFNETMASK, net.CIDRMask(address.Bits(), 32)),
		changeInterface(deviceName, unix.SIOCSIFTXQLEN, setQueue),
		raiseInterface(deviceName))
}

func raiseInterface(name string) error {
	setUp := func(r *unix.Ifreq) { r.SetUint16(unix.IFF_UP) }
	return changeInterface(name, unix.SIOCSIFFLAGS, setUp)
}

// changeInterface changes an interface of this thread's namespace.
func changeInterface(name string, request uint, fill func(*unix.Ifreq)) error {
	r, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	fill(r)
	return unix.IoctlIfreq(socket, request, r)
}

// setBatching says whether a frame may have several TCP segments.
func (d device) setBatching(on bool) error {
	offloads := unix.TUN_F_CSUM
	if on {
		offloads |= unix.TUN_F_TSO4
	}
	return unix.IoctlSetInt(int(d), unix.TUNSETOFFLOAD, offloads)
}

// read returns the next frame, or nil if none is ready.
func (d device) read(buffer []byte) []byte {
	n, err := unix.Read(int(d), buffer)
	if err != nil {
		return nil
	}
	return buffer[:n]
}

// write hands a frame to the kernel. One that it refuses is lost.
func (d device) write(frame []byte) { _, _ = unix.Write(int(d), frame) }

func (d device) close() error { return unix.Close(int(d)) }

// poller waits for devices. Go's own timers would be up to a millisecond late.
type poller struct {
	wakeup int // an eventfd
	polled []unix.PollFd
	ready  []int
}

func newPoller() (*poller, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	return &poller{wakeup: fd}, err
}

// wait returns the indexes of the devices that have frames. It also returns after wake, and at the
// deadline unless that is zero. The result is valid until the next call.
func (p *poller) wait(devices []device, deadline time.Time) ([]int, error) {
	p.polled = append(p.polled[:0], unix.PollFd{Fd: int32(p.wakeup), Events: unix.POLLIN})
	for _, d := range devices {
		p.polled = append(p.polled, unix.PollFd{Fd: int32(d), Events: unix.POLLIN})
	}
	var timeout *unix.Timespec
	if !deadline.IsZero() {
		timeout = new(unix.NsecToTimespec(max(0, time.Until(deadline).Nanoseconds())))
	}
	if _, err := unix.Ppoll(p.polled, timeout, nil); err != nil && !errors.Is(err, unix.EINTR) {
		return nil, err
	}
	if p.polled[0].Revents != 0 {
		_, _ = unix.Read(p.wakeup, make([]byte, 8)) // it is readable
	}
	p.ready = p.ready[:0]
	for i, fd := range p.polled[1:] {
		if fd.Revents != 0 {
			p.ready = append(p.ready, i)
		}
	}
	return p.ready, nil
}

func (p *poller) wake() {
	_, _ = unix.Write(p.wakeup, binary.NativeEndian.AppendUint64(nil, 1)) // its counter has room
}

func (p *poller) close() error { return unix.Close(p.wakeup) }
