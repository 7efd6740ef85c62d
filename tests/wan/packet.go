package wan

import (
	"encoding/binary"
	"net/netip"
	"time"
)

// A frame is what a TUN device reads and writes: a virtio_net_hdr, and then an IP packet. The
// packet may stand for several TCP segments, which the kernel hands over at once. That saves most
// of the CPU.
const (
	frameHeaderSize   = 10
	segmentSizeOffset = 4 // of gso_size, which is 0 for a single packet
	maxFrameSize      = frameHeaderSize + 1<<16

	minIPHeaderSize   = 20
	destinationOffset = 16
	tcpLengthOffset   = 12 // of the length of a TCP header
)

// parseFrame returns where a frame goes, and its size on a wire, where each segment has headers of
// its own. It reports false unless the frame has an IPv4 packet.
func parseFrame(frame []byte) (to netip.Addr, size int, ok bool) {
	if len(frame) < frameHeaderSize+minIPHeaderSize || frame[frameHeaderSize]>>4 != 4 {
		return to, 0, false
	}
	packet := frame[frameHeaderSize:]
	to, size = netip.AddrFrom4([4]byte(packet[destinationOffset:])), len(packet)
	segmentSize := int(binary.NativeEndian.Uint16(frame[segmentSizeOffset:]))
	ipHeader := 4 * int(packet[0]&0xf)
	if segmentSize > 0 && size > ipHeader+tcpLengthOffset {
		headers := ipHeader + 4*int(packet[ipHeader+tcpLengthOffset]>>4)
		size += (size - headers - 1) / segmentSize * headers
	}
	return to, size, true
}

// flight is a frame on its way.
type flight struct {
	frame   []byte
	to      *Site
	arrival time.Time
	number  uint64 // keeps the order of frames that arrive at the same time
}

// flights is a container/heap with the earliest arrival first.
type flights []flight

// Len implements heap.Interface.
func (f flights) Len() int { return len(f) }

// Less implements heap.Interface.
func (f flights) Less(i, j int) bool {
	if f[i].arrival.Equal(f[j].arrival) {
		return f[i].number < f[j].number
	}
	return f[i].arrival.Before(f[j].arrival)
}

// Swap implements heap.Interface.
func (f flights) Swap(i, j int) { f[i], f[j] = f[j], f[i] }

// Push implements heap.Interface.
func (f *flights) Push(x any) { *f = append(*f, x.(flight)) }

// Pop implements heap.Interface.
func (f *flights) Pop() any {
	last := len(*f) - 1
	x := (*f)[last]
	(*f)[last], *f = flight{}, (*f)[:last]
	return x
}
