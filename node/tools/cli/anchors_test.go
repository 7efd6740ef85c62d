package cli

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// anchorsFile writes anchors with one group of nodes, and an ML-DSA key unless it is nil.
func anchorsFile(t *testing.T, group *cosign.Signed, key *cosign.MLDSAKey) string {
	t.Helper()
	return fixture.Save(t, "anchors.json",
		fixture.Must((&cosign.Anchors{Handovers: []*cosign.Signed{group},
			MLDSA: key}).MarshalJSON())(t))
}

func twoNodes(t *testing.T) *cosign.Signed {
	t.Helper()
	s := &cosign.Signed{Statement: cosign.Statement{Roots: []cosign.Root{{ID: ledger.TxID{
		View: 2, Seqno: 7,
	}, Root: ledger.Digest{1}}}}}
	for range 2 {
		s.Nodes = append(s.Nodes, pki.Key(t).ID())
	}
	slices.Sort(s.Nodes)
	return s
}

// An auditor got anchors before the service had an ML-DSA key. They stay valid, and a key that only
// the newer file vouches for is not accepted.
func TestAFirstMLDSAKeyHasToBeNamed(t *testing.T) {
	key := fixture.Must(cosign.GenerateMLDSA(rand.Reader))(t)
	group, id := twoNodes(t), key.Public().ID()
	old, newer := anchorsFile(t, group, nil), anchorsFile(t, group, key.Public())
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{newer}, exitOK, "ML-DSA key " + id + "\n"},
		{[]string{old, "--known", old}, exitOK, "follows from"},
		{[]string{newer, "--known", newer}, exitOK, id + ", as in " + newer},
		{[]string{newer, "--known", old}, exitRefused, id + ": compare the id with what other members have, and name it with --mldsa-key"},
		{[]string{newer, "--known", old, "--mldsa-key", id}, exitOK, id + ", as you named it"},
		{[]string{newer, "--known", old, "--mldsa-key", strings.Repeat("0", 64)}, exitRefused, "not the one you named"},
		{[]string{newer, "--mldsa-key", id + "\r"}, exitOK, "as you named it"},
		{[]string{newer, "--mldsa-key", id[1:]}, exitUsage, "it has 63"},
		{[]string{old, "--mldsa-key", id}, exitRefused, "its ML-DSA key is missing"},
		{[]string{old, "--known", newer, "--mldsa-key", id}, exitRefused, "its ML-DSA key is missing"},
		{[]string{old, "--known", newer}, exitRefused, "another ML-DSA key than before"},
	} {
		runCLI(t, append([]string{"receipt", "anchors"}, c.args...)...).Exits(c.code).
			PrintsAnywhere(c.want)
	}
}

// The two statements of a group are shown as one stretch.
func TestAGroupEndsWithItsLastStatement(t *testing.T) {
	first := twoNodes(t)
	last, next := *first, twoNodes(t)
	last.Roots = []cosign.Root{{ID: ledger.TxID{View: 2, Seqno: 9}}}
	next.Roots[0].ID.Seqno = 30
	groups := listGroups(&cosign.Anchors{Handovers: []*cosign.Signed{first, &last, next}})
	if len(groups) != 2 || groups[0].From != "2.7" || groups[0].To != "2.9" ||
		groups[1].From != "2.30" || groups[1].To != "" {
		t.Errorf("%+v", groups)
	}
}
