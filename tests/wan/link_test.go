//go:build integration

package wan

import (
	"container/heap"
	"encoding/binary"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestParseLink(t *testing.T) {
	fixture.Equal(t, fixture.Must(ParseLink("100mbit,80ms"))(t),
		Link{Mbit: 100, RoundTrip: 80 * time.Millisecond})
	fixture.Equal(t, fixture.Must(ParseLink("0.5mbit,1s,1%"))(t),
		Link{Mbit: 0.5, RoundTrip: time.Second, Loss: 0.01})
	for _, text := range []string{
		"", "100mbit", "100,80ms", "80ms,100mbit", "0mbit,80ms", "NaNmbit,80ms", "1mbit,-1ms",
		"1mbit,80", "1mbit,1ms,1", "1mbit,1ms,100%", "1mbit,1ms,1%,1%",
	} {
		_, err := ParseLink(text)
		fixture.Fails(t, err, "is no link")
	}
}

// send returns after how many milliseconds 1,000 bytes arrive, or -1 if they do not.
func send(from, to *linkState, chance float64) int64 {
	now := time.Unix(1, 0)
	arrival, ok := from.sendTo(to, now, 1000, chance)
	if !ok {
		return -1
	}
	return arrival.Sub(now).Milliseconds()
}

func TestPacketsShareALinkUntilItsQueueIsFull(t *testing.T) {
	slow := Link{Mbit: 1, RoundTrip: 80 * time.Millisecond, Queue: 20 * time.Millisecond}
	fast := Link{RoundTrip: 40 * time.Millisecond}
	site, others := &linkState{Link: slow}, []*linkState{{Link: fast}, {Link: fast}}
	for i, want := range []int64{38, 46, 54, -1} { // 30 ms of delay, and 8 ms for each packet
		fixture.Equal(t, send(site, others[i%2], 0), want, "up")
		fixture.Equal(t, send(others[i%2], site, 0), want, "down")
	}
	fixture.Equal(t, site.sent, 3000)
	fixture.Equal(t, others[0].sent+others[1].sent, 4000)
}

func TestLossHoldsInBothDirections(t *testing.T) {
	lossy, sound := &linkState{Link: Link{Loss: 0.25}}, &linkState{}
	for chance, want := range map[float64]int64{0.24: -1, 0.25: 0} {
		fixture.Equal(t, send(lossy, sound, chance), want)
		fixture.Equal(t, send(sound, lossy, chance), want)
	}
	fixture.Equal(t, sound.sent, 2000)
}

func TestLargePacketsAreLostInBothDirections(t *testing.T) {
	for mtu, want := range map[int]int64{999: -1, 1000: 0} {
		narrow, sound := &linkState{Link: Link{MTU: mtu}}, &linkState{}
		fixture.Equal(t, send(narrow, sound, 0), want)
		fixture.Equal(t, send(sound, narrow, 0), want)
	}
}

func TestTheLongestLagIsKept(t *testing.T) {
	var n Net
	for _, lag := range []time.Duration{time.Hour, time.Second} {
		heap.Push(&n.flights, flight{to: &Site{}, arrival: time.Now().Add(-lag)})
		n.deliver()
	}
	fixture.Equal(t, n.LongestLag().Truncate(time.Hour), time.Hour)
}

func TestEachSegmentCountsWithItsHeaders(t *testing.T) {
	const headers, segmentSize = 52, 1448
	for payload, segments := range map[int]int{1: 1, 1448: 1, 1449: 2, 14480: 10} {
		frame := make([]byte, frameHeaderSize+headers+payload)
		binary.NativeEndian.PutUint16(frame[segmentSizeOffset:], segmentSize)
		packet := frame[frameHeaderSize:]
		packet[0], packet[minIPHeaderSize+tcpLengthOffset] = 0x45, 0x80
		copy(packet[destinationOffset:], []byte{198, 18, 0, 7})
		to, size, ok := parseFrame(frame)
		fixture.Equal(t, ok, true)
		fixture.Equal(t, to.String(), "198.18.0.7")
		fixture.Equal(t, size, payload+segments*headers)
	}
}
