package clib

import (
	"bytes"
	"math"
	"strconv"

	"concordat/js-apps/runtime/region"
)

// maxWidth is more than the engine's formats pad a field to.
const maxWidth = 64

// Snprintf is snprintf and vsnprintf, with the conversions that the engine uses. Any other, such as
// %n, halts. Each argument takes 8 bytes. It takes no memory, however long the result is.
//
//go:noinline
func Snprintf(r *region.Region, to uintptr, n uint64, format, arguments uintptr) int32 {
	p := printer{r: r, format: wholeText(r, format), arguments: arguments}
	out := r.Bytes(to, int(n))
	p.room = out[:max(len(out)-1, 0)]
	for len(p.format) > 0 {
		r.HaltIfRequested()
		literal, rest, hasConversion := bytes.Cut(p.format, []byte("%"))
		p.write(literal)
		if p.format = rest; hasConversion {
			p.convert(p.readConversion())
		}
	}
	if len(out) > 0 {
		out[min(p.length, len(out)-1)] = 0
	}
	return int32(p.length)
}

// printer is one call of Snprintf.
type printer struct {
	r         *region.Region
	format    []byte // what is left of it
	arguments uintptr
	room      []byte
	length    int // of the whole result
}

// conversion is what follows a percent sign.
type conversion struct {
	plus, zeros, long bool
	width, precision  int
	verb              byte
}

func (p *printer) write(text []byte) {
	p.room = p.room[copy(p.room, text):]
	p.length += len(text)
}

func (p *printer) nextArgument() uint64 {
	p.arguments += 8
	return *region.At[uint64](p.r, p.arguments-8)
}

// skip reports whether the format goes on with c, and then passes it.
func (p *printer) skip(c byte) (found bool) {
	p.format, found = bytes.CutPrefix(p.format, []byte{c})
	return found
}

func (p *printer) readNumber() (n int) {
	if p.skip('*') {
		return int(uint32(p.nextArgument())) // so a negative precision is as good as none
	}
	for ; len(p.format) > 0 && p.format[0]-'0' <= 9; p.format = p.format[1:] {
		n = min(n*10+int(p.format[0]-'0'), math.MaxInt32)
	}
	return n
}

func (p *printer) readConversion() conversion {
	c := conversion{plus: p.skip('+'), zeros: p.skip('0'), width: p.readNumber()}
	c.precision = math.MaxInt
	if p.skip('.') {
		c.precision = p.readNumber()
	}
	for p.skip('l') {
		c.long = true
	}
	if len(p.format) == 0 || c.width > maxWidth {
		p.r.Halt(region.Damaged)
	}
	c.verb, p.format = p.format[0], p.format[1:]
	return c
}

func (p *printer) convert(c conversion) {
	switch c.verb {
	case '%':
		p.write([]byte("%"))
	case 'c':
		p.writePadded(c, "", []byte{byte(p.nextArgument())})
	case 's':
		if text := uintptr(p.nextArgument()); text != 0 {
			p.writePadded(c, "", p.r.Text(text, c.precision))
		} else {
			p.write([]byte("(null)"))
		}
	case 'd', 'u', 'x':
		p.writeInteger(c, p.nextArgument())
	default:
		p.r.Halt(region.Damaged)
	}
}

func (p *printer) writeInteger(c conversion, v uint64) {
	if !c.long && c.verb == 'd' {
		v = uint64(int32(v))
	} else if !c.long {
		v = uint64(uint32(v))
	}
	sign, base := "", 10
	switch {
	case c.verb == 'x':
		base = 16
	case c.verb == 'd' && int64(v) < 0:
		sign, v = "-", -v
	case c.verb == 'd' && c.plus:
		sign = "+"
	}
	var digits [20]byte
	p.writePadded(c, sign, strconv.AppendUint(digits[:0], v, base))
}

func (p *printer) writePadded(c conversion, sign string, text []byte) {
	missing := c.width - len(sign) - len(text)
	for ; missing > 0 && !c.zeros; missing-- {
		p.write([]byte(" "))
	}
	p.write([]byte(sign))
	for ; missing > 0; missing-- {
		p.write([]byte("0"))
	}
	p.write(text)
}
