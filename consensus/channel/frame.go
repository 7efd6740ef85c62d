package channel

import (
	"encoding/binary"
	"io"
	"sync/atomic"
)

// A frame inside TLS, with little-endian numbers:
//
//	u32 length of the payload | u8 kind | u64 counter | payload
//
// Each direction counts its frames from zero, without a gap. The two upper bits of a kind say that
// the frame comes from the listening side, and that more frames of the same message follow. If more
// frames follow, the payload of a message's first frame begins with the length of the whole message
// (u64).
const (
	headerSize = 13
	totalSize  = 8

	fromListener = 0x80
	moreFrames   = 0x40
	kindMask     = 0x3f
)

// MaxKind is the largest kind of a message; zero is invalid. The channel itself uses the kinds
// above it.
const MaxKind = 0x37

const (
	kindRefused = 0x3d
	kindProof   = 0x3e
	kindHello   = 0x3f
)

// maxInitialAlloc bounds the memory that the reader takes because of a length field alone.
const maxInitialAlloc = 4 << 20

// frameReader assembles messages from frames. It checks lengths before it takes memory. Memory
// grows with the received bytes, not with the announced length.
type frameReader struct {
	r           io.Reader
	direction   byte // the direction bit that frames must have
	nextCounter uint64

	maxFrame, maxMessage atomic.Int64
}

func (f *frameReader) setLimits(frame, message int) {
	f.maxFrame.Store(int64(frame))
	f.maxMessage.Store(int64(message))
}

// readMessage reads one message. A *Fault is a fault of the other side, any other error is one of
// the connection. io.EOF is only returned between messages.
func (f *frameReader) readMessage() (kind byte, payload []byte, err error) {
	kind, n, err := f.readHeader()
	if err != nil {
		return 0, nil, err
	}
	if kind&moreFrames == 0 {
		if int64(n) > f.maxMessage.Load() {
			return 0, nil, faultf(ReasonOversize, "a message of %d bytes, at most %d", n,
				f.maxMessage.Load())
		}
		if payload, err = f.readPayload(nil, n, n); err != nil {
			return 0, nil, err
		}
		return kind, payload, nil
	}
	kind &^= moreFrames
	total, n, err := f.readTotalLength(n)
	if err != nil {
		return 0, nil, err
	}
	for {
		if payload, err = f.readPayload(payload, n, total); err != nil {
			return 0, nil, err
		}
		if len(payload) == total {
			return kind, payload, nil
		}
		if n, err = f.readContinuation(kind, total-len(payload)); err != nil {
			return 0, nil, err
		}
	}
}

// readHeader reads the head of the next frame.
func (f *frameReader) readHeader() (kind byte, n int, err error) {
	var h [headerSize]byte
	if _, err := io.ReadFull(f.r, h[:]); err != nil {
		return 0, 0, err
	}
	kind = h[4]
	counter, length := binary.LittleEndian.Uint64(h[5:]), binary.LittleEndian.Uint32(h[:])
	switch {
	case kind&fromListener != f.direction:
		return 0, 0, faultf(ReasonReflected,
			"a frame has come back to the side that sends such frames")
	case counter < f.nextCounter:
		return 0, 0, faultf(ReasonReplayed, "frame %d came when %d was due", counter, f.nextCounter)
	case counter > f.nextCounter:
		return 0, 0, faultf(ReasonGap, "frame %d came when %d was due", counter, f.nextCounter)
	case int64(length) > f.maxFrame.Load():
		return 0, 0, faultf(ReasonOversize, "a frame of %d bytes, at most %d",
			length, f.maxFrame.Load())
	case kind&kindMask == 0:
		return 0, 0, faultf(ReasonMalformed, "a frame of no kind")
	}
	f.nextCounter++
	return kind &^ fromListener, int(length), nil
}

// readTotalLength reads the length of a message from its first frame of n bytes, and returns it
// with the number of bytes left in the frame.
func (f *frameReader) readTotalLength(n int) (total, rest int, err error) {
	if n <= totalSize {
		return 0, 0, faultf(ReasonMalformed, "the first frame of a long message has %d bytes", n)
	}
	var b [totalSize]byte
	if _, err := io.ReadFull(f.r, b[:]); err != nil {
		return 0, 0, noEOF(err)
	}
	announced := binary.LittleEndian.Uint64(b[:])
	if announced > uint64(f.maxMessage.Load()) {
		return 0, 0, faultf(ReasonOversize, "a message of %d bytes, at most %d", announced,
			f.maxMessage.Load())
	}
	rest = n - totalSize
	if announced <= uint64(rest) {
		return 0, 0, faultf(ReasonMalformed,
			"a message of %d bytes in more than one frame", announced)
	}
	return int(announced), rest, nil
}

// readContinuation reads the head of a frame that continues a message with left bytes missing.
func (f *frameReader) readContinuation(kind byte, left int) (n int, err error) {
	next, n, err := f.readHeader()
	if err != nil {
		return 0, noEOF(err)
	}
	wantMore := n < left
	if next&kindMask != kind || n == 0 || n > left || (next&moreFrames != 0) != wantMore {
		return 0, faultf(ReasonMalformed,
			"a frame of kind %#x and %d bytes inside a message of kind %#x with %d bytes to come",
			next, n, kind, left)
	}
	return n, nil
}

// readPayload reads n more bytes of a message of total bytes.
func (f *frameReader) readPayload(dst []byte, n, total int) ([]byte, error) {
	for n > 0 {
		if len(dst) == cap(dst) {
			bigger := make([]byte, len(dst), min(total, max(maxInitialAlloc, 2*len(dst))))
			copy(bigger, dst)
			dst = bigger
		}
		step := min(n, cap(dst)-len(dst))
		read, err := io.ReadFull(f.r, dst[len(dst):len(dst)+step])
		dst = dst[:len(dst)+read]
		if err != nil {
			return nil, noEOF(err)
		}
		n -= step
	}
	return dst, nil
}

// noEOF turns an end inside a message into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// frameWriter splits messages into frames. Small ones share a write.
type frameWriter struct {
	w           io.Writer
	direction   byte
	nextCounter uint64
	splitAt     int
	buf         []byte
}

// coalesceBytes is the number of bytes collected before a write: one TLS record.
const coalesceBytes = 16 << 10

// writeMessage appends a message; flush sends what is left.
func (f *frameWriter) writeMessage(kind byte, payload []byte) error {
	if len(payload) <= f.splitAt {
		return f.writeFrame(kind, nil, payload)
	}
	total := binary.LittleEndian.AppendUint64(nil, uint64(len(payload)))
	if err := f.writeFrame(kind|moreFrames, total, payload[:f.splitAt]); err != nil {
		return err
	}
	payload = payload[f.splitAt:]
	for len(payload) > f.splitAt {
		if err := f.writeFrame(kind|moreFrames, nil, payload[:f.splitAt]); err != nil {
			return err
		}
		payload = payload[f.splitAt:]
	}
	return f.writeFrame(kind, nil, payload)
}

func (f *frameWriter) writeFrame(kind byte, prefix, payload []byte) error {
	f.buf = binary.LittleEndian.AppendUint32(f.buf, uint32(len(prefix)+len(payload)))
	f.buf = append(f.buf, kind|f.direction)
	f.buf = binary.LittleEndian.AppendUint64(f.buf, f.nextCounter)
	f.buf = append(f.buf, prefix...)
	f.nextCounter++
	if len(f.buf)+len(payload) <= coalesceBytes {
		f.buf = append(f.buf, payload...)
		return nil
	}
	if err := f.flush(); err != nil {
		return err
	}
	if len(payload) <= coalesceBytes/2 {
		f.buf = append(f.buf, payload...)
		return nil
	}
	_, err := f.w.Write(payload)
	return err
}

func (f *frameWriter) flush() error {
	if len(f.buf) == 0 {
		return nil
	}
	_, err := f.w.Write(f.buf)
	f.buf = f.buf[:0]
	return err
}
