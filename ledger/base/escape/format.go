// format.go shortens texts and counts things for messages. Nothing here escapes.

package escape

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Truncate returns s if it has at most maxBytes. Otherwise it returns the valid UTF-8 among the
// first maxBytes, and an ellipsis. The ledger stores such texts, so the result must not change.
func Truncate(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxBytes], "") + "…"
}

// Prefix returns the longest prefix of s that has at most maxBytes and splits no character. Unlike
// Truncate it adds no mark, and keeps invalid bytes before the cut.
func Prefix(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	for maxBytes > 0 && !utf8.RuneStart(s[maxBytes]) {
		maxBytes--
	}
	return s[:maxBytes]
}

// Plural returns a count with the matching form of its noun: "1 file", "2 files".
func Plural[N ~int | ~uint | ~int64 | ~uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
