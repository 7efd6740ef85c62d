package server

import (
	"encoding/json"
	"strconv"
)

// requestFault is the reason why a connection's input is refused. The connection closes after the
// response.
type requestFault struct {
	kind    faultKind
	name    string // llhttp's error name, for faultParsing
	message string
	offset  int // offset of the offending byte from the start of the message, for faultParsing
}

type faultKind uint8

const (
	faultParsing faultKind = iota
	faultHeader
	faultTarget
	faultBody
	faultNoMemory
	faultCoding
	faultExpectation
)

// Names of llhttp's errors, which CCF shows to clients.
const (
	hpeMethod    = "HPE_INVALID_METHOD"
	hpeURL       = "HPE_INVALID_URL"
	hpeConstant  = "HPE_INVALID_CONSTANT"
	hpeVersion   = "HPE_INVALID_VERSION"
	hpeToken     = "HPE_INVALID_HEADER_TOKEN"
	hpeSpace     = "HPE_UNEXPECTED_SPACE"
	hpeLength    = "HPE_INVALID_CONTENT_LENGTH"
	hpeDupLength = "HPE_UNEXPECTED_CONTENT_LENGTH"
	hpeTransfer  = "HPE_INVALID_TRANSFER_ENCODING"
	hpeChunk     = "HPE_INVALID_CHUNK_SIZE"
	hpeStrict    = "HPE_STRICT"
	hpeLF        = "HPE_LF_EXPECTED"
	hpeCR        = "HPE_CR_EXPECTED"
	hpeUpgrade   = "HPE_PAUSED_H2_UPGRADE"
)

func parseFault(name, message string, at int) *requestFault {
	return &requestFault{kind: faultParsing, name: name, message: message, offset: at}
}

func keyTooLarge(key string, lim *Limits) *requestFault {
	return &requestFault{
		kind: faultHeader, message: "Header key for '" + key +
			"' is too large (max size allowed: " + lim.Header.Text + ")",
	}
}

func valueTooLarge(key string, lim *Limits) *requestFault {
	return &requestFault{
		kind: faultHeader, message: "Header value for '" + key +
			"' is too large (max size allowed: " + lim.Header.Text + ")",
	}
}

func tooManyHeaders(lim *Limits) *requestFault {
	return &requestFault{
		kind: faultHeader, message: "Too many headers (max number allowed: " +
			strconv.Itoa(lim.Headers) + ")",
	}
}

func headTooLarge() *requestFault {
	return &requestFault{kind: faultHeader, message: "Request head is too large"}
}

func bodyTooLarge(limit Limit) *requestFault {
	return &requestFault{
		kind: faultBody, message: "HTTP request body is too large (max size allowed: " +
			limit.Text + ")",
	}
}

func unknownCoding() *requestFault {
	return &requestFault{
		kind:    faultCoding,
		message: "The only supported transfer coding is chunked: send the body with that alone, or without transfer-encoding.",
	}
}

func unknownExpectation() *requestFault {
	return &requestFault{
		kind:    faultExpectation,
		message: "The only supported expectation is 100-continue: leave the header expect out.",
	}
}

// noMemoryFault refuses a request that needs more memory than is free now.
func noMemoryFault() *requestFault {
	return &requestFault{
		kind:    faultNoMemory,
		message: "This interface holds as many unfinished requests as it may. Send the request again in a moment, or ask another node.",
	}
}

// formatParseError returns the body of the 400 for malformed bytes. chunk is the block of input
// with the error.
func (f *requestFault) formatParseError(chunk []byte, at int) []byte {
	b := make([]byte, 0, 192+len(chunk))
	b = append(b,
		"Unable to parse data as a HTTP request. Error message is: HTTP parsing failed ("...)
	b = append(b, f.name...)
	b = append(b, ": "...)
	b = append(b, f.message...)
	b = append(b, ") around byte "...)
	b = strconv.AppendInt(b, int64(at), 10)
	b = append(b, "\nError occurred while parsing fragment:\n"...)
	return append(b, chunk...)
}

// fillResponse writes the OData response of a limit.
func (f *requestFault) fillResponse(resp *Response) {
	switch f.kind {
	case faultHeader:
		setODataError(resp, 431, "RequestHeaderTooLarge", f.message)
	case faultTarget:
		setODataError(resp, 414, "RequestTargetTooLong", f.message)
	case faultNoMemory:
		setODataError(resp, 503, "TooManyUnfinishedRequests", f.message)
		resp.Set("retry-after", "1")
	case faultCoding:
		setODataError(resp, 501, "NotImplemented", f.message)
	case faultExpectation:
		setODataError(resp, 417, "InvalidHeaderValue", f.message)
	default:
		setODataError(resp, 413, "RequestBodyTooLarge", f.message)
	}
}

// refuseBody lets Config.RefuseBody change the refusal of a request's body.
func (s *Server) refuseBody(f *requestFault, req *Request, resp *Response) {
	if f.kind != faultBody || s.cfg.RefuseBody == nil {
		return
	}
	s.cfg.RefuseBody(req, f.message, resp)
	if resp.Check() != nil {
		f.fillResponse(resp)
	}
}

func (f *requestFault) incrementCounter(c *errorCounters) {
	switch f.kind {
	case faultParsing, faultCoding, faultExpectation:
		c.parsing.Add(1)
	case faultHeader, faultTarget:
		c.headerTooLarge.Add(1)
	case faultNoMemory: // the request itself is right
	default:
		c.bodyTooLarge.Add(1)
	}
}

func setODataError(resp *Response, status int, code, message string) {
	quoted, err := json.Marshal(message)
	if err != nil { // a string always marshals
		quoted = []byte(`""`)
	}
	resp.Reset()
	resp.Status = status
	resp.Set("content-type", "application/json")
	resp.Body = append([]byte(`{"error":{"code":"`+code+`","message":`), append(quoted, "}}"...)...)
}

// Character classes of RFC 9110 as llhttp reads them.
const (
	classToken  = 1 << iota // header names
	classURL                // path, query and fragment
	classValue              // header values
	classServer             // authority of an absolute target
	classAlpha
	classHex
)

var charClass = func() (t [256]uint8) {
	mark := func(s string, c uint8) {
		for i := range len(s) {
			t[s[i]] |= c
		}
	}
	const digits = "0123456789"
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	mark(digits+letters+"!#$%&'*+-.^_`|~", classToken)
	mark(digits+letters+"-_.!~*'();:&=+$,%[]@", classServer)
	mark(letters, classAlpha)
	mark(digits+"abcdefABCDEF", classHex)
	for c := 0x21; c < 0x7f; c++ {
		t[c] |= classURL
	}
	t['?'] &^= classURL
	t['#'] &^= classURL
	for c := 0x20; c < 256; c++ {
		t[c] |= classValue
	}
	t['\t'] |= classValue
	t[0x7f] &^= classValue
	return t
}()

// httpMethods that llhttp knows for HTTP. Others, among them lower-case ones, are malformed.
var httpMethods = [...]string{
	"GET", "POST", "PUT", "DELETE", "HEAD", "OPTIONS", "PATCH", "CONNECT", "TRACE", "COPY", "LOCK",
	"MKCOL", "MOVE", "PROPFIND", "PROPPATCH", "SEARCH",
	"UNLOCK", "BIND", "REBIND", "UNBIND", "ACL", "REPORT", "MKACTIVITY", "CHECKOUT", "MERGE",
	"M-SEARCH", "NOTIFY", "SUBSCRIBE", "UNSUBSCRIBE", "PURGE",
	"MKCALENDAR", "LINK", "UNLINK", "SOURCE", "PRI", "QUERY",
}

// rtspMethods are known to llhttp for RTSP only: their bytes match, then the request line
// fails.
var rtspMethods = [...]string{
	"DESCRIBE", "ANNOUNCE", "SETUP", "PLAY", "PAUSE", "TEARDOWN", "GET_PARAMETER", "SET_PARAMETER",
	"REDIRECT", "RECORD", "FLUSH",
}

// reasonPhrases are llhttp's status texts where they differ from the registry's, or are not in it.
var reasonPhrases = map[int]string{
	110: "Response is Stale", 111: "Revalidation Failed", 112: "Disconnected Operation",
	113: "Heuristic Expiration", 199: "Miscellaneous Warning",
	214: "Transformation Applied", 218: "This is fine", 299: "Miscellaneous Persistent Warning",
	306: "Switch Proxy", 413: "Payload Too Large", 414: "URI Too Long",
	416: "Range Not Satisfiable", 418: "I'm a Teapot", 419: "Page Expired",
	420: "Enhance Your Calm", 430: "Request Header Fields Too Large", 440: "Login Timeout",
	444: "No Response", 449: "Retry With", 450: "Blocked by Parental Controls",
	460: "Client Closed Load Balanced Request", 463: "Invalid X-Forwarded-For",
	494: "Request Header Too Large", 495: "SSL Certificate Error", 496: "SSL Certificate Required",
	497: "HTTP Request Sent to HTTPS Port", 498: "Invalid Token",
	499: "Client Closed Request", 509: "Bandwidth Limit Exceeded",
	520: "Web Server Returned Unknown Error", 521: "Web Server Is Down",
	522: "Connection Timed Out",
	523: "Origin Is Unreachable", 524: "A Timeout Occurred", 525: "SSL Handshake Failed",
	526: "Invalid SSL Certificate", 527: "Railgun Error", 529: "Site Is Overloaded",
	530: "Site Is Frozen", 561: "Unauthorized", 598: "Network Read Timeout Error",
	599: "Network Connect Timeout Error",
}
