package textfile

import (
	"bytes"
	"iter"
	"strings"
)

// Variants returns the texts from which a file may have been saved, each with its difference from
// the file. The unchanged file comes first. A caller that knows the digest of the text can find the
// right one.
func Variants(b []byte) iter.Seq2[[]byte, string] {
	return func(yield func([]byte, string) bool) {
		if !yield(b, "") {
			return
		}
		text, err := Decode(b)
		if err != nil {
			return
		}
		encoding := ""
		if !bytes.Equal(text, b) {
			encoding = "in UTF-8 and without a byte-order mark"
		}
		if !yieldLineEndVariants(text, encoding, yield) {
			return
		}
		if unix := bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")); len(unix) < len(text) {
			yieldLineEndVariants(unix, joinDescriptions(encoding, "with line ends as on Linux"),
				yield)
		}
	}
}

// yieldLineEndVariants removes the line ends that editors add at the end, or adds one.
func yieldLineEndVariants(text []byte, how string, yield func([]byte, string) bool) bool {
	if how != "" && !yield(text, how) {
		return false
	}
	rest, ended := bytes.CutSuffix(text, []byte("\n"))
	if !ended && !yield(append(bytes.Clone(text), '\n'),
		joinDescriptions(how, "with a last line end")) {
		return false
	}
	if rest = bytes.TrimSuffix(rest, []byte("\r")); ended &&
		!yield(rest, joinDescriptions(how, "without its last line end")) {
		return false
	}
	bare := bytes.TrimRight(rest, jsonWhitespace)
	return len(bare) == len(rest) || yield(bare,
		joinDescriptions(how, "without the blanks and blank lines at its end"))
}

func joinDescriptions(parts ...string) string {
	if parts[0] == "" {
		parts = parts[1:]
	}
	return strings.Join(parts, ", ")
}
