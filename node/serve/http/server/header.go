package server

import (
	"bytes"
	"math"
	"math/bits"
	"strings"
)

// parseHeaderLine parses one header line at h.pos, or the empty line that ends the head.
func (h *headParser) parseHeaderLine(buf []byte, lim *Limits) (bool, *requestFault) {
	i := h.pos
	if i >= len(buf) {
		return false, nil
	}
	switch buf[i] {
	case '\r':
		return h.parseEndOfHead(buf)
	case '\n':
		return false, parseFault(hpeToken, "Invalid header field char", i+1)
	case ':':
		return false, parseFault(hpeToken, "Invalid header token", i)
	case ' ', '\t':
		if h.stage == stageHeader {
			return false, parseFault(hpeToken, "Unexpected whitespace after header value", i)
		}
		if buf[i] == ' ' {
			return false, parseFault(hpeSpace, "Unexpected space after start line", i+1)
		}
	}
	for i < len(buf) && charClass[buf[i]]&classToken != 0 {
		i++
	}
	name := byteRange{h.pos, i}
	if i-h.pos > lim.Header.Bytes {
		return false, keyTooLarge(strings.ToLower(string(name.slice(buf))), lim)
	}
	if i >= len(buf) {
		return false, nil
	}
	kind := classifyHeader(name.slice(buf))
	if buf[i] != ':' {
		if buf[i] == ' ' && kind.setsBodyLength() {
			return false, parseFault(hpeToken, "Invalid header field char", i+1)
		}
		return false, parseFault(hpeToken, "Invalid header token", i)
	}
	i++
	if f := h.checkFramingConflict(kind, i); f != nil {
		return false, f
	}
	return h.parseHeaderValue(buf, i, name, kind, lim)
}

func (h *headParser) parseHeaderValue(buf []byte, i int, name byteRange, kind headerKind,
	lim *Limits) (bool, *requestFault) {
	for i < len(buf) && (buf[i] == ' ' || buf[i] == '\t') {
		i++
	}
	from := i
	for i < len(buf) && charClass[buf[i]]&classValue != 0 {
		i++
	}
	value := byteRange{from, i}
	if f := h.checkFraming(kind, buf, value); f != nil {
		return false, f
	}
	if i-from > lim.Header.Bytes {
		return false, valueTooLarge(strings.ToLower(string(name.slice(buf))), lim)
	}
	if i >= len(buf) {
		return false, nil
	}
	if f := checkValueEnd(buf, i, i == from); f != nil {
		return false, f
	}
	if i+1 >= len(buf) {
		return false, nil
	}
	if buf[i+1] != '\n' {
		if i == from {
			return false, parseFault(hpeStrict, "Expected LF after CR", i+1)
		}
		return false, parseFault(hpeLF, "Missing expected LF after header value", i+1)
	}
	if f := h.applyFraming(kind, buf, value); f != nil {
		return false, f
	}
	h.pos, h.stage = i+2, stageHeader
	return h.recordField(buf, name, value, lim)
}

func checkValueEnd(buf []byte, i int, empty bool) *requestFault {
	switch {
	case buf[i] == '\r':
		return nil
	case buf[i] == '\n' && !empty:
		return parseFault(hpeCR, "Missing expected CR after header value", i)
	}
	return parseFault(hpeToken, "Invalid header value char", i)
}

// recordField records a finished line. Of several headers with one name only the first counts, even
// when its value is empty.
func (h *headParser) recordField(buf []byte, name, value byteRange,
	lim *Limits) (bool, *requestFault) {
	if h.lines++; h.lines > maxHeaderLines || h.pos-h.target.to > lim.maxHeadBytes() {
		return false, headTooLarge()
	}
	if h.hasField(buf, name) {
		if equalsLower(name.slice(buf), "host") {
			return false, parseFault(hpeToken, "Duplicate Host", name.from) // a proxy may have used either
		}
		return true, nil
	}
	if len(h.fields) >= lim.Headers {
		return false, tooManyHeaders(lim)
	}
	h.fields = append(h.fields, fieldSpan{name: name, value: value})
	return true, nil
}

func (h *headParser) hasField(buf []byte, name byteRange) bool {
	text := name.slice(buf)
	for i := range h.fields {
		if other := h.fields[i].name.slice(buf); len(other) == len(text) && equalFold(other, text) {
			return true
		}
	}
	return false
}

// equalFold compares tokens of equal length without case.
func equalFold(a, b []byte) bool {
	for i := range a {
		x, y := a[i], b[i]
		if x == y {
			continue
		}
		if x|0x20 != y|0x20 || charClass[x]&classAlpha == 0 {
			return false
		}
	}
	return true
}

func (h *headParser) parseEndOfHead(buf []byte) (bool, *requestFault) {
	if h.pos+1 >= len(buf) {
		return false, nil
	}
	if buf[h.pos+1] != '\n' {
		return false, parseFault(hpeStrict, "Expected LF after headers", h.pos+1)
	}
	h.pos += 2
	if h.hasTransferEncoding && h.lastNotChunked {
		return false, parseFault(hpeTransfer, "Request has invalid `Transfer-Encoding`", h.pos)
	}
	if h.hasOtherCoding {
		return false, unknownCoding()
	}
	h.stage = stageDone
	return true, nil
}

// maxHeadBytes bounds all headers of a request together. CCF bounds only each of them, and their
// product would let one connection hold megabytes. A request may have a few of the longest, and
// many of ordinary length.
func (l *Limits) maxHeadBytes() int {
	return max(maxLongHeaders*l.Header.Bytes, l.Headers*typicalHeaderBytes, minHeadBytes)
}

// Framing: the headers that decide where a request ends. They are recognised on their own line,
// before repeated headers are dropped. Anything ambiguous is an error, so that two readers of the
// same bytes always agree where the next request starts.

type headerKind uint8

const (
	plainHeader headerKind = iota
	expectHeader
	connectionHeader
	contentLengthHeader
	transferEncodingHeader
)

// setsBodyLength reports the headers that say how long the body is.
func (k headerKind) setsBodyLength() bool { return k >= contentLengthHeader }

func classifyHeader(name []byte) headerKind {
	switch len(name) {
	case len("expect"):
		if equalsLowerSameLen(name, "expect") {
			return expectHeader
		}
	case len("connection"):
		if equalsLowerSameLen(name, "connection") {
			return connectionHeader
		}
	case len("content-length"):
		if equalsLowerSameLen(name, "content-length") {
			return contentLengthHeader
		}
	case len("transfer-encoding"):
		if equalsLowerSameLen(name, "transfer-encoding") {
			return transferEncodingHeader
		}
	}
	return plainHeader
}

// equalsLower compares a token with a word in lower case.
func equalsLower(b []byte, word string) bool {
	return len(b) == len(word) && equalsLowerSameLen(b, word)
}

// equalsLowerSameLen compares a token with a lower-case word of the same length.
func equalsLowerSameLen(b []byte, word string) bool {
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != word[i] {
			return false
		}
	}
	return true
}

func (h *headParser) checkFramingConflict(kind headerKind, at int) *requestFault {
	switch {
	case kind == transferEncodingHeader && h.length >= 0:
		return parseFault(hpeTransfer, "Transfer-Encoding can't be present with Content-Length", at)
	case kind == contentLengthHeader && h.hasTransferEncoding:
		return parseFault(hpeLength, "Content-Length can't be present with Transfer-Encoding", at)
	}
	return nil
}

// checkFraming reports errors of a framing value as soon as enough bytes are there.
func (h *headParser) checkFraming(kind headerKind, buf []byte, value byteRange) *requestFault {
	switch kind {
	case contentLengthHeader:
		if value.from < value.to && h.length >= 0 {
			return parseFault(hpeDupLength, "Duplicate Content-Length", value.from)
		}
		_, f := parseLength(buf, value)
		return f
	case transferEncodingHeader:
		if h.chunked && value.from < value.to {
			return parseFault(hpeTransfer, "Invalid `Transfer-Encoding` header value", value.from+1)
		}
	}
	return nil
}

// parseLength refuses numbers of more than 64 bits. Those too large for the signed type are far
// above any limit, and become its maximum.
func parseLength(buf []byte, value byteRange) (int64, *requestFault) {
	var n uint64
	i := value.from
	for ; i < value.to && isDigit(buf[i]); i++ {
		high, low := bits.Mul64(n, 10)
		sum, carry := bits.Add64(low, uint64(buf[i]-'0'), 0)
		if high+carry != 0 {
			return 0, parseFault(hpeLength, "Content-Length overflow", i+1)
		}
		n = sum
	}
	for ; i < value.to; i++ {
		if buf[i] != ' ' && buf[i] != '\t' {
			return 0, parseFault(hpeLength, "Invalid character in Content-Length", i)
		}
	}
	return int64(min(n, math.MaxInt64)), nil
}

// applyFraming takes the value of a complete framing line.
func (h *headParser) applyFraming(kind headerKind, buf []byte, value byteRange) *requestFault {
	empty := value.from == value.to
	switch kind {
	case expectHeader:
		return h.applyExpect(value.slice(buf))
	case connectionHeader:
		h.applyConnection(value.slice(buf))
	case contentLengthHeader:
		if empty {
			return parseFault(hpeLength, "Empty Content-Length", value.to+2)
		}
		n, f := parseLength(buf, value)
		h.length = n
		return f
	case transferEncodingHeader:
		if empty {
			return parseFault(hpeTransfer, "Empty Transfer-Encoding", value.to+2)
		}
		return h.applyTransfer(buf, value)
	}
	return nil
}

// applyTransfer accepts codings before a last "chunked" and nothing after it.
func (h *headParser) applyTransfer(buf []byte, value byteRange) *requestFault {
	h.hasTransferEncoding = true
	for i := value.from; i <= value.to; {
		end := i
		for end < value.to && buf[end] != ',' {
			end++
		}
		if h.chunked {
			return parseFault(hpeTransfer, "Invalid `Transfer-Encoding` header value", i)
		}
		h.chunked = equalsLower(trimBlanks(buf[i:end]), "chunked")
		h.lastNotChunked = !h.chunked
		h.hasOtherCoding = h.hasOtherCoding || h.lastNotChunked
		i = end + 1
	}
	return nil
}

// applyExpect records that the client waits for a 100. HTTP/1.0 has none.
func (h *headParser) applyExpect(value []byte) *requestFault {
	value = trimBlanks(value)
	switch {
	case len(value) == 0 || h.isHTTP10:
	case equalsLower(value, "100-continue"):
		h.expectsContinue = true
	default:
		return unknownExpectation()
	}
	return nil
}

func (h *headParser) applyConnection(value []byte) {
	for len(value) > 0 {
		option, rest, _ := bytes.Cut(value, []byte(","))
		option = trimBlanks(option)
		h.wantsClose = h.wantsClose || equalsLower(option, "close")
		h.wantsKeepAlive = h.wantsKeepAlive || equalsLower(option, "keep-alive")
		value = rest
	}
}

func trimBlanks(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	for len(b) > 0 && (b[len(b)-1] == ' ' || b[len(b)-1] == '\t') {
		b = b[:len(b)-1]
	}
	return b
}
