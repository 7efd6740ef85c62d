package feed

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/node/tools/follow/verified"
	"concordat/tests/fixture"
)

func TestTheFormatOfLines(t *testing.T) {
	id := func(seqno ledger.Seqno) ledger.TxID { return ledger.TxID{View: 2, Seqno: seqno} }
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	app := verified.Transaction{ID: id(31), Time: at, Secrets: &audit.Secrets{}}
	app.Entry.Sealed = make([]byte, 90)
	app.Entry.Public.Writes = ledger.WriteSet{{
		Name:    "public:notes",
		Writes:  []ledger.Write{{Key: []byte("1"), Value: []byte(`say "hi"`)}},
		Removes: [][]byte{{2, 0, 0, 0}},
	}}
	var b []byte
	b = Filter{}.appendLine(b, &app, id(30))
	signature := verified.Transaction{ID: id(32), Time: at, Root: ledger.Digest{0xab}}
	b = Filter{}.appendLine(b, &signature, id(31))
	b = Filter{Kinds: []string{kindApp}}.appendLine(b,
		&verified.Transaction{ID: id(30), Loss: &verified.Loss{Kept: id(30), First: id(31),
			Last: id(32)}}, id(32))
	spec := fixture.File(t, filepath.Join(fixture.Root(t), "docs", "spec", "feed.md"))
	if !bytes.Contains(spec, b) {
		t.Errorf("docs/spec/feed.md lacks these lines:\n%s", b)
	}
}

// Any bytes come back from a line, which has only characters that print.
func FuzzLine(f *testing.F) {
	for _, s := range []string{"", "a\"\\\n", "\x00", "\xff", "\x1b[2J\u009b\u202e\U000e0041ü€😀\x7f"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		tx := verified.Transaction{ID: ledger.TxID{View: 2, Seqno: 3}, Secrets: &audit.Secrets{}}
		tx.Entry.Public.Writes = ledger.WriteSet{{
			Name: string(value), Writes: []ledger.Write{{Value: value}},
		}}
		text := string(Filter{}.appendLine(nil, &tx, ledger.TxID{}))
		var line struct {
			Tables []struct {
				Writes []struct {
					Value *string
					Bytes []byte `json:"value_base64"`
				}
			}
		}
		fixture.Decode(t, []byte(text), &line)
		w := line.Tables[0].Writes[0]
		if w.Value != nil {
			w.Bytes = []byte(*w.Value)
		}
		fixture.Equal(t, string(w.Bytes), string(value))
		fixture.Equal(t, strings.IndexFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }),
			len(text)-1)
	})
}

func TestInvisibleCharactersAreEscaped(t *testing.T) {
	fixture.Equal(t, string(appendText(nil, []byte("é\u3164\ufe0f\u2800\u2028\r"))),
		`é\u3164\ufe0f\u2800\u2028\u000d`)
}
