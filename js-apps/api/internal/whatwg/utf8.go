package whatwg

import "unicode/utf8"

// DecodeUTF8 is the decoder of the Encoding Standard, section 8.1.1: each longest start of a
// sequence that does not go on becomes one U+FFFD. Unless flush is set, it leaves an incomplete
// sequence at the end unread. text may share the memory of data.
func DecodeUTF8(data []byte, flush bool) (text []byte, read int, valid bool) {
	if utf8.Valid(data) {
		return data, len(data), true
	}
	text, valid = make([]byte, 0, len(data)), true
	for read < len(data) && (flush || utf8.FullRune(data[read:])) {
		rest := data[read:]
		r, size := utf8.DecodeRune(rest)
		if r == utf8.RuneError && size == 1 {
			valid = false
			for size < len(rest) && !utf8.FullRune(rest[:size+1]) {
				size++
			}
		}
		text = utf8.AppendRune(text, r)
		read += size
	}
	return text, read, valid
}
