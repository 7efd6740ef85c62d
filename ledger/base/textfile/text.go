// Package textfile reads texts as people save them: in UTF-8, in UTF-16 with a byte-order mark, or
// with another line end. A text that is already good stays the same, byte for byte. It guesses no
// encoding. For a text that cannot be read, the error names the place, the cause and what to do.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNoMark: one of the first two bytes is zero, which no text in UTF-8 has.
var ErrNoMark = errors.New(
	"it is UTF-16 or UTF-32 without a byte-order mark, or no text: save it as UTF-8")

// Decode returns a saved text in UTF-8, without a byte-order mark. An error shows no byte of the
// file, which may hold a secret.
func Decode(b []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	if err == nil {
		err = validateDecoded(b, text)
	}
	if err != nil {
		return nil, err
	}
	return text, nil
}

// validateDecoded finds what the decoder does not report. That passes a file on unchecked unless it
// has a mark of UTF-16, and writes U+FFFD for half a character of UTF-16.
func validateDecoded(file, text []byte) error {
	switch {
	case bytes.HasPrefix(file, []byte("\xff\xfe\x00\x00")),
		bytes.HasPrefix(file, []byte("\x00\x00\xfe\xff")):
		return errors.New("it is UTF-32: save it as UTF-8")
	case bytes.IndexByte(text[:min(len(text), 2)], 0) >= 0:
		return ErrNoMark
	case utf8.Valid(file):
		return nil
	case !utf8.Valid(text):
		return invalidUTF8Error(text)
	}
	if at := bytes.IndexRune(text, utf8.RuneError); at >= 0 {
		return fmt.Errorf("it is UTF-16 with half a character or U+FFFD in line %d: part of it is missing, or it was joined with a text in UTF-8; mend it, and save it as UTF-8", lineAt(text, at))
	}
	return nil
}

func invalidUTF8Error(text []byte) error {
	if bytes.IndexByte(text, 0) >= 0 {
		return errors.New("it is no text, or UTF-16 without a byte-order mark: save a text as UTF-8")
	}
	at := 0
	for line := range bytes.Lines(text) {
		if !utf8.Valid(line) {
			break
		}
		at += len(line)
	}
	return fmt.Errorf("line %d has a byte that is not UTF-8: save it as UTF-8, and not in an encoding such as Latin-1 or Windows-1252", lineAt(text, at))
}

// lineAt returns the number of the line, from 1.
func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// Position returns the position of an offset, as editors count.
func Position(text []byte, offset int) string {
	offset = min(max(offset, 0), len(text))
	line := bytes.LastIndexByte(text[:offset], '\n') + 1
	return fmt.Sprintf("line %d, column %d", lineAt(text, offset),
		1+utf8.RuneCount(text[line:offset]))
}
