package recoveryplan

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

// rowsOf takes table, key and value by turns. The value "" removes a row.
func rowsOf(isWhole bool, texts ...string) *governanceRows {
	g := newGovernanceRows()
	g.isWhole = isWhole
	for ; len(texts) > 0; texts = texts[3:] {
		m := ledger.MapWrites{Name: texts[0], Removes: [][]byte{[]byte(texts[1])}}
		if texts[2] != "" {
			m.Removes = nil
			m.Writes = []ledger.Write{{Key: []byte(texts[1]), Value: []byte(texts[2])}}
		}
		g.apply(ledger.WriteSet{m})
	}
	return g
}

func TestWhatARecoveryBringsBack(t *testing.T) {
	newCert := func(name string) string {
		_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), name,
			keys.ValidForDays(time.Now(), 1))
		fixture.Check(t, err)
		return string(cert)
	}
	authority := func(cert, service string) string {
		return string(fixture.Must(json.Marshal(tables.AuthorityCerts{
			Cert: cert, ServiceCert: service,
		}))(t))
	}
	member := func(name string) string {
		return fmt.Sprintf(`{"status":"Active","member_data":{"name":%q}}`, name)
	}
	node := func(status, operator string) string {
		return string(fixture.Must(json.Marshal(tables.NodeInfo{
			Status: tables.NodeStatus(status), Operator: operator,
		}))(t))
	}
	const members, nodes, users = tables.MembersInfo, tables.NodesInfo, tables.UsersCerts
	const code, ca = tables.NodesVirtualHostData, tables.AuthorityTable
	const followers, overlaps = tables.FollowerKeysTable, tables.UsersOverlaps
	oldCA := newCert("ca")
	kept := rowsOf(true, members, "c1", member("carol"), tables.MembersEncryption, "c1", "key",
		nodes, "n1", node("Trusted", "o1"), users, "u1", newCert("dave"), code, "ab12", "{}",
		ca, "", authority(oldCA, "first"), tables.Constitution, "", "text",
		followers, "c1", `{"cert":"stolen"}`, overlaps, "u1", `{"id":"u0"}`)
	for _, c := range []struct {
		later       []string
		back, drops string
	}{
		{[]string{members, "c1", "", tables.MembersEncryption, "c1", ""}, "member carol (c1)", ""},
		{[]string{members, "c1", "", members, "c2", member("carol")}, "member carol (c1)", "member carol (c2)"},
		{[]string{tables.MembersEncryption, "c1", "other"}, "the earlier recovery key of member carol", ""},
		{[]string{nodes, "n1", node("Retired", "o1")}, "the seat of node n1", ""},
		{[]string{nodes, "n1", ""}, "the seat of node n1", ""},
		{[]string{users, "u1", "", users, "u2", newCert("erin")}, "user dave (u1)", "user erin (u2)"},
		{[]string{code, "ab12", "", code, "cd34", "{}"}, "the code ab12", "the code cd34"},
		{[]string{ca, "", authority(newCert("ca"), "first")}, "the earlier certificate authority", ""},
		{[]string{tables.Constitution, "", "other"}, "the earlier constitution", ""},
		{[]string{followers, "c1", `{"cert":"next"}`}, "the earlier follower's key of member carol", ""},
		{[]string{followers, "c1", `{"cert":""}`}, "the earlier follower's key of member carol", ""},
		{[]string{overlaps, "u1", ""}, "the former certificate of user u0", ""},
		{[]string{overlaps, "u1", `{"id":"u1"}`}, "the former certificate of user u0", ""},
		{[]string{tables.FollowerKeyRuleTable, "", "{}"}, "the earlier rule for the keys of followers", ""},
		// These take nothing back.
		{later: []string{followers, "c2", `{"cert":"first"}`, overlaps, "u2", `{"id":"u3"}`}},
		{later: []string{nodes, "n1", "", nodes, "n2", node("Trusted", "o1")}},
		{later: []string{ca, "", authority(oldCA, "renewed"), tables.Constitution, "", "text"}},
		{later: []string{users, "u3", newCert("guest"), users, "u3", "", "public:records", "k", "v"}},
	} {
		u := compareRows(kept, rowsOf(false, c.later...))
		for want, got := range map[*string][]string{&c.back: u.BringsBack, &c.drops: u.Drops} {
			if len(got) != min(len(*want), 1) || !strings.HasPrefix(strings.Join(got, ""), *want) {
				t.Errorf("%.40q: got %q, want %q", c.later, got, *want)
			}
		}
	}
	// Without the beginning of the ledger, a removal still shows.
	u := compareRows(rowsOf(false),
		rowsOf(false, members, "c1", "", nodes, "n1", node("Retired", "")))
	fixture.Equal(t, strings.Join(u.BringsBack, ", "), "member c1, the seat of node n1")
}

// Only a ledger that continues the copy tells what it lacks.
func TestTheHandKnowsBetter(t *testing.T) {
	dir, o := recordedService(t, "recover_twice_log")
	other, _ := recordedService(t, "trio_log")
	older := copyLedger(t, dir,
		func(name string) bool { return strings.HasPrefix(name, "ledger_1-") })
	o.Service, o.ServiceText = nil, ""
	end := mustSurvey(t, o, older).Best.LastSigned
	var h Hand
	defer h.Close()
	kept := h.AddFolder(t.Context(), older)
	h.AddFolder(t.Context(), other)
	fixture.Equal(t, h.Undone(t.Context(), kept, end), nil, "by another service")
	whole := h.AddFolder(t.Context(), dir)
	fixture.Contains(t, strings.Join(h.Undone(t.Context(), kept, end).Lines(), "\n"),
		dir+" goes on to", "it brings back the seat of node")
	fixture.Equal(t, h.Undone(t.Context(), whole, mustSurvey(t, o, dir).Best.LastSigned), nil,
		"from the newest copy")
}

// A survey reads the tail of a backup, and is not safe without it.
func TestABackupIsSurveyedWithItsTail(t *testing.T) {
	dir, o := recordedService(t, "trio_log")
	place := t.TempDir()
	job := backup.Job{
		From: fixture.Must(backup.OpenFolders([]string{filepath.Join(dir, "ledger")}, nil))(t),
		To:   backup.Dir(place), Staging: t.TempDir(), ServiceCert: []byte(o.ServiceText),
	}
	r := fixture.Must(job.Run(t.Context()))(t)
	for _, name := range []string{place, filepath.Join(place, "ledger")} {
		if p := mustSurvey(t, o, name); !p.Safe || !p.Best.HasTail || p.Best.LastSigned != r.Last {
			t.Errorf("%s: %+v, %+v", name, p, p.Best)
		}
	}
	tail := fixture.File(t, place, "ledger.tail")
	for _, bad := range [][]byte{nil, tail[:len(tail)-1]} {
		fixture.Write(t, filepath.Join(place, "ledger.tail"), bad)
		if p := mustSurvey(t, o, place); p.Safe || p.Best.LastSigned.Seqno != r.ChunksEnd ||
			!hasWarning(p, "has lost its newest transactions") {
			t.Errorf("%+v", p)
		}
	}
}
