package feed

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/tools/audit/appwords"
	"concordat/node/tools/follow/verified"
)

// The kinds of lines. A loss passes every filter.
const (
	kindApp        = "app"
	kindGovernance = "governance"
	kindService    = "service"
	kindSignature  = "signature"
	kindLoss       = "loss"
)

// kindRecovery is only in filters. It passes the first transaction of each recovered service, which
// is of kind governance, whatever else the filter says.
const kindRecovery = "recovery"

// wantsRecovery reports whether a transaction begins a recovery, and the filter asks for those.
func (f Filter) wantsRecovery(t *verified.Transaction) bool {
	return t.Note != nil && t.Note.Event != nil && t.Note.Event.Kind == history.Recovery &&
		slices.Contains(f.Kinds, kindRecovery)
}

// lineKind is the same with and without secrets.
func lineKind(t *verified.Transaction) string {
	ofApp := func(m ledger.MapWrites) bool {
		return !strings.HasPrefix(m.Name, tables.FrameworkPublicPrefix)
	}
	switch {
	case t.Loss != nil:
		return kindLoss
	case !t.Root.IsZero():
		return kindSignature
	case t.Note != nil:
		return kindGovernance
	case len(t.Entry.Sealed) > 0 || slices.ContainsFunc(t.Entry.Public.Writes, ofApp):
		return kindApp
	}
	return kindService
}

// LineStart begins every line, and the id follows.
const LineStart = `{"id":"`

// ParseLineID returns the id at the start of a line.
func ParseLineID(line []byte) (id []byte, ok bool) {
	rest, begins := bytes.CutPrefix(line, []byte(LineStart))
	id, _, ends := bytes.Cut(rest, []byte(`"`))
	return id, begins && ends
}

// appendLine appends the line of a transaction, unless the filter drops it. after is the id of
// the line before it. docs/spec/feed.md has the format.
func (f Filter) appendLine(dst []byte, t *verified.Transaction, after ledger.TxID) []byte {
	kind := lineKind(t)
	passes := kind == kindLoss || f.wantsRecovery(t)
	if !passes && (len(f.Kinds) > 0 && !slices.Contains(f.Kinds, kind) ||
		len(f.Tables) > 0 && kind == kindSignature) {
		return dst
	}
	b := t.ID.AppendTo(append(dst, LineStart...))
	if !after.IsZero() {
		b = after.AppendTo(append(b, `","after":"`...))
	}
	b = append(append(b, `","kind":"`...), kind...)
	if !t.Time.IsZero() {
		b = t.Time.AppendFormat(append(b, `","signed_at":"`...), time.RFC3339)
	}
	switch kind {
	case kindLoss:
		b = t.Loss.First.AppendTo(append(b, `","first_lost":"`...))
		return append(t.Loss.Last.AppendTo(append(b, `","last_lost":"`...)), "\"}\n"...)
	case kindSignature:
		return append(hex.AppendEncode(append(b, `","root":"`...), t.Root[:]), "\"}\n"...)
	}
	if claims := t.Entry.Public.Claims; !claims.IsZero() {
		b = hex.AppendEncode(append(b, `","claims_digest":"`...), claims[:])
	}
	b, wanted := f.appendTables(append(b, '"'), t)
	if !wanted && !passes {
		return b[:len(dst)]
	}
	if t.Note != nil {
		note, _ := json.Marshal(t.Note) // it was read from JSON
		b = append(append(b, ','), escape.JSON(note[1:len(note)-1])...)
	} else {
		b = f.appendAppWords(b, t.Entry.Public.Writes)
	}
	return append(b, "}\n"...)
}

// appendAppWords appends what a built-in application did in the wanted tables, if anything.
func (f Filter) appendAppWords(b []byte, public ledger.WriteSet) []byte {
	var says []string
	for i := range public {
		if f.matchesTable(public[i].Name) {
			says = append(says, appwords.Describe(&public[i])...)
		}
	}
	if len(says) == 0 {
		return b
	}
	b = append(b, `,"says":[`...)
	for _, text := range says {
		b = append(appendText(append(appendComma(b), '"'), []byte(text)), '"')
	}
	return append(b, ']')
}

// appendTables appends the rows. A transaction is wanted if it has a wanted table, or may have one
// in a private part that the follower cannot open.
func (f Filter) appendTables(b []byte, t *verified.Transaction) (_ []byte, wanted bool) {
	var private ledger.WriteSet
	wanted = len(f.Tables) == 0
	if f.mayMatchPrivate() {
		var err error
		private, err = t.Secrets.Open(&t.Entry)
		if err != nil {
			b = strconv.AppendInt(append(b, `,"sealed_bytes":`...), int64(len(t.Entry.Sealed)), 10)
			wanted = true
		}
	}
	b = append(b, `,"tables":[`...)
	for _, ws := range [...]ledger.WriteSet{t.Entry.Public.Writes, private} {
		for i := range ws {
			if f.matchesTable(ws[i].Name) {
				b, wanted = appendTable(appendComma(b), &ws[i]), true
			}
		}
	}
	return append(b, ']'), wanted
}

// appendComma appends a comma, unless a list just began.
func appendComma(b []byte) []byte {
	if b[len(b)-1] == '[' {
		return b
	}
	return append(b, ',')
}

func appendTable(b []byte, m *ledger.MapWrites) []byte {
	b = append(appendBytes(append(b, '{'), "name", []byte(m.Name)), `,"writes":[`...)
	for _, w := range m.Writes {
		b = appendBytes(append(appendComma(b), '{'), "key", w.Key)
		b = append(appendBytes(append(b, ','), "value", w.Value), '}')
	}
	b = append(b, `],"removes":[`...)
	for _, key := range m.Removes {
		b = append(appendBytes(append(appendComma(b), '{'), "key", key), '}')
	}
	return append(b, "]}"...)
}

// appendBytes appends a member of an object: as text if the bytes are UTF-8 without NUL, and
// otherwise in base64, with _base64 after the name.
func appendBytes(b []byte, name string, value []byte) []byte {
	b = append(append(b, '"'), name...)
	if bytes.IndexByte(value, 0) >= 0 || !utf8.Valid(value) {
		return append(base64.StdEncoding.AppendEncode(append(b, `_base64":"`...), value), '"')
	}
	return append(appendText(append(b, `":"`...), value), '"')
}

// appendText escapes UTF-8 for JSON. It escapes all that does not print, so that a line cannot
// steer a terminal.
func appendText(b, text []byte) []byte {
	done := 0
	for i := 0; i < len(text); {
		if c := text[i]; ' ' <= c && c <= '~' && c != '"' && c != '\\' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		if r < utf8.RuneSelf || !unicode.IsPrint(r) || isInvisible(r) {
			b, done = appendEscape(append(b, text[done:i]...), r), i+size
		}
		i += size
	}
	return append(b, text[done:]...)
}

// isInvisible reports whether a character leaves no mark, although Unicode counts it as printable.
func isInvisible(r rune) bool {
	const blankBraille = 0x2800
	return r == blankBraille ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

func appendEscape(b []byte, r rune) []byte {
	switch r {
	case '"', '\\':
		return append(b, '\\', byte(r))
	case '\n':
		return append(b, `\n`...)
	}
	for _, unit := range utf16.AppendRune(make([]uint16, 0, 2), r) {
		b = hex.AppendEncode(append(b, `\u`...), []byte{byte(unit >> 8), byte(unit)})
	}
	return b
}
