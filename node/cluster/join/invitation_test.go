package join_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/cluster/join"
	"concordat/tests/fixture"
)

var now = time.Date(2026, 12, 22, 21, 0, 0, 0, time.UTC)

// ran writes the files of one more node, and returns its id.
func ran(t *testing.T, certificate, proposal string) string {
	t.Helper()
	gone := join.ReadFormer(certificate, proposal)
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "node",
		keys.ValidForDays(now, 1))
	fixture.Check(t, err)
	text := fixture.Must(join.BuildProposal(key.ID(), gone, now))(t)
	for name, content := range map[string][]byte{certificate: cert, proposal: text} {
		fixture.Write(t, name, content)
	}
	return key.ID()
}

// A machine starts again and again before members vote. It still knows the node that the service
// counts on.
func TestNodesBeforeThisOne(t *testing.T) {
	dir := t.TempDir()
	certificate, proposal := filepath.Join(dir, "nodecert.pem"), filepath.Join(dir, "proposal.json")
	if got := join.ReadFormer(certificate, proposal); len(got) != 0 {
		t.Errorf("in an empty folder: %q", got)
	}
	var want []string
	for range 4 {
		want = append(want, ran(t, certificate, proposal))
		slices.Sort(want)
		fixture.DeepEqual(t, join.ReadFormer(certificate, proposal), want)
	}
	for _, name := range []string{certificate, proposal} { // these files are not ours
		fixture.Write(t, name, `{"actions":{"a":`)
	}
	if got := join.ReadFormer(certificate, proposal); len(got) != 0 {
		t.Errorf("of broken files: %q", got)
	}
}

func TestOnlyWhoDoesNotRunIsRemoved(t *testing.T) {
	alive := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer alive.Close()
	dead := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	dead.Close()
	self, other := alive.Addr().String(), dead.Addr().String()
	voting := map[string]string{"dead": other, "here": self}
	former := []string{"dead", "here", "pending before"}
	fixture.DeepEqual(t, join.DeadFormerNodes(t.Context(), former, voting, "127.0.0.1:1"), []string{
		"dead",
	})
	fixture.DeepEqual(t, join.DeadFormerNodes(t.Context(), former, voting, self), []string{
		"dead", "here",
	},
		"with the address of the one before")
}

func TestTheProposal(t *testing.T) {
	text, err := join.BuildProposal("ab", []string{"cd"}, now)
	want := `{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":"ab","valid_from":"261222200000Z"}},{"name":"remove_node","args":{"node_id":"cd"}}]}`
	if got := strings.Join(strings.Fields(string(text)), ""); err != nil || got != want {
		t.Errorf("%s %v", got, err)
	}
}

// Members have most of that day to vote, because a certificate that has ended is refused.
func TestWhereCertificatesLastADay(t *testing.T) {
	text, err := join.BuildProposal("ab", nil, now)
	_, from, _ := strings.Cut(string(text), `"valid_from": "`)
	begin, bad := time.Parse("060102150405Z", from[:13])
	if left := begin.Add(24 * time.Hour).Sub(now); err != nil || bad != nil || left < 20*time.Hour {
		t.Errorf("%s: %s left, %v %v", text, left, err, bad)
	}
}
