// Package rowtext prints the names of tables, and the keys and values of rows, so that different
// bytes never look alike.
package rowtext

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode/utf8"

	"concordat/ledger/base/escape"
)

// Format returns text unchanged, and other bytes as 0x and pairs of lower-case hex digits. Text
// that itself has that form is returned in hex too, so the form always means hex.
func Format(b []byte) string {
	if !utf8.Valid(b) || bytes.ContainsFunc(b, isControl) || hasHexForm(b) {
		return "0x" + hex.EncodeToString(b)
	}
	return string(b)
}

func isControl(r rune) bool { return r < ' ' && r != '\n' && r != '\r' && r != '\t' }

func hasHexForm(b []byte) bool {
	digits, ok := bytes.CutPrefix(b, []byte("0x"))
	return ok && len(digits) > 0 && len(digits)%2 == 0 &&
		len(bytes.TrimLeft(digits, "0123456789abcdef")) == 0
}

// WriteLine returns a written row as one line for a terminal. It takes the results of Format.
func WriteLine(key, value string) string { return markKey(key) + " = " + escape.Exact(value) }

// RemoveLine is WriteLine for a removed row.
func RemoveLine(key string) string { return markKey(key) + " is removed" }

// markKey also marks each equals sign that could pass for the end of the key.
func markKey(key string) string {
	return strings.ReplaceAll(escape.Exact(key), " =", " ⟨U+003D⟩")
}
