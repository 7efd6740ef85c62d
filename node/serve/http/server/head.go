package server

import (
	"bytes"
	"strings"
	"unsafe"
)

// headParser is the resumable parser of a request line and header lines. Offsets count from the
// start of the message, which stays in the read buffer until the head is complete. Each call
// continues at the first unfinished line, so when bytes arrive one by one only that line is read
// again.
//
// The stage only moves forward, until reset:
//
//	stageLine → stageFirstHeader               the request line is complete
//	stageFirstHeader → stageHeader             a header line is complete
//	stageFirstHeader, stageHeader → stageDone  the empty line
//
// Invariant: all bytes before pos are valid, and are not parsed again.
type headParser struct {
	pos     int // start of the line being parsed
	scanned int // bytes of the request line that were scanned, while it has no end
	stage   parseStage
	method  byteRange
	target  byteRange
	lines   int
	fields  []fieldSpan

	length              int64 // content-length, -1 when absent
	hasTransferEncoding bool  // a transfer-encoding header was seen
	chunked             bool  // its last coding was chunked
	lastNotChunked      bool  // its last coding was something else
	hasOtherCoding      bool  // one of its codings was something else

	isHTTP10        bool // HTTP/1.0
	wantsClose      bool // connection: close
	wantsKeepAlive  bool // connection: keep-alive
	expectsContinue bool // the client waits for a 100 before it sends the body
}

// isLastRequest reports whether the client wants the connection to end with the response.
func (h *headParser) isLastRequest() bool { return h.wantsClose || h.isHTTP10 && !h.wantsKeepAlive }

type byteRange struct{ from, to int }

func (s byteRange) slice(b []byte) []byte { return b[s.from:s.to] }

type fieldSpan struct{ name, value byteRange }

type parseStage uint8

const (
	stageLine parseStage = iota
	stageFirstHeader
	stageHeader
	stageDone
)

func (h *headParser) reset() {
	*h = headParser{fields: h.fields[:0], length: -1}
}

// parse reads as much of buf as it can. It returns true when the head is complete; h.pos is then
// the first byte of the body.
func (h *headParser) parse(buf []byte, lim *Limits) (bool, *requestFault) {
	if h.stage == stageLine {
		if h.longLineIncomplete(buf) {
			return false, nil
		}
		if ok, f := h.parseRequestLine(buf, lim); !ok {
			return false, checkLineLength(f, len(buf), maxTarget)
		}
		h.stage = stageFirstHeader
	}
	for h.stage != stageDone {
		if ok, f := h.parseHeaderLine(buf, lim); !ok {
			return false, checkLineLength(f, len(buf)-h.pos, 2*lim.Header.Bytes)
		}
	}
	return true, nil
}

// checkLineLength refuses a line that is longer than its parts may be: blanks, or empty lines
// before a request, could go on for ever.
func checkLineLength(f *requestFault, got, parts int) *requestFault {
	if f == nil && got > parts+maxBlanks {
		return headTooLarge()
	}
	return f
}

// longLineIncomplete reports that a long request line still has no end. Then only the new bytes are
// read, so a client that sends it byte by byte causes little work.
func (h *headParser) longLineIncomplete(buf []byte) bool {
	from := h.scanned
	h.scanned = len(buf)
	return from > longLineBytes && len(buf) <= maxTarget && bytes.IndexByte(buf[from:], '\n') < 0
}

// parseRequestLine parses "METHOD target HTTP/1.1\r\n", where leading line ends are skipped and the
// version may be missing (HTTP/0.9).
func (h *headParser) parseRequestLine(buf []byte, lim *Limits) (bool, *requestFault) {
	i := h.pos
	for i < len(buf) && (buf[i] == '\r' || buf[i] == '\n') {
		i++
	}
	h.pos = i
	end, ok, f := scanMethod(buf, i)
	if !ok {
		return false, f
	}
	h.method = byteRange{i, end}
	i = end + 1
	for i < len(buf) && buf[i] == ' ' {
		i++
	}
	connect := string(h.method.slice(buf)) == "CONNECT"
	from := i
	i, ok, f = scanTarget(buf, i, connect)
	if !ok {
		if f == nil {
			f = lim.checkTarget(len(buf) - from)
		}
		if f == nil && len(buf)-from > maxTarget {
			f = &requestFault{kind: faultHeader, message: "Request target is too large"}
		}
		return false, f
	}
	if f := lim.checkTarget(i - from); f != nil {
		return false, f
	}
	h.target = byteRange{from, i}
	return h.parseVersion(buf, i)
}

const versionLine = " HTTP/1.1\r\n"

func (h *headParser) parseVersion(buf []byte, i int) (bool, *requestFault) {
	if len(buf)-i >= len(versionLine) && string(buf[i:i+len(versionLine)]) == versionLine &&
		!needsSlowPath(h.method.slice(buf)) {
		h.pos = i + len(versionLine)
		return true, nil
	}
	if buf[i] != ' ' { // HTTP/0.9
		return h.parseLineEnd(buf, i, hpeURL, "Expected CRLF")
	}
	for i < len(buf) && buf[i] == ' ' {
		i++
	}
	i, ok, f := h.parseProtocol(buf, i)
	if !ok {
		return false, f
	}
	h.isHTTP10 = string(buf[i-3:i]) == "1.0"
	if string(h.method.slice(buf)) == "PRI" {
		return rejectHTTP2Preface(buf, i)
	}
	return h.parseLineEnd(buf, i, hpeVersion, "Expected CRLF after version")
}

// needsSlowPath reports methods that need more after the target than an HTTP version.
func needsSlowPath(method []byte) bool {
	switch string(method) {
	case "GET", "POST", "PUT", "DELETE":
		return false
	case "PRI":
		return true
	}
	return isRTSPMethod(method)
}

func isRTSPMethod(method []byte) bool {
	for _, m := range rtspMethods {
		if string(method) == m {
			return true
		}
	}
	return false
}

func (h *headParser) parseLineEnd(buf []byte, i int, name, text string) (bool, *requestFault) {
	if i >= len(buf) {
		return false, nil
	}
	if buf[i] != '\r' {
		return false, parseFault(name, text, i)
	}
	if i+1 >= len(buf) {
		return false, nil
	}
	if buf[i+1] != '\n' {
		return false, parseFault(name, text, i+1)
	}
	h.pos = i + 2
	return true, nil
}

// parseProtocol parses "HTTP/major.minor" at i and returns the offset after it.
func (h *headParser) parseProtocol(buf []byte, i int) (int, bool, *requestFault) {
	const expected = "Expected HTTP/, RTSP/ or ICE/"
	for k := range len("HTTP/") {
		if i+k >= len(buf) {
			return 0, false, nil
		}
		if buf[i+k] != "HTTP/"[k] {
			return 0, false, parseFault(hpeConstant, expected, i+k)
		}
	}
	if isRTSPMethod(h.method.slice(buf)) {
		return 0, false, parseFault(hpeConstant, "Invalid method for HTTP/x.x request", i+4)
	}
	i += len("HTTP/")
	if i >= len(buf) {
		return 0, false, nil
	}
	if !isDigit(buf[i]) {
		return 0, false, parseFault(hpeVersion, "Invalid major version", i)
	}
	if i+1 >= len(buf) {
		return 0, false, nil
	}
	if buf[i+1] != '.' {
		return 0, false, parseFault(hpeVersion, "Expected dot", i+1)
	}
	if i+2 >= len(buf) {
		return 0, false, nil
	}
	if !isDigit(buf[i+2]) {
		return 0, false, parseFault(hpeVersion, "Invalid minor version", i+2)
	}
	switch string(buf[i : i+3]) {
	case "0.9", "1.0", "1.1", "2.0":
		return i + 3, true, nil
	}
	return 0, false, parseFault(hpeVersion, "Invalid HTTP version", i+3)
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// rejectHTTP2Preface checks the rest of an HTTP/2 connection preface. An HTTP/1 interface refuses
// it with an error of its own.
func rejectHTTP2Preface(buf []byte, i int) (bool, *requestFault) {
	const rest = "\r\n\r\nSM\r\n\r\n"
	for k := range len(rest) {
		if i+k >= len(buf) {
			return false, nil
		}
		if buf[i+k] != rest[k] {
			return false, parseFault(hpeVersion, "Expected HTTP/2 Connection Preface", i+k)
		}
	}
	return false, parseFault(hpeUpgrade, "Pause on PRI/Upgrade", i+len(rest))
}

// scanMethod finds the end of the method at i. False without a fault means that more bytes are
// needed.
func scanMethod(buf []byte, i int) (int, bool, *requestFault) {
	rest := buf[i:]
	for _, m := range httpMethods[:4] {
		if len(rest) > len(m) && rest[len(m)] == ' ' && string(rest[:len(m)]) == m {
			return i + len(m), true, nil
		}
	}
	longest, exact := 0, -1
	try := func(m string) {
		n := 0
		for n < len(m) && n < len(rest) && rest[n] == m[n] {
			n++
		}
		longest = max(longest, n)
		if n == len(m) {
			exact = max(exact, n)
		}
	}
	for _, m := range httpMethods {
		try(m)
	}
	for _, m := range rtspMethods {
		try(m)
	}
	switch {
	case longest == len(rest): // it may still become a method
		return 0, false, nil
	case exact == longest && rest[exact] == ' ':
		return i + exact, true, nil
	case exact == longest:
		return 0, false, parseFault(hpeMethod, "Expected space after method", i+exact)
	}
	return 0, false, parseFault(hpeMethod, "Invalid method encountered", i+longest)
}

// scanTarget finds the end of the target at i: a space, or a line end for HTTP/0.9.
func scanTarget(buf []byte, i int, connect bool) (int, bool, *requestFault) {
	if i >= len(buf) {
		return 0, false, nil
	}
	if !connect {
		switch c := buf[i]; {
		case c == '/' || c == '*':
			return scanTargetPart(buf, i+1, partPath)
		case charClass[c]&classAlpha == 0:
			if c == ' ' || c == '\r' || c == '\n' {
				return 0, false, parseFault(hpeURL, "Invalid characters in url", i+1)
			}
			return 0, false, parseFault(hpeURL, "Unexpected start char in url", i)
		}
		var ok bool
		var f *requestFault
		if i, ok, f = scanScheme(buf, i); !ok {
			return 0, false, f
		}
	}
	return scanAuthority(buf, i)
}

func scanScheme(buf []byte, i int) (int, bool, *requestFault) {
	for i < len(buf) && charClass[buf[i]]&classAlpha != 0 {
		i++
	}
	for k := range len("://") {
		if i+k >= len(buf) {
			return 0, false, nil
		}
		if c := buf[i+k]; c != "://"[k] {
			if c == ' ' || c == '\r' || c == '\n' {
				return 0, false, parseFault(hpeURL, "Invalid characters in url", i+k+1)
			}
			return 0, false, parseFault(hpeURL, "Unexpected char in url schema", i+k)
		}
	}
	return i + len("://"), true, nil
}

func scanAuthority(buf []byte, i int) (int, bool, *requestFault) {
	at := false
	for ; i < len(buf); i++ {
		switch c := buf[i]; {
		case c == ' ' || c == '\r' || c == '\n':
			return i, true, nil
		case c == '/':
			return scanTargetPart(buf, i+1, partPath)
		case c == '?':
			return scanTargetPart(buf, i+1, partQuery)
		case c == '@' && at:
			return 0, false, parseFault(hpeURL, "Double @ in url", i+1)
		case charClass[c]&classServer == 0:
			return 0, false, parseFault(hpeURL, "Unexpected char in url server", i)
		default:
			at = c == '@'
		}
	}
	return 0, false, nil
}

// The parts of a target after the server, each up to the mark that begins the next.
const (
	partPath = iota
	partQuery
	partFragment
)

// targetParts says which marks are ordinary in each part, and its name in errors.
var targetParts = [...]struct{ also, name string }{
	{"", "path"}, {"?", "query"}, {"?#", "fragment start"},
}

func scanTargetPart(buf []byte, i, part int) (int, bool, *requestFault) {
	p := &targetParts[part]
	for i < len(buf) && (charClass[buf[i]]&classURL != 0 || strings.IndexByte(p.also, buf[i]) >=
		0) {
		i++
	}
	if i >= len(buf) {
		return 0, false, nil
	}
	switch buf[i] {
	case ' ', '\r', '\n':
		return i, true, nil
	case '?':
		return scanTargetPart(buf, i+1, partQuery)
	case '#':
		return scanTargetPart(buf, i+1, partFragment)
	}
	return 0, false, parseFault(hpeURL, "Invalid char in url "+p.name, i)
}

// fillRequest turns the parsed spans into strings. They share one copy of the head, made here, so
// that they stay valid when the buffer is reused.
func (h *headParser) fillRequest(buf []byte, req *Request) {
	text := make([]byte, h.pos)
	copy(text, buf[:h.pos])
	for i := range h.fields {
		lowerInPlace(h.fields[i].name.slice(text))
	}
	str := unsafe.String(unsafe.SliceData(text), len(text)) // text is not written again
	cut := func(s byteRange) string { return str[s.from:s.to] }
	req.Method, req.Target, req.Proto, req.Body = cut(h.method), cut(h.target), protoHTTP1, nil
	req.Fields = req.Fields[:0]
	for i := range h.fields {
		req.Fields = append(req.Fields, Field{cut(h.fields[i].name), cut(h.fields[i].value)})
	}
	if req.Target != "" && charClass[req.Target[0]]&classAlpha != 0 && req.Method != "CONNECT" {
		req.stripAbsoluteTarget()
	}
	if h.lines == 0 { // without headers, CCF shows applications one without a name
		req.Fields = append(req.Fields, Field{})
	}
}

// stripAbsoluteTarget turns an absolute target, which clients send to proxies, into a path. The
// host in the target counts, not the header.
func (r *Request) stripAbsoluteTarget() {
	_, rest, _ := strings.Cut(r.Target, "://")
	end := strings.IndexAny(rest, "/?")
	if end < 0 {
		end = len(rest)
	}
	if r.Target = rest[end:]; !strings.HasPrefix(r.Target, "/") {
		r.Target = "/" + r.Target
	}
	host := rest[:end]
	host = host[strings.IndexByte(host, '@')+1:]
	for i := range r.Fields {
		if r.Fields[i].Name == "host" {
			r.Fields[i].Value = host
		}
	}
}

func lowerInPlace(b []byte) {
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
}
