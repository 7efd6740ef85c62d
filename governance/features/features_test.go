package features

import (
	"os"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/revision"
)

// begin returns a transaction of an empty state.
func begin(t *testing.T) *kv.Tx {
	tx := memory.Store(t).Begin()
	t.Cleanup(tx.Release)
	return tx
}

func put(tx *kv.Tx, table, row string) { tx.Map(table).Put([]byte("k"), []byte(row)) }

// compact is an endpoint that uses CompactResponses.
const compact = `{"confidential":{"stored_bytes":1024}}`

func TestUseFollowsFromTheTables(t *testing.T) {
	for _, c := range []struct{ table, row, want string }{
		{tables.EndpointsTable, `not JSON`, ""},
		{tables.EndpointsTable, `{"provable":true,"confidential":true}`, ""},
		{tables.EndpointsTable, compact, CompactResponses},
		{tables.BuiltinAppTable, `{"name":"ledger","settings":{"confidential":{"stored\u005fbytes":256}}}`, CompactResponses},
		{tables.BuiltinAppTable, `{"name":"ledger","settings":{"confidential":true}}`, ""},
	} {
		tx := begin(t)
		put(tx, c.table, c.row)
		fixture.Equal(t, strings.Join(Used(tx), " "), c.want, c.row)
	}
}

func TestTheSpecificationListsEachFeature(t *testing.T) {
	text := string(fixture.Must(os.ReadFile("../../docs/spec/upgrade.md"))(t))
	for _, f := range all {
		_, row, _ := strings.Cut(text, "\n| "+f.Since+" |")
		row, _, _ = strings.Cut(row, "\n")
		fixture.Contains(t, row, "`"+f.Name+"`")
	}
}

// make release raises the constant in the commit that adds the release to the table.
func TestTheOldestPeerIsThePreviousRelease(t *testing.T) {
	fixture.Equal(t, OldestPeer, revision.Newest().Version)
}

func TestTheUseOfEachRecentFeatureIsFound(t *testing.T) {
	for _, f := range all {
		fixture.Equal(t, f.isUsed != nil || IsTooOld(f.Since), true, f.Name)
	}
}

// The programs of nodes. The one that lacks a feature stands for a release beside a later feature.
var (
	current    = Own("9.0 beta")
	lacking    = Support{"9.0", Support{Features: []string{CompactResponses}}.Without(current.Features)}
	tooOld     = Support{"0.6.0", lacking.Features}
	undeclared = Support{}
)

// newNode returns a trusted node that runs a program.
func newNode(s Support) *tables.NodeInfo {
	n := &tables.NodeInfo{Status: tables.NodeTrusted, CertificateSigningRequest: "PEM\n"}
	if s.Version != "" {
		n.CertificateSigningRequest = s.Declare([]byte("PEM\n"))
	}
	return n
}

func TestWhichNodeGetsASeat(t *testing.T) {
	for _, c := range []struct {
		endpoint       string
		seated, joiner Support
		want           string
	}{
		{`{}`, current, OfOldestPeer(), ""},
		{`{}`, current, lacking, ""},
		{`{}`, tooOld, tooOld, "before " + OldestPeer},
		{compact, current, current, ""},
		{compact, current, lacking, `"9.0", lacks compact_responses (since 0.7.0)`},
		{compact, current, undeclared, "lacks compact_responses"},
		{compact, lacking, lacking, ""}, // an earlier primary let that in
	} {
		tx := begin(t)
		put(tx, tables.EndpointsTable, c.endpoint)
		fixture.Check(t, tables.Nodes.Put(tx, "a", *newNode(c.seated)))
		why := SeatRefusal(tx, newNode(c.joiner))
		fixture.Equal(t, why == "", c.want == "", why)
		fixture.Contains(t, why, c.want)
	}
}

func TestNoGapMayOpen(t *testing.T) {
	for _, program := range []Support{lacking, tooOld, undeclared} {
		tx, seated := begin(t), newNode(current)
		seated.NodeToNodeInterface = []byte(`{"bind_address":"a:1"}`)
		fixture.Check(t, tables.Nodes.Put(tx, "a", *seated))
		fixture.Check(t, tables.VacantSeats.Put(tx, "b", tables.VacantSeat{Node: newNode(program)}))
		before := FindGaps(tx)
		put(tx, tables.EndpointsTable, `{"provable":true}`)
		fixture.Equal(t, before.NewGap(tx), "", "a stored row holds up no other vote")
		put(tx, tables.EndpointsTable, compact)
		fixture.Contains(t, before.NewGap(tx), "node b lacks compact_responses")
		fixture.Equal(t, FindGaps(tx).NewGap(tx), "")
	}
}

func TestAVoteTrustsNoNodeThatIsTooOld(t *testing.T) {
	tx := begin(t)
	before := FindGaps(tx)
	fixture.Check(t, tables.Nodes.Put(tx, "a", *newNode(OfOldestPeer())))
	fixture.Equal(t, before.NewGap(tx), "")
	fixture.Check(t, tables.Nodes.Put(tx, "b", *newNode(tooOld)))
	fixture.Contains(t, before.NewGap(tx), "node b is of a release before "+OldestPeer, "end its trial")
}

func TestADeclarationIsRead(t *testing.T) {
	s, ok := Declared(newNode(current))
	fixture.Equal(t, ok, true)
	fixture.Equal(t, s.Version, "9.0beta")
	fixture.SlicesEqual(t, s.Features, current.Features)
	_, ok = Declared(newNode(undeclared))
	fixture.Equal(t, ok, false)
}

func TestWhichNodeRunsTooOldAProgram(t *testing.T) {
	for version, want := range map[string]bool{
		"": true, "0.5.0": true, "0.6.9-dev": true, OldestPeer: false, "0.100.0": false, "test": false,
	} {
		fixture.Equal(t, RunsTooOld(newNode(Own(version))), want, version)
	}
}
