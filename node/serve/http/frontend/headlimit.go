package frontend

import (
	"encoding/base64"
	"strconv"
	"strings"

	"concordat/ledger/padding"
	"concordat/node/serve/http/server"
)

// This file keeps a requested receipt from making the head of a response larger than a client's
// proxy takes (docs/spec/http.md, Small headers).

const (
	headerLimit     = "x-concordat-header-limit"
	headerReceiptAt = "x-concordat-receipt-at"

	// laterHeadBytes is room for what is added after the receipt: the status line, the length, the
	// node's own headers, and those of an application's style.
	laterHeadBytes = 384
	// corsHeadBytes is room for the headers of CORS, without the origin and the names that they
	// list.
	corsHeadBytes = 192
)

// headLimit is what a client said about the size of a response's head.
type headLimit struct {
	bytes       int // 0 for no limit
	block       int // to which the response is padded; 0 for none
	originBytes int // 0 unless a page of a browser asks
}

// parseHeadLimit ignores a malformed limit.
func parseHeadLimit(req *server.Request) headLimit {
	text, ok := req.Lookup(headerLimit)
	if !ok {
		return headLimit{}
	}
	n, _ := strconv.Atoi(strings.TrimSpace(text))
	return headLimit{bytes: max(n, 0), originBytes: len(req.Get("origin"))}
}

// admits reports whether a response fits with a receipt, or as it is if that is nil.
func (l headLimit) admits(resp *server.Response, receipt []byte) bool {
	size := laterHeadBytes
	if l.originBytes > 0 {
		size += corsHeadBytes + l.originBytes
	}
	for _, f := range resp.Fields {
		if receipt == nil || f.Name != headerReceipt {
			size += l.fieldBytes(f.Name, len(f.Value))
		}
	}
	if receipt != nil {
		size += l.fieldBytes(headerReceipt, base64.RawURLEncoding.EncodedLen(len(receipt)))
	}
	if l.block > 0 {
		size = padding.RoundUp(size+len(resp.Body), l.block) - len(resp.Body)
	}
	return l.bytes == 0 || size <= l.bytes
}

func (l headLimit) fieldBytes(name string, valueBytes int) int {
	size := len(name) + len(": ") + valueBytes + len("\r\n")
	if l.originBytes > 0 {
		size += len(name) + len(", ")
	}
	return size
}

// addRequestedReceipt puts the receipt into its header: in the requested form, or else in the
// smaller one. If neither fits, it says where the receipt is.
func (a *commitWaiter) addRequestedReceipt(encode ReceiptEncoder, resp *server.Response) error {
	formats := []ReceiptFormat{a.wait.format, ReceiptCOSE}
	if a.wait.namesFormat {
		formats = formats[:1]
	}
	for _, format := range formats {
		r, err := encode.encodeIfAny(format)
		if err != nil {
			return err
		}
		if a.headLimit.admits(resp, r) {
			setReceiptHeader(resp, r)
			return nil
		}
	}
	at := "/node/receipt?transaction_id=" + a.id.String()
	if a.wait.format == ReceiptCOSE {
		at += "&format=cose"
	}
	resp.Del(headerReceipt)
	resp.Set(headerReceiptAt, at)
	return nil
}
