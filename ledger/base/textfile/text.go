// Package textfile reads texts as people save them: with a byte-order mark, in UTF-16, or with
// another line end. A text that is already good stays the same, byte for byte. For a text that
// cannot be read, the error names the place, the cause and what to do.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// Byte-order marks, with which some editors begin a text.
var (
	bomUTF8    = []byte{0xef, 0xbb, 0xbf}
	bomUTF16LE = []byte{0xff, 0xfe}
	bomUTF16BE = []byte{0xfe, 0xff}
	bomUTF32LE = []byte{0xff, 0xfe, 0, 0}
	bomUTF32BE = []byte{0, 0, 0xfe, 0xff}
)

// Decode returns a saved text in UTF-8, without a byte-order mark.
func Decode(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, bomUTF32LE), bytes.HasPrefix(b, bomUTF32BE):
		return nil, errors.New("it is UTF-32: save it as UTF-8")
	case bytes.HasPrefix(b, bomUTF16LE):
		return decodeUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, bomUTF16BE):
		return decodeUTF16(b[2:], binary.BigEndian)
	}
	b = bytes.TrimPrefix(b, bomUTF8)
	// UTF-8 text has no NUL there; UTF-16 that begins with a letter or a brace does
	if len(b) > 1 && b[0] != 0 && b[1] == 0 {
		return decodeUTF16WithoutBOM(b, binary.LittleEndian)
	}
	if len(b) > 1 && b[0] == 0 && b[1] != 0 {
		return decodeUTF16WithoutBOM(b, binary.BigEndian)
	}
	if !utf8.Valid(b) {
		return nil, invalidUTF8Error(b)
	}
	return b, nil
}

// DecodeLenient does the same as Decode, for callers with errors of their own: it returns the bytes
// unchanged if they cannot be read. For most texts it looks at only two bytes.
func DecodeLenient(b []byte) []byte {
	if len(b) < 2 || b[0] != 0 && b[0] < utf8.RuneSelf && b[1] != 0 {
		return b
	}
	if text, err := Decode(b); err == nil {
		return text
	}
	return b
}

// decodeUTF16WithoutBOM reads bytes that look like UTF-16 without its mark.
func decodeUTF16WithoutBOM(b []byte, order binary.ByteOrder) ([]byte, error) {
	text, err := decodeUTF16(b, order)
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = errors.New("it is no text")
	}
	return text, err
}

// decodeUTF16 converts UTF-16 to UTF-8. It refuses half a character.
func decodeUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, errors.New("it is UTF-16 and ends within a character: part of it is missing, or it was joined with a text in UTF-8; save it as UTF-8")
	}
	text := make([]byte, 0, len(b)/2+len(b)/8)
	for i := 0; i < len(b); i += 2 {
		c := rune(order.Uint16(b[i:]))
		if utf16.IsSurrogate(c) {
			var next rune
			if i += 2; i < len(b) {
				next = rune(order.Uint16(b[i:]))
			}
			if c = utf16.DecodeRune(c, next); c == utf8.RuneError {
				return nil, fmt.Errorf("it is UTF-16 with half a character in line %d: save it as UTF-8", lineAt(text, len(text)))
			}
		}
		text = utf8.AppendRune(text, c)
	}
	return text, nil
}

// invalidUTF8Error returns an error that names the first byte that is not UTF-8.
func invalidUTF8Error(b []byte) error {
	at := 0
	for at < len(b) {
		r, n := utf8.DecodeRune(b[at:])
		if r == utf8.RuneError && n == 1 {
			break
		}
		at += n
	}
	if bytes.IndexByte(b, 0) >= 0 {
		return errors.New("it is no text")
	}
	return fmt.Errorf("line %d has byte 0x%02x, which is not UTF-8: save it as UTF-8, and not in an encoding such as Windows-1252", lineAt(b, at), b[at])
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
