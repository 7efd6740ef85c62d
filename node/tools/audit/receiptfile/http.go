package receiptfile

import (
	"bytes"
	"fmt"
)

const receiptHeader = "x-concordat-receipt"

// isHTTP reports whether a text begins with a status line, or with a header whose name has a
// hyphen. `curl -v` puts "< " before both.
func isHTTP(text []byte) bool {
	const alphanumerics = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	text = bytes.TrimPrefix(text, []byte("< "))
	if version, ok := bytes.CutPrefix(text, []byte("HTTP/")); ok {
		return len(version) > 0 && '0' <= version[0] && version[0] <= '9'
	}
	name, _, hasColon := bytes.Cut(text, []byte(":"))
	for part := range bytes.SplitSeq(bytes.TrimRight(name, " \t"), []byte("-")) {
		if len(part) == 0 || len(bytes.Trim(part, alphanumerics)) > 0 {
			return false
		}
	}
	return hasColon && bytes.Contains(name, []byte("-"))
}

// response is a saved response, or some of its headers.
type response struct {
	status, receipt, body []byte
	lines, receipts       int // how many lines are before the body, and how many have a receipt
}

// parseHTTP takes the receipt from its header, or else from the body.
func parseHTTP(text []byte) (*File, error) {
	r := splitResponse(text)
	if r.receipts > 1 {
		return nil, malformedf("it has %d headers %s: save each in a file of its own",
			r.receipts, receiptHeader)
	}
	part, where := r.receipt, "the header "+receiptHeader
	if r.receipts == 0 {
		part, where = r.body, "it has no header "+receiptHeader+", and its body"
	}
	if r.status != nil {
		where = fmt.Sprintf("the response %.40q: %s", r.status, where)
	}
	f, err := parseBody(part)
	if err != nil {
		return nil, fmt.Errorf("%s is a %w", where, err)
	}
	f.hasMore = f.hasMore || r.lines > r.receipts || len(bytes.TrimSpace(r.body)) > 0
	return f, nil
}

// splitResponse skips to the last response: those of redirections come first, without bodies. It is
// not http.ReadResponse, since curl saves a body decoded and under its original headers.
func splitResponse(text []byte) (r response) {
	inReceipt := false
	for line := range bytes.Lines(text) {
		text = text[len(line):]
		line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("< ")))
		name, value, isHeader := bytes.Cut(line, []byte(":"))
		switch {
		case len(line) == 0 && !isHTTP(text):
			r.body = text
			return r
		case inReceipt && !isHeader && len(line) > 0: // a mail or a terminal broke the line
			r.receipt = append(r.receipt, line...)
			continue
		case bytes.HasPrefix(line, []byte("HTTP/")):
			r.status = line
		}
		r.lines++
		inReceipt = bytes.EqualFold(bytes.TrimSpace(name), []byte(receiptHeader))
		if inReceipt {
			r.receipt = bytes.Clone(value)
			r.receipts++
		}
	}
	return r
}
