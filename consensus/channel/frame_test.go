package channel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

func newReader(b []byte, frame, message int) *frameReader {
	f := &frameReader{r: bytes.NewReader(b)}
	f.setLimits(frame, message)
	return f
}

// encodeMessages returns messages in the form in which one side writes them.
func encodeMessages(t testing.TB, splitAt int, messages ...[]byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := &frameWriter{w: &out, splitAt: splitAt}
	for i, m := range messages {
		fixture.Check(t, w.writeMessage(byte(1+i%MaxKind), m))
	}
	fixture.Check(t, w.flush())
	return out.Bytes()
}

func pattern(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i * 7)
	}
	return b
}

func TestMessagesArriveWhole(t *testing.T) {
	var messages [][]byte
	for _, n := range []int{
		0, 1, 99, 100, 101, 199, 200, 201, 5000, coalesceBytes - headerSize, coalesceBytes,
		coalesceBytes + 1, 3 << 20,
	} {
		messages = append(messages, pattern(n))
	}
	for _, splitAt := range []int{100, coalesceBytes, 1 << 20} {
		r := newReader(encodeMessages(t, splitAt, messages...), splitAt+totalSize, 3<<20)
		for i, want := range messages {
			kind, got, err := r.readMessage()
			if err != nil || kind != byte(1+i) || !bytes.Equal(got, want) {
				t.Fatalf("split at %d: message of %d bytes: kind %d, %d bytes, %v", splitAt,
					len(want), kind, len(got), err)
			}
		}
		if _, _, err := r.readMessage(); err != io.EOF {
			t.Errorf("after the last message: %v", err)
		}
	}
}

func TestLimitsOfMessages(t *testing.T) {
	for _, c := range []struct {
		name           string
		size, splitAt  int
		frame, message int
		fits           bool
	}{
		{"frame at its limit", 100, 1000, 100, 1000, true},
		{"frame above", 101, 1000, 100, 1000, false},
		{"message in one frame at its limit", 100, 1000, 200, 100, true},
		{"message in one frame above", 101, 1000, 200, 100, false},
		{"message in many frames at its limit", 1000, 100, 108, 1000, true},
		{"message in many frames above", 1001, 100, 108, 1000, false},
	} {
		_, _, err := newReader(encodeMessages(t, c.splitAt, pattern(c.size)), c.frame, c.message).
			readMessage()
		var f *Fault
		if c.fits != (err == nil) || !c.fits &&
			(!errors.As(err, &f) || f.Reason != ReasonOversize) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestATruncatedStreamIsNoMessage(t *testing.T) {
	whole := encodeMessages(t, 100, pattern(250))
	for n := range len(whole) {
		_, _, err := newReader(whole[:n], 200, 1000).readMessage()
		if n == 0 && err != io.EOF || n > 0 && err != io.ErrUnexpectedEOF {
			t.Errorf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
}

// A length alone takes almost no memory.
func TestAllocationFollowsReceivedBytes(t *testing.T) {
	single := binary.LittleEndian.AppendUint32(nil, MaxFrame)
	single = append(single, 1)
	single = binary.LittleEndian.AppendUint64(single, 0)
	split := binary.LittleEndian.AppendUint32(nil, MaxFrame)
	split = append(split, 1|moreFrames)
	split = binary.LittleEndian.AppendUint64(split, 0)
	split = binary.LittleEndian.AppendUint64(split, MaxMessage)
	for _, head := range [][]byte{single, split} {
		b := append(slices.Clone(head), make([]byte, 100)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := newReader(b, MaxFrame, MaxMessage).readMessage()
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; err != io.ErrUnexpectedEOF ||
			took > 4*maxInitialAlloc {
			t.Errorf("%d bytes made the reader take %d; %v", len(b), took, err)
		}
	}
}

func TestSmallMessagesShareAWrite(t *testing.T) {
	var counting countingWriter
	w := &frameWriter{w: &counting, splitAt: 1 << 20}
	for range 100 {
		fixture.Check(t, w.writeMessage(1, pattern(50)))
	}
	fixture.Check(t, w.flush())
	fixture.Equal(t, counting.writes, 1, "writes for 100 small messages")
}

type countingWriter struct{ writes int }

func (c *countingWriter) Write(p []byte) (int, error) { c.writes++; return len(p), nil }

// No input makes the reader panic or take much memory, and every accepted message has only one
// encoding.
func FuzzFrames(f *testing.F) {
	f.Add(encodeMessages(f, 100, pattern(10), pattern(250), nil))
	f.Add(encodeMessages(f, 1, pattern(3)))
	f.Add([]byte{255, 255, 255, 255, 1, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := newReader(b, 1000, 5000)
		for {
			kind, payload, err := r.readMessage()
			if err != nil {
				return
			}
			if kind == 0 || kind > kindMask || len(payload) > 5000 {
				t.Fatalf("kind %#x with %d bytes", kind, len(payload))
			}
			if cap(payload) > 2*len(b)+maxInitialAlloc {
				t.Fatalf("%d bytes of input took %d", len(b), cap(payload))
			}
		}
	})
}

func FuzzProof(f *testing.F) {
	f.Add((&keyProof{signature: pattern(104), endorsed: pattern(700)}).marshal(),
		(&helloMessage{purpose: 1}).marshal())
	f.Add([]byte{}, []byte{})
	f.Fuzz(func(t *testing.T, b, greeting []byte) {
		if p, err := parseProof(b); err == nil && !bytes.Equal(p.marshal(), b) {
			t.Fatalf("%x is read as another proof", b)
		}
		if h, err := parseHello(greeting); err == nil && !bytes.Equal(h.marshal(), greeting) {
			t.Fatalf("%x is read as another greeting", greeting)
		}
	})
}
