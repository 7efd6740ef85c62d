package receiptfile

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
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
	status, body []byte
	headers      []header
	// skipped are the headers of earlier responses, such as redirections.
	skipped []header
}

// header is a line before the body. Its name is in lower case. A line without a colon is all name.
type header struct{ name, value string }

func (r *response) values(name string) (list []string) {
	for _, h := range r.headers {
		if h.name == name {
			list = append(list, h.value)
		}
	}
	return list
}

// parseHTTP takes the receipt from its header, or else from the body.
func parseHTTP(text []byte) (*File, error) {
	r := splitResponse(text)
	receipts := r.values(receiptHeader)
	for _, name := range []string{receiptHeader, answer.Header} {
		if n := len(r.values(name)); n > 1 {
			return nil, malformedf("it has %d headers %s: save each in a file of its own", n, name)
		}
	}
	part, where := []byte(strings.Join(receipts, "")), "the header "+receiptHeader
	if len(receipts) == 0 { // the body is judged as the receipt, then
		part, r.body, where = r.body, nil, "it has no header "+receiptHeader+", and its body"
	}
	if r.status != nil {
		where = fmt.Sprintf("the response %.40q: %s", r.status, where)
	}
	f, err := parseBody(part)
	if err != nil {
		return nil, fmt.Errorf("%s is a %w", where, err)
	}
	f.response = &r
	for _, value := range r.values(answer.Header) {
		claims, err := base64.RawURLEncoding.DecodeString(value)
		if err != nil {
			return nil, malformedf("the header %s is not base64url: save it again", answer.Header)
		}
		f.Proof = &proof.Proof{Claims: claims, Receipt: f.Receipt}
	}
	return f, nil
}

// splitResponse skips to the last response: those of redirections come first, without bodies. It is
// not http.ReadResponse, since curl saves a body decoded and under its original headers.
func splitResponse(text []byte) (r response) {
	size := len(text)
	hasReceipt := false // then this is the last response, whatever its body looks like
	for line := range bytes.Lines(text) {
		if len(text)+maxHead < size {
			break
		}
		text = text[len(line):]
		line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("< ")))
		name, value, isHeader := strings.Cut(string(line), ":")
		last := len(r.headers) - 1
		switch {
		case len(line) == 0 && (!isHTTP(text) || hasReceipt && r.status != nil):
			r.body = text
			return r
		case len(line) == 0:
		case bytes.HasPrefix(line, []byte("HTTP/")) && !hasReceipt:
			r.status, r.skipped, r.headers = line, append(r.skipped, r.headers...), nil
		case !isHeader && last >= 0 && slices.Contains(longHeaders, r.headers[last].name):
			r.headers[last].value += string(line)
		default:
			r.headers = append(r.headers,
				header{strings.ToLower(strings.TrimSpace(name)), strings.TrimSpace(value)})
			hasReceipt = hasReceipt || r.headers[last+1].name == receiptHeader
		}
	}
	r.body = text
	return r
}

// maxHead bounds the bytes that are read as headers. What follows counts as the body.
const maxHead = 256 << 10

// longHeaders are those whose line a mail or a terminal may have broken.
var longHeaders = []string{receiptHeader, answer.Header}
