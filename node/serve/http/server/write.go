package server

import (
	"fmt"
	"net/http"
	"strconv"
)

// appendResponse writes a response in HTTP/1.1. Header names go out sorted, with content-length
// among them, as CCF sends them.
func appendResponse(out []byte, resp *Response, headOnly bool) []byte {
	out = appendStatus(out, resp.Status)
	sortFields(resp.Fields)
	length := resp.contentLength()
	sent := false
	for _, f := range resp.Fields {
		if f.Name == "content-length" {
			continue
		}
		if !sent && f.Name > "content-length" {
			out, sent = appendLength(out, length), true
		}
		out = append(out, f.Name...)
		out = append(out, ": "...)
		out = append(out, f.Value...)
		out = append(out, "\r\n"...)
	}
	if !sent {
		out = appendLength(out, length)
	}
	out = append(out, "\r\n"...)
	if headOnly {
		return out
	}
	return append(out, resp.Body...)
}

// announceClose tells a client of HTTP/1.1 to send no further request (RFC 9112, 9.6).
func (r *Response) announceClose() { r.Set("connection", "close") }

// contentLength returns the content-length that is sent, also when the body is not, as for HEAD. It
// is -1 for none: with a 204, and with a 304 unless the handler knows the length of the resource
// (RFC 9110, 8.6).
func (r *Response) contentLength() int64 {
	if r.Status == http.StatusNoContent || r.Status == http.StatusNotModified && !r.hasLength {
		return -1
	}
	return r.Length()
}

func appendLength(out []byte, n int64) []byte {
	if n < 0 {
		return out
	}
	out = append(out, "content-length: "...)
	out = strconv.AppendInt(out, n, 10)
	return append(out, "\r\n"...)
}

func appendStatus(out []byte, status int) []byte {
	if status == http.StatusOK {
		return append(out, "HTTP/1.1 200 OK\r\n"...)
	}
	out = append(out, "HTTP/1.1 "...)
	out = strconv.AppendInt(out, int64(status), 10)
	out = append(out, ' ')
	out = append(out, ReasonPhrase(status)...)
	return append(out, "\r\n"...)
}

// ReasonPhrase returns the reason phrase of a status.
func ReasonPhrase(status int) string {
	if r, ok := reasonPhrases[status]; ok {
		return r
	}
	return http.StatusText(status)
}

// sortFields is an insertion sort, since responses have only a few headers.
func sortFields(f []Field) {
	for i := 1; i < len(f); i++ {
		for j := i; j > 0 && f[j].Name < f[j-1].Name; j-- {
			f[j], f[j-1] = f[j-1], f[j]
		}
	}
}

// forbidsBody reports a status after which clients expect no body (RFC 9112, 6.3). They would take
// one for the response to their next request.
func forbidsBody(status int) bool {
	return status == http.StatusNoContent || status == http.StatusNotModified
}

// Check refuses a response that would break the framing for the client: a status outside 200..599
// (after those below, clients go on waiting for the response), a header name that is no token, a
// value with control characters, or a content-length of the handler's own. Pipelines call it before
// they commit; the connection calls it again before it writes.
func (r *Response) Check() error {
	if r.Status < 200 || r.Status > 599 {
		return fmt.Errorf("status %d is not that of an HTTP answer", r.Status)
	}
	if r.Stream != nil && !r.hasLength {
		return fmt.Errorf("the response has a streamed body without a length")
	}
	for i := range r.Fields {
		if err := checkField(&r.Fields[i]); err != nil {
			return err
		}
	}
	return nil
}

// isFieldValue takes four bytes at a time, since a receipt has thousands.
func isFieldValue(s string) bool {
	common := uint8(classValue)
	for ; len(s) >= 4; s = s[4:] {
		common &= charClass[s[0]] & charClass[s[1]] & charClass[s[2]] & charClass[s[3]]
	}
	for i := range len(s) {
		common &= charClass[s[i]]
	}
	return common != 0
}

func checkField(f *Field) error {
	if f.Name == "" {
		return fmt.Errorf("response header with an empty name")
	}
	for i := range len(f.Name) {
		if c := f.Name[i]; charClass[c]&classToken == 0 || c >= 'A' && c <= 'Z' {
			return fmt.Errorf("response header name %q is not a lower-case token", f.Name)
		}
	}
	if !isFieldValue(f.Value) {
		return fmt.Errorf("response header %q has a control character in its value", f.Name)
	}
	switch f.Name {
	case "content-length", "transfer-encoding":
		return fmt.Errorf("response header %q belongs to the server", f.Name)
	}
	return nil
}
