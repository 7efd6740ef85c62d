package textfile_test

import (
	"bytes"
	"encoding/binary"
	"os"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"concordat/ledger/base/textfile"
	"concordat/tests/fixture"
)

// encodeUTF16 returns a text in UTF-16, without a mark.
func encodeUTF16(text string, order binary.AppendByteOrder) (b []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return b
}

// savedEncodings returns one text in all the ways in which editors save it.
func savedEncodings(text string) map[string][]byte {
	little, big := encodeUTF16(text, binary.LittleEndian), encodeUTF16(text, binary.BigEndian)
	return map[string][]byte{
		"UTF-8":             []byte(text),
		"UTF-8 with a mark": append([]byte("\xef\xbb\xbf"), text...),
		"UTF-16 LE":         append([]byte("\xff\xfe"), little...),
		"UTF-16 BE":         append([]byte("\xfe\xff"), big...),
	}
}

const document = "{\r\n  \"name\": \"Jürgen 😀\"\r\n}\r\n"

func TestTextIsTheSameInEveryEncoding(t *testing.T) {
	for what, b := range savedEncodings(document) {
		if got, err := textfile.Decode(b); err != nil || string(got) != document {
			t.Errorf("%s: %q, %v", what, got, err)
		}
		if got, err := textfile.DecodeJSON(b); err != nil || string(got) != document {
			t.Errorf("%s as JSON: %q, %v", what, got, err)
		}
	}
	for _, as := range []string{"", "a", "{}", "a\r\n\nb", "a certificate\n\x00", "\ufffd"} {
		if got, err := textfile.Decode([]byte(as)); err != nil || string(got) != as {
			t.Errorf("%q is now %q, %v", as, got, err)
		}
	}
}

func TestTextSaysWhatCannotBeRead(t *testing.T) {
	for what, tt := range map[string]struct{ text, want string }{
		"Latin-1":                {"a\nJ\xfcrgen", "line 2 has a byte that is not UTF-8: save it as UTF-8"},
		"Latin-1 after a mark":   {"\xef\xbb\xbf\ufffd\n\n\xfc", "line 3 has a byte that is not UTF-8"},
		"UTF-8 cut short":        {"J\xc3", "line 1 has a byte that is not UTF-8"},
		"UTF-32 LE":              {"\xff\xfe\x00\x00a\x00\x00\x00", "it is UTF-32: save it as UTF-8"},
		"UTF-32 BE":              {"\x00\x00\xfe\xff\x00\x00\x00a", "it is UTF-32: save it as UTF-8"},
		"UTF-32 without a mark":  {"\x00\x00\x00a", "UTF-32 without a byte-order mark"},
		"UTF-16 LE without one":  {"{\x00}\x00", "UTF-16 or UTF-32 without a byte-order mark"},
		"UTF-16 BE without one":  {"\x00{\x00}", "UTF-16 or UTF-32 without a byte-order mark"},
		"the same after a sign":  {"\xac\x20a\x00", "UTF-16 without a byte-order mark"},
		"half a UTF-16":          {"\xff\xfea\x00b", "half a character or U+FFFD in line 1"},
		"half a surrogate pair":  {"\xff\xfea\x00\n\x00\x3d\xd8b\x00", "half a character or U+FFFD in line 2"},
		"a surrogate at the end": {"\xfe\xff\x00a\xd8\x3d", "half a character or U+FFFD in line 1"},
		"bytes":                  {"\x89PNG\x00\x00\xff", "it is no text"},
	} {
		if got, err := textfile.Decode([]byte(tt.text)); !fixture.ErrorContains(err, tt.want) {
			t.Errorf("%s: %q, %v, want %q", what, got, err, tt.want)
		}
	}
}

func TestJSONNamesPlaceAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "line 1, column 1: it is empty",
		" \n":                           "it is empty",
		`{"a": [1, 2`:                   "line 1, column 12: it ends too early",
		"{\n  \"ü\": 1, // one\n}":      "line 2, column 11: a comment",
		"{\"a\": 1 /* one */}":          "line 1, column 9: a comment",
		"# one\n{}":                     "line 1, column 1: a comment",
		"{\n \"a\": 1,\n}":              "line 2, column 8: the comma before the closing bracket is one too many",
		`[1, 2, ]`:                      "line 1, column 6: the comma",
		`{'a': 1}`:                      `column 2: a text begins with ': write "`,
		`{“a”: 1}`:                      `column 2: a text begins with “: write "`,
		"{\u00a0\"a\": 1}":              "column 2: an invisible character, U+00A0",
		`{a: 1}`:                        "column 2: a name has no quotation marks",
		`{"a": 1 "b": 2}`:               "column 9: a comma is missing before it",
		`{"a": True}`:                   "column 7: write true, false and null in small letters",
		`{"a": NaN}`:                    "column 7: JSON has no NaN",
		"```json\n{}\n```":              "line 1, column 1: a mark of Markdown",
		`{"a" = 1}`:                     "column 6: write :",
		`{"a": "C:\data"}`:              `column 11: a backslash stands alone: write \\ for one`,
		"{\"cert\": \"-----BEGIN\nM\"}": `line 1, column 21: a text has a line end or a tab in it: write \n`,
		`{"a": "C:\users"}`:             `a backslash stands alone`,
		`{} {}`:                         "column 4: it goes on after its closing brace",
		"<!DOCTYPE html>":               "column 1: it is a web page or XML",
		`{"a": x}`:                      "column 7: invalid character 'x'",
	} {
		if got, err := textfile.DecodeJSON([]byte(text)); !fixture.ErrorContains(err, want) {
			t.Errorf("%s\n got %q, %v\nwant %s", text, got, err, want)
		}
	}
}

func TestReadingsFindTheTextBehindAFile(t *testing.T) {
	const claim = "paid 30\nto Jürgen"
	for _, tt := range []struct{ file, text, how string }{
		{claim, claim, ""},
		{claim + "\n", claim, "without its last line end"},
		{claim + "\r\n", claim, "without its last line end"},
		{claim + " ", claim, "without the blanks and blank lines at its end"},
		{claim + "  \n\n", claim, "without the blanks and blank lines at its end"},
		{claim, claim + "\n", "with a last line end"},
		{"\xef\xbb\xbf" + claim, claim, "in UTF-8 and without a byte-order mark"},
		{"\xef\xbb\xbf" + claim + "\n", claim, "in UTF-8 and without a byte-order mark, without its last line end"},
		{"paid 30\r\nto Jürgen", claim, "with line ends as on Linux"},
		{"paid 30\r\nto Jürgen\r\n", claim, "with line ends as on Linux, without its last line end"},
		{"\xff\xfe" + string(encodeUTF16("paid 30\r\nto Jürgen\r\n", binary.LittleEndian)), claim, "in UTF-8 and without a byte-order mark, with line ends as on Linux, without its last line end"},
	} {
		found := false
		for text, how := range textfile.Variants([]byte(tt.file)) {
			if string(text) == tt.text {
				found = true
				fixture.Equal(t, how, tt.how, tt.file)
				break
			}
		}
		if !found {
			t.Errorf("%q does not lead to %q", tt.file, tt.text)
		}
	}
	for text := range textfile.Variants([]byte("\x89\xff")) {
		fixture.Equal(t, string(text), "\x89\xff", "bytes that are no text are read as", text)
	}
}

func TestFilesAreBounded(t *testing.T) {
	name := fixture.Save(t, "long", bytes.Repeat([]byte("a"), 11))
	if b, err := textfile.ReadBounded(name, 11); err != nil || len(b) != 11 {
		t.Errorf("%d bytes, %v", len(b), err)
	}
	fixture.Fails(t, fixture.Err(textfile.ReadBounded(name, 10)), "is over 10 bytes",
		"a longer one")
	fixture.Fails(t, fixture.Err(textfile.ReadBounded(name+"x", 10)), os.ErrNotExist, "none")
}

// What is read is the file's text in one of its encodings, so nothing was replaced or dropped.
func FuzzDecode(f *testing.F) {
	for _, b := range savedEncodings(document) {
		f.Add(b)
		f.Add(b[:len(b)-13])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := textfile.Decode(b)
		if err != nil {
			return
		}
		for _, saved := range savedEncodings(string(text)) {
			if bytes.Equal(saved, b) && utf8.Valid(text) {
				return
			}
		}
		t.Errorf("%q is read as %q", b, text)
	})
}

func FuzzJSON(f *testing.F) {
	for _, b := range savedEncodings(document) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := textfile.DecodeJSON(b)
		if err != nil {
			return
		}
		if again, err := textfile.DecodeJSON(text); err != nil || !bytes.Equal(again, text) {
			t.Errorf("%q is read as %q, and that as %q, %v", b, text, again, err)
		}
	})
}
