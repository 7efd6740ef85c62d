package machine

import (
	"encoding/hex"
	"os"
	"slices"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/ntp"
)

// goodResponse was received at the start of 2030, and sent a quarter of a second later.
func goodResponse(t testing.TB) ntpPacket {
	return ntpPacket(fixture.Must(hex.DecodeString("240206ec" + "0000000000000000c0000201" +
		"f486560000000000" + "0102030405060708" + "f486570000000000" + "f486570040000000"))(t))
}

var startOf2030 = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestTheOffsetAllowsForTheWay(t *testing.T) {
	p, sent := goodResponse(t), startOf2030.Add(-10*time.Second)
	fixture.Returns(p.decodeSample(sent, 450*time.Millisecond))(t,
		timeSample{9900 * time.Millisecond, 100 * time.Millisecond})
	fixture.Returns(p.decodeSample(sent, time.Millisecond))(t, timeSample{10 * time.Second, 0})
}

func TestTimestampsGoOnIn2036(t *testing.T) {
	for timestamp, want := range map[uint64]string{
		0x83aa7e80_00000000: "1970-01-01T00:00:00Z",
		0xffffffff_80000000: "2036-02-07T06:28:15.5Z",
		0x00000000_40000000: "2036-02-07T06:28:16.25Z",
		0x7fffffff_ffffffff: "2104-02-26T09:42:23.999999999Z",
	} {
		fixture.Equal(t, decodeTimestamp(timestamp).UTC().Format(time.RFC3339Nano), want)
	}
}

func TestResponsesAreValidated(t *testing.T) {
	const zeros = "\x00\x00\x00\x00\x00\x00\x00\x00"
	const kiss = "\xe4\x00\x00\x00" + zeros
	for name, c := range map[string]struct {
		at          int
		bytes, want string
	}{
		"version 3":        {0, "\x1c", ""},
		"a leap second":    {0, "\x64", ""},
		"stratum 15":       {1, "\x0f", ""},
		"a source's name":  {12, "RATE", ""},
		"a client":         {0, "\x23", "not that of an NTP server"},
		"a broadcast":      {0, "\x25", "not that of an NTP server"},
		"version 2":        {0, "\x14", "not that of an NTP server"},
		"version 5":        {0, "\x2c", "not that of an NTP server"},
		"the alarm":        {0, "\xe4", "not synchronized"},
		"stratum 0":        {1, "\x00", "not synchronized"},
		"stratum 16":       {1, "\x10", "not synchronized"},
		"INIT":             {0, kiss + "INIT", "not synchronized"},
		"RATE":             {0, kiss + "RATE", "the code RATE"},
		"DENY":             {0, kiss + "DENY", "the code DENY"},
		"RSTR":             {0, kiss + "RSTR", "the code RSTR"},
		"no receive time":  {32, zeros, "lacks"},
		"no transmit time": {40, zeros, "lacks"},
		"sent too early":   {35, "\x01", "contradict"},
		"sent too late":    {43, "\x09", "contradict"},
	} {
		p := goodResponse(t)
		copy(p[c.at:], c.bytes)
		_, err := p.decodeSample(startOf2030, time.Second)
		fixture.FailsOrNoError(t, err, c.want, name)
	}
}

func TestOnlyTheResponseToTheRequestCounts(t *testing.T) {
	const ahead = 20 * 365 * 24 * time.Hour // in the second era
	origins := make(chan string, 2)
	server := ntp.Serve(t, func(request []byte) [][]byte {
		origins <- string(request[40:])
		wrong := ntp.Response(request, time.Now())
		foreign := slices.Clone(wrong)
		foreign[31]++
		extended := append(ntp.Response(request, time.Now().Add(ahead)), make([]byte, 900)...)
		return [][]byte{{}, wrong[:47], foreign, extended}
	})
	for range 2 {
		s := fixture.Must(fetchTime(server.String(), time.Minute))(t)
		if (s.offset - ahead).Abs() > time.Minute {
			t.Errorf("%+v, want the offset %v", s, ahead)
		}
	}
	if first := <-origins; first == <-origins {
		t.Error("two requests have the same timestamp")
	}
}

func TestASilentServerTimesOut(t *testing.T) {
	server := ntp.Serve(t, func([]byte) [][]byte { return nil })
	_, err := fetchTime(server.String(), time.Millisecond)
	fixture.Fails(t, err, os.ErrDeadlineExceeded)
}

func FuzzNTPResponse(f *testing.F) {
	good := goodResponse(f)
	f.Add(good[:], uint32(time.Second))
	f.Fuzz(func(t *testing.T, response []byte, roundTrip uint32) {
		var p ntpPacket
		copy(p[:], response)
		s, err := p.decodeSample(startOf2030, time.Duration(roundTrip))
		if err != nil {
			return
		}
		year := startOf2030.Add(s.offset).Year()
		if year < 1968 || year > 2104 ||
			s.uncertainty < 0 || 2*s.uncertainty > time.Duration(roundTrip) {
			t.Errorf("%x gives %+v", p, s)
		}
	})
}
