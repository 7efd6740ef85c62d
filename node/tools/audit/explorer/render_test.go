package explorer

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/tests/fixture"
)

// TestAShortTransactionSaysSo: the full one has the end of a long value, and the last row.
func TestAShortTransactionSaysSo(t *testing.T) {
	m := ledger.MapWrites{Name: tables.UsersInfo, Writes: []ledger.Write{
		{Key: []byte("long"), Value: []byte(strings.Repeat("é", maxText) + "admin")},
	}}
	for i := range maxChanges {
		m.Writes = append(m.Writes, ledger.Write{Key: []byte(strconv.Itoa(i))})
	}
	var short, full Transaction
	short.addChanges(ledger.WriteSet{m}, maxChanges)
	short.renderChanges(maxText)
	fixture.Equal(t, short.Incomplete, "2 of 501 rows are truncated or not shown")
	full.addChanges(ledger.WriteSet{m}, math.MaxInt)
	full.renderChanges(math.MaxInt)
	fixture.Equal(t, full.Incomplete, "")
	fixture.Equal(t, len(full.Changes), len(m.Writes))
	fixture.Contains(t, *full.Changes[0].Now, "éadmin")
}

func TestAModuleIsShownAsItsDifference(t *testing.T) {
	old := strings.Repeat("var library;\n", maxText)
	c := Change{
		Table: tables.ModulesTable, key: []byte("/a\nb.js"), before: new([]byte(old)),
		now: new([]byte(old + "/**/" + strings.Repeat(" ", 300) + "erase();\n")),
	}
	fixture.Equal(t, c.renderValues(maxText), true)
	fixture.Equal(t, c.Key, "/a⟨LF⟩b.js")
	fixture.Equal(t, c.Lines[len(c.Lines)-1], "+/**/⟨300 spaces⟩erase();")
}

// TestTheTextOfAProposalOnRequest: 2.156 proposes a constitution, whose last line is new.
func TestTheTextOfAProposalOnRequest(t *testing.T) {
	x := openRecorded(t, "solo_js", "")
	ask := func(call string) string {
		answer := fixture.Must(x.Calls()[call](ctx, json.RawMessage(`"2.156"`)))(t)
		return string(fixture.Encode(t, answer))
	}
	short := ask("transaction")
	if !strings.HasPrefix(short, `{"incomplete":`) || strings.Contains(short, "// tail") {
		t.Errorf("the short form begins with %.80s", short)
	}
	full := ask("full_transaction")
	if strings.HasPrefix(full, `{"incomplete":`) || !strings.Contains(full, "// tail") {
		t.Errorf("the full form begins with %.80s", full)
	}
}

func TestNoTwoKeysOrValuesLookAlike(t *testing.T) {
	m := ledger.MapWrites{Name: "public:rows"}
	for _, s := range []string{"", ledger.SingleKey, "\xff", "0xff", "a", "a\n", "a\r\n", "a⟨LF⟩"} {
		m.Writes = append(m.Writes, ledger.Write{Key: []byte(s), Value: []byte(s)})
	}
	var tx Transaction
	tx.addChanges(ledger.WriteSet{m}, maxChanges)
	tx.renderChanges(maxText)
	keys, values := map[string]bool{}, map[string]bool{}
	for _, c := range tx.Changes {
		keys[c.Key], values[*c.Now] = true, true
	}
	fixture.Equal(t, len(keys), len(m.Writes), keys)
	fixture.Equal(t, len(values), len(m.Writes), values)
}
