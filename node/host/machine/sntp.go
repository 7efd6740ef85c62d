// sntp.go asks a server for the time (RFC 4330). The first process is root, so it reads only fixed
// fields in the first 48 bytes of a response. Nothing is authenticated: the host owns the time.

package machine

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"concordat/ledger/base/dial"
)

// The offsets of a packet's fields, and their values. The first byte has leap, version and mode.
const (
	atStratum, atKissCode           = 1, 12
	atOrigin, atReceive, atTransmit = 24, 32, 40

	minNTPVersion, ntpVersion = 3, 4
	modeClient, modeServer    = 3, 4
	leapUnsynchronized        = 3
	maxStratum                = 15
)

const responseTimeout = 3 * time.Second

var errKissOfDeath = errors.New("the server refuses the request")

type ntpPacket [48]byte

func (p *ntpPacket) timestamp(at int) uint64 { return binary.BigEndian.Uint64(p[at:]) }

// timeSample says how far the machine's clock is behind, give or take the uncertainty.
type timeSample struct{ offset, uncertainty time.Duration }

// fetchTime sends one request, from a new port.
func fetchTime(address string, timeout time.Duration) (timeSample, error) {
	conn, err := dial.Dialer{}.Dial("udp4", address)
	if err != nil {
		return timeSample{}, err
	}
	defer conn.Close()
	request := ntpPacket{ntpVersion<<3 | modeClient}
	rand.Read(request[atTransmit:]) // the server only repeats it, and a stranger cannot guess it
	sent := time.Now()
	if err := conn.SetDeadline(sent.Add(timeout)); err != nil {
		return timeSample{}, err
	}
	if _, err := conn.Write(request[:]); err != nil {
		return timeSample{}, err
	}
	for {
		var response ntpPacket
		size, err := conn.Read(response[:])
		if err != nil {
			return timeSample{}, err
		}
		if size == len(response) && response.timestamp(atOrigin) == request.timestamp(atTransmit) {
			return response.decodeSample(sent, time.Since(sent))
		}
	}
}

// decodeSample compares a response with the machine's clock.
func (p *ntpPacket) decodeSample(sent time.Time, roundTrip time.Duration) (timeSample, error) {
	if err := p.validate(); err != nil {
		return timeSample{}, err
	}
	received := decodeTimestamp(p.timestamp(atReceive))
	held := decodeTimestamp(p.timestamp(atTransmit)).Sub(received)
	if held < 0 || held > responseTimeout {
		return timeSample{}, errors.New("the response's timestamps contradict each other")
	}
	oneWay := max(roundTrip-held, 0) / 2 // a slow clock measures too short a round trip
	return timeSample{offset: received.Sub(sent.Add(oneWay)), uncertainty: oneWay}, nil
}

func (p *ntpPacket) validate() error {
	leap, version, mode, stratum := p[0]>>6, p[0]>>3&7, p[0]&7, p[atStratum]
	code := string(p[atKissCode : atKissCode+4])
	switch {
	case mode != modeServer || version < minNTPVersion || version > ntpVersion:
		return errors.New("the response is not that of an NTP server")
	case stratum == 0 && (code == "RATE" || code == "DENY" || code == "RSTR"):
		return fmt.Errorf("%w with the code %s", errKissOfDeath, code)
	case stratum == 0 || stratum > maxStratum || leap == leapUnsynchronized:
		return errors.New("the server is not synchronized")
	case p.timestamp(atReceive) == 0 || p.timestamp(atTransmit) == 0:
		return errors.New("the response lacks a timestamp")
	}
	return nil
}

// secondEra is the Unix time at which NTP's seconds wrap, in February 2036.
const secondEra = 2_085_978_496

// decodeTimestamp returns a time from 1968 to 2104, however wrong the machine's clock is.
func decodeTimestamp(timestamp uint64) time.Time {
	seconds, fraction := int32(timestamp>>32), uint32(timestamp)
	return time.Unix(secondEra+int64(seconds), int64(fraction)*int64(time.Second)>>32)
}
