package rowtext

import (
	"fmt"
	"testing"

	_ "concordat/tests/fixture/watchdog"
)

func TestOnlyBytesAndTextThatLooksLikeThemAreHex(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "zoë\n": "zoë\n", "0x": "0x", "0x1": "0x1", "0xAb": "0xAb", "0xygen": "0xygen",
		"\x00\x01": "0x0001", "\xff": "0xff", "0x0001": "0x307830303031",
	} {
		if got := Format([]byte(in)); got != want {
			t.Errorf("%q prints as %q, want %q", in, got, want)
		}
	}
}

func TestNoTwoRowsPrintAlike(t *testing.T) {
	parts := []string{
		"", "a", " ", "=", " = ", " is removed", "\n", `\n`, "⟨LF⟩", "\x00", "0x", "00", "\xff",
		"\ufffd", "\u200b", `\u200b`, "⟨U+003D⟩",
	}
	var texts []string
	for _, a := range parts {
		for _, b := range parts {
			texts = append(texts, a+b)
		}
	}
	rows := map[string]string{}
	record := func(line, row string) {
		if other, ok := rows[line]; ok && other != row {
			t.Fatalf("%s and %s both print as %s", row, other, line)
		}
		rows[line] = row
	}
	for _, key := range texts {
		record(RemoveLine(Format([]byte(key))), fmt.Sprintf("%q", key))
		for _, value := range texts {
			record(WriteLine(Format([]byte(key)), Format([]byte(value))),
				fmt.Sprintf("%q: %q", key, value))
		}
	}
}
