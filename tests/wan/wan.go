// Package wan joins sites by slow links. A site is a network namespace with one address, on a TUN
// device. This process carries the IP packets between the devices, so TCP is the kernel's own, with
// the settings that the kernel gives every new namespace. It needs Linux and root.
//
// The namespaces have no names, and nothing changes in the machine's own. They last as long as this
// process and those that it started there, which end with it. So nothing is left, however it ends.
//
// A TCP connection remembers its shortest round trip, with BBR for ten seconds, and is slow for so
// long after a link got a longer one. Set the round trip before the connections of a timed
// measurement are made.
package wan

import (
	"bytes"
	"container/heap"
	"errors"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// ErrUnsupported means that this machine or user cannot make sites.
var ErrUnsupported = errors.New("slow links need Linux, root and /dev/net/tun")

// addresses are set aside for benchmarks by RFC 2544. The first is that of an attached process.
var addresses = netip.MustParsePrefix("198.18.0.0/16")

// Net is a network of sites. It is safe for concurrent use.
type Net struct {
	poller *poller
	done   chan struct{} // closed when carry has returned

	mu          sync.Mutex // guards the fields below, and the links of the sites
	sites       map[netip.Addr]*Site
	lastAddress netip.Addr
	flights     flights
	frameCount  uint64
	longestLag  time.Duration
	closed      bool
	err         error // why carry returned early
}

// New makes a network without sites.
func New() (*Net, error) {
	p, err := newPoller()
	if err != nil {
		return nil, err
	}
	n := &Net{
		poller: p, done: make(chan struct{}), sites: map[netip.Addr]*Site{},
		lastAddress: addresses.Addr().Next(),
	}
	go n.carry()
	return n, nil
}

// Add makes a site with this link.
func (n *Net) Add(link Link) (*Site, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	space, err := newNamespace()
	if err != nil {
		return nil, err
	}
	n.lastAddress = n.lastAddress.Next()
	s := &Site{Addr: n.lastAddress, net: n, space: space, link: &linkState{Link: link}}
	if err := n.connect(s); err != nil {
		return nil, err
	}
	return s, nil
}

// Attach lets this process reach all sites as if it stood at each: its packets pass no link, and
// are not counted. The process must have called Isolate, and can have one network at a time.
func (n *Net) Attach() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	space, err := isolatedNamespace()
	if err != nil {
		return err
	}
	return n.connect(&Site{Addr: addresses.Addr().Next(), net: n, space: space})
}

// connect gives a site its device. The caller holds mu.
func (n *Net) connect(s *Site) error {
	err := s.space.run(func() (err error) {
		s.device, err = newDevice(netip.PrefixFrom(s.Addr, addresses.Bits()))
		return err
	})
	if err != nil {
		return errors.Join(err, s.space.close())
	}
	n.sites[s.Addr] = s
	n.poller.wake()
	return n.chooseBatching()
}

// chooseBatching lets the kernel hand over several segments at once, unless a link loses packets at
// random or by their size. They would then be lost in bursts. The caller holds mu.
func (n *Net) chooseBatching() (err error) {
	lossy := false
	for _, s := range n.sites {
		lossy = lossy || s.link != nil && s.link.needsSinglePackets()
	}
	for _, s := range n.sites {
		err = errors.Join(err, s.device.setBatching(!lossy))
	}
	return err
}

// Sent returns the bytes that all sites have sent.
func (n *Net) Sent() (total int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.sites {
		if s.link != nil {
			total += s.link.sent
		}
	}
	return total
}

// LongestLag returns the most that a packet has arrived later than its links say. While this
// process waits for a processor, all links stand still.
func (n *Net) LongestLag() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.longestLag
}

// Close ends the network. Its caller ends the processes at the sites.
func (n *Net) Close() error {
	n.mu.Lock()
	n.closed = true
	n.poller.wake()
	n.mu.Unlock()
	<-n.done
	err := errors.Join(n.err, n.poller.close())
	for _, s := range n.sites {
		err = errors.Join(err, s.device.close(), s.space.close())
	}
	return err
}

// carry moves all frames, until the network is closed.
func (n *Net) carry() {
	defer close(n.done)
	buffer := make([]byte, maxFrameSize)
	var devices []device
	var ready []int
	var sites []*Site // of the devices
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.closed && n.err == nil {
		for _, i := range ready {
			n.receive(sites[i], buffer)
		}
		next := n.deliver()
		if len(sites) != len(n.sites) {
			sites, devices = nil, nil
			for _, s := range n.sites {
				sites, devices = append(sites, s), append(devices, s.device)
			}
		}
		n.mu.Unlock()
		var err error
		ready, err = n.poller.wait(devices, next)
		n.mu.Lock()
		n.err = err
	}
}

// framesPerTurn keeps a busy site from delaying the frames of the others.
const framesPerTurn = 32

// receive sends the frames that a site has ready on their way.
func (n *Net) receive(from *Site, buffer []byte) {
	for range framesPerTurn {
		frame := from.device.read(buffer)
		if frame == nil {
			return
		}
		address, size, ok := parseFrame(frame)
		to := n.sites[address]
		if !ok || to == nil {
			continue
		}
		if from.link == nil || to.link == nil {
			to.device.write(frame)
			continue
		}
		if arrival, ok := from.link.sendTo(to.link, time.Now(), size, rand.Float64()); ok {
			n.frameCount++
			heap.Push(&n.flights, flight{bytes.Clone(frame), to, arrival, n.frameCount})
		}
	}
}

// deliver hands over the frames that have arrived. It returns when the next one does, or the zero
// time.
func (n *Net) deliver() (next time.Time) {
	for now := time.Now(); len(n.flights) > 0; {
		if n.flights[0].arrival.After(now) {
			return n.flights[0].arrival
		}
		f := heap.Pop(&n.flights).(flight)
		n.longestLag = max(n.longestLag, now.Sub(f.arrival))
		f.to.device.write(f.frame)
	}
	return time.Time{}
}
