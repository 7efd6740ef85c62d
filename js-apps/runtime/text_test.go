package runtime

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func withIsolate(t testing.TB, f func(i *Isolate)) {
	t.Helper()
	withLimitedIsolate(t, generous, f)
}

func TestTextRoundTrip(t *testing.T) {
	withIsolate(t, func(i *Isolate) {
		for _, s := range []string{
			"", "a", "a\x00b", "é", "€", "😀", "\xed\xa0\xbd", "\xed\xb8\x80",
			"mixed é 😀 \xed\xa0\xbd end",
			strings.Repeat("x", scratchBytes-1), strings.Repeat("é", scratchBytes),
			strings.Repeat("😀x", scratchBytes),
		} {
			v := i.String(s)
			if got, ok := i.Text(v); !ok || got != s {
				t.Errorf("%.20q of %d bytes came back as %.20q of %d", s, len(s), got, len(got))
			}
			i.Free(v)
		}
	})
}

// Texts are read eight bytes at once while they are ASCII.
func TestLatin1AtEachOffset(t *testing.T) {
	withIsolate(t, func(i *Isolate) {
		for n := range 18 {
			s := strings.Repeat("x", n) + "éÿ" + strings.Repeat("y", 17-n)
			v := i.String(s)
			if got, ok := i.Text(v); !ok || got != s {
				t.Errorf("%q came back as %q", s, got)
			}
			i.Free(v)
		}
	})
}

func TestInvalidTextIsReplaced(t *testing.T) {
	withIsolate(t, func(i *Isolate) {
		for _, s := range []string{"\xff", "a\xc3", "\xf4\x90\x80\x80", "\xc0\x80"} {
			v := i.String(s)
			got, _ := i.Text(v)
			if !utf8.ValidString(got) || !strings.Contains(got, "\uFFFD") {
				t.Errorf("%q became %q", s, got)
			}
			i.Free(v)
		}
	})
}

// Converting the engine's text again gives the same, and valid text does not change.
func FuzzText(f *testing.F) {
	for _, s := range []string{"", "a", "é€😀", "\xed\xa0\xbd\xed\xb8\x80", "\xff\xfe", "a\x00b"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		withIsolate(t, func(i *Isolate) {
			v := i.StringFromBytes(in)
			once, ok := i.Text(v)
			if !ok {
				t.Fatal("a string has no text")
			}
			if utf8.Valid(in) && once != string(in) {
				t.Fatalf("%q became %q", in, once)
			}
			w := i.String(once)
			if twice, _ := i.Text(w); twice != once && !strings.Contains(once, "\xed") {
				t.Fatalf("%q became %q", once, twice)
			}
		})
	})
}

// Parsing and printing JSON never causes a fault, and repeating it gives the same text.
func FuzzJSON(f *testing.F) {
	for _, s := range []string{
		"null", `{"a":[1,2.5e3,"x\u0000",true]}`, "[", `"\ud800"`, "1e999",
		`{"__proto__":1}`, "\xff",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		withIsolate(t, func(i *Isolate) {
			v := i.ParseJSON(in, "<fuzz>")
			if v.IsException() {
				i.DropException()
				return
			}
			s := i.Stringify(v)
			once, _ := i.Text(s)
			w := i.ParseJSON([]byte(once), "<fuzz>")
			if w.IsException() {
				t.Fatalf("%q printed as %q, which does not parse", in, once)
			}
			if again, _ := i.Text(i.Stringify(w)); again != once {
				t.Fatalf("%q, then %q", once, again)
			}
		})
	})
}
