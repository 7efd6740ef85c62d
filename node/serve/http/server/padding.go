package server

import (
	"net/http"
	"slices"
	"strings"
)

// HeaderPadding fills a response up to a multiple of Response.Block. Its value means nothing.
const HeaderPadding = "x-concordat-padding"

// MaxBlock bounds Response.Block.
const MaxBlock = 8 << 10

var filler = strings.Repeat("0", MaxBlock)

// Filler returns the text that brings so many bytes to a multiple of a block. It is never empty.
func Filler(size, block int) string { return filler[:block-size%block] }

// appendPaddedHead appends the head of a response in HTTP/1.1, whose body has so many bytes.
func appendPaddedHead(out []byte, resp *Response, bodyBytes int) []byte {
	const lineEnd = "\r\n"
	start := len(out)
	out = appendResponse(out, resp, true)
	out = append(out[:len(out)-len(lineEnd)], HeaderPadding+": "...)
	out = append(out, Filler(len(out)-start+2*len(lineEnd)+bodyBytes, resp.Block)...)
	return append(out, lineEnd+lineEnd...)
}

// queuePadded is for a response with a Block. No write ends between its head and its body, since
// the length of that TLS record would tell the length of the body.
func (c *conn) queuePadded(resp *Response, headOnly bool) {
	if headOnly {
		c.out = appendPaddedHead(c.out, resp, 0)
		return
	}
	start := len(c.out)
	c.out = appendPaddedHead(c.out, resp, max(int(resp.Length()), 0))
	head := len(c.out) - start
	n := min(len(resp.Body), flushThreshold-head%flushThreshold)
	c.out, resp.Body = append(c.out, resp.Body[:n]...), resp.Body[n:]
}

// WireSize returns the bytes that a finished response takes in HTTP/1.1, without CORS.
func WireSize(req *Request, resp *Response) int {
	sent := *resp
	sent.Fields = slices.Clone(resp.Fields)
	sent.setNodeHeaders(req.Attempt())
	if req.Method == http.MethodHead || forbidsBody(sent.Status) {
		sent.SetLength(sent.Length())
		sent.Body = nil
	}
	if sent.Block == 0 {
		return len(appendResponse(nil, &sent, true)) + len(sent.Body)
	}
	return len(appendPaddedHead(nil, &sent, len(sent.Body))) + len(sent.Body)
}
