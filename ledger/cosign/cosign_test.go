package cosign

import (
	"bytes"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// newNodeKeys returns keys in byte order of their ids.
func newNodeKeys(t testing.TB, n int) (list []*keys.PrivateKey) {
	t.Helper()
	for range n {
		k := pki.Key(t)
		list = append(list, k)
	}
	slices.SortFunc(list, func(a, b *keys.PrivateKey) int {
		return strings.Compare(a.ID(), b.ID())
	})
	return list
}

func nodeIDs(list []*keys.PrivateKey) (ids []string) {
	for _, k := range list {
		ids = append(ids, k.ID())
	}
	return ids
}

// signedStatement returns a statement about one signature and the next, with a group of nodes,
// signed by some.
func signedStatement(t testing.TB, at uint64, group, by []*keys.PrivateKey) *Signed {
	t.Helper()
	s := &Signed{Statement: Statement{Nodes: nodeIDs(group), Roots: []Root{
		{ledger.TxID{View: 2, Seqno: at}, ledger.Digest{byte(at)}}, {ledger.TxID{View: 2, Seqno: at + 2}, ledger.Digest{byte(at), 2}},
	}}}
	for _, k := range by {
		n := fixture.Must(Sign(rand.Reader, k, &s.Statement))(t)
		s.Add(n)
	}
	return s
}

func TestSignedRowsRoundTrip(t *testing.T) {
	k := newNodeKeys(t, 3)
	s := signedStatement(t, 7, k, k[1:])
	s.Add(s.Signatures[0])
	quantum := quantumKey(t)
	s.MLDSA = fixture.Must(quantum.Sign(&s.Statement))(t)
	row := fixture.Must(jsondoc.Marshal(s))(t)
	back := fixture.Must(Parse(row))(t)
	if again, err := jsondoc.Marshal(back); err != nil || !bytes.Equal(again, row) ||
		len(back.Signatures) != 2 {
		t.Fatalf("%v:\n%s\n%s", err, row, again)
	}
	a := &Anchors{Handovers: []*Signed{back}, MLDSA: quantum.Public()}
	fixture.Check(t, errors.Join(a.Majority(back), a.Quantum(back)))
	back.Roots[0].Root[5] ^= 1
	if a.Majority(back) == nil || a.Quantum(back) == nil {
		t.Fatal("another root is proved")
	}
}

// TestAnchorsMajority has one line for each way to bring a statement to a verifier that knows a
// group of three nodes from 10 on, and a single node before.
func TestAnchorsMajority(t *testing.T) {
	k := newNodeKeys(t, 6)
	abc, bcd, alone := k[:3], k[1:4], k[:1]
	a := &Anchors{Handovers: []*Signed{
		signedStatement(t, 3, alone, alone), signedStatement(t, 10, abc, abc),
	}}
	for _, c := range []struct {
		name      string
		at        uint64
		group, by []*keys.PrivateKey
		want      string // "" for a proof
	}{
		{"all", 20, abc, abc, ""},
		{"two of three", 20, abc, k[1:3], ""},
		{"one of three", 20, abc, k[:1], "1 of 3 nodes signed, and a majority is 2"},
		{"one and strangers", 20, abc, []*keys.PrivateKey{k[0], k[4], k[5]}, "1 of 3"},
		{"strangers who call themselves the group", 20, k[3:], k[3:], "take new ones"},
		{"one with strangers of its own", 20, []*keys.PrivateKey{k[0], k[4], k[5]}, []*keys.PrivateKey{k[0], k[4], k[5]}, "take new ones"},
		{"one that calls itself the group", 20, alone, alone, "a single node"},
		{"the next group, which most of the last one are in", 20, bcd, bcd, ""},
		{"the next group, vouched for by one of the last", 20, bcd, []*keys.PrivateKey{k[1], k[3]}, "take new ones"},
		{"another group in the past", 8, bcd, bcd, "a single node"},
		{"when there was one node", 5, alone, alone, "a majority of one proves no more"},
		{"before the anchors", 1, abc, abc, "older than the anchors"},
	} {
		checkProof(t, a.Majority(signedStatement(t, c.at, c.group, c.by)), c.want, c.name)
	}
}

// Members retire nodes whose code turned out to be broken. Their keys can still sign for the time
// when they were trusted, and for no later one.
func TestNodesThatLeftProveNothingNew(t *testing.T) {
	k := newNodeKeys(t, 6)
	left, trusted := k[:3], k[3:]
	a := &Anchors{Handovers: []*Signed{
		signedStatement(t, 10, left, left), signedStatement(t, 20, trusted, k),
	}}
	// each is about two signatures, the second two after the first
	for at, want := range map[uint64]string{17: "", 19: "the nodes changed", 21: "take new ones"} {
		err := a.Majority(signedStatement(t, at, left, left))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("from %d on: %v, want %q", at, err, want)
		}
	}
}

// The nodes changed while co-signing was off, or in a recovery. By their last statement the anchors
// tell when the old nodes had left.
func TestNodesProveNothingOfATimeWithoutCosignatures(t *testing.T) {
	k := newNodeKeys(t, 6)
	left, trusted := k[:3], k[3:]
	last := signedStatement(t, 16, left, left)
	kept := &Anchors{Handovers: []*Signed{
		signedStatement(t, 10, left, left), last, signedStatement(t, 40, trusted, trusted),
	}}
	// from before last statements were kept
	old := &Anchors{Handovers: []*Signed{kept.Handovers[0], kept.Handovers[2]}}
	for _, c := range []struct {
		name    string
		anchors *Anchors
		at      uint64
		by      []*keys.PrivateKey
		want    string
	}{
		{"in their time", kept, 12, left, ""},
		{"their last statement", kept, 16, left, ""},
		{"partly behind it", kept, 17, left, "the nodes changed"},
		{"behind it", kept, 19, left, "no nodes co-signed at that time"},
		{"long behind it", kept, 30, left, "no nodes co-signed at that time"},
		{"the next group, too early", kept, 30, trusted, "no nodes co-signed at that time"},
		{"the next group", kept, 40, trusted, ""},
		{"where nothing tells", old, 30, left, ""},
	} {
		checkProof(t, c.anchors.Majority(signedStatement(t, c.at, c.by, c.by)), c.want, c.name)
	}
	fixture.Fails(t, kept.Follows(&Anchors{Handovers: kept.Handovers[:1]}),
		"", "the next group follows, which nobody vouched for")
	two, one := &Anchors{Handovers: kept.Handovers[:2]}, &Anchors{Handovers: kept.Handovers[:1]}
	fixture.NoError(t, two.Follows(one), "the last statement does not follow the first")
}

func TestNewerAnchorsFollow(t *testing.T) {
	k := newNodeKeys(t, 5)
	abc, bcd, cde := k[:3], k[1:4], k[2:]
	first, second, third := signedStatement(t, 10, abc, abc), signedStatement(t, 20, bcd, k[:4]),
		signedStatement(t, 30, cde, cde)
	old := &Anchors{Handovers: []*Signed{first}}
	for _, c := range []struct {
		name string
		list []*Signed
		want string
	}{
		{"the same", []*Signed{first}, ""},
		{"two changes later", []*Signed{first, second, third}, ""},
		{"a change left out", []*Signed{first, third}, "was not vouched for"},
		{"another past", []*Signed{second, third}, "contradict the known anchors"},
		{"a group of its own making", []*Signed{first, signedStatement(t, 20, k[3:], k[2:])}, "was not vouched for"},
	} {
		err := (&Anchors{Handovers: c.list}).Follows(old)
		if c.want == "" && err != nil || c.want != "" && !fixture.ErrorContains(err, c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
	alone := &Anchors{Handovers: []*Signed{signedStatement(t, 3, k[:1], k[:1])}}
	fixture.Fails(t, (&Anchors{Handovers: append(alone.Handovers, first)}).Follows(alone),
		"", "one node vouched for others")
	fixture.Fails(t, alone.Follows(&Anchors{Handovers: []*Signed{first, second}}),
		"", "older anchors follow newer ones")
}

// TestAFirstMLDSAKeyIsVouchedForByNobody: the nodes sign which of them are trusted, but not the
// ML-DSA key. Anybody can put a key of his own beside their statements.
func TestAFirstMLDSAKeyIsVouchedForByNobody(t *testing.T) {
	k := newNodeKeys(t, 3)
	first := signedStatement(t, 10, k, k)
	own, stranger := quantumKey(t), quantumKey(t)
	without, with := &Anchors{Handovers: []*Signed{first}},
		&Anchors{Handovers: []*Signed{first}, MLDSA: own.Public()}
	for _, c := range []struct {
		name       string
		old, newer *Anchors
		want       string
	}{
		{"none, none", without, without, ""},
		{"the same", with, with, ""},
		{"a first one", without, with, "nothing proves it"},
		{"another one", with, &Anchors{Handovers: with.Handovers, MLDSA: stranger.Public()}, "another ML-DSA key"},
		{"none any more", with, without, "another ML-DSA key"},
	} {
		checkProof(t, c.newer.Follows(c.old), c.want, c.name)
	}
}

// checkProof checks for a proof, or for a refusal with the wanted words.
func checkProof(t *testing.T, err error, want, name string) {
	t.Helper()
	if (err == nil) != (want == "") ||
		err != nil && (!errors.Is(err, ErrRefused) || !fixture.ErrorContains(err, want)) {
		t.Errorf("%s: %v, want %q", name, err, want)
	}
}

func quantumKey(t testing.TB) *MLDSASigner {
	t.Helper()
	return fixture.Must(GenerateMLDSA(rand.Reader))(t)
}

// TestRegisterSignsOnlyCommittedRoots: a node signs only what it knows to be committed, and only
// one root for each signature transaction.
func TestRegisterSignsOnlyCommittedRoots(t *testing.T) {
	k := newNodeKeys(t, 3)
	var r Register
	root := func(at uint64) Root {
		return Root{ledger.TxID{View: 2, Seqno: at}, ledger.Digest{byte(at)}}
	}
	r.SetNodeTrusted(k[0].ID(), true)
	r.ObserveSignature(root(2))
	r.SetNodeTrusted(k[1].ID(), true)
	r.ObserveSignature(root(4))
	r.ObserveSignature(root(7))
	s, due := r.NextStatement()
	if !due || s.Last().Seqno != 2 || len(s.Nodes) != 1 {
		t.Fatalf("first the time of one node: %+v", s)
	}
	r.ObserveStatement(s)
	if s, _ = r.NextStatement(); len(s.Roots) != 2 || s.Last().Seqno != 7 || len(s.Nodes) != 2 {
		t.Fatalf("then that of two: %+v", s)
	}
	fixture.Check(t, r.CheckStatement(s))
	other := *s
	other.Roots = slices.Clone(s.Roots)
	other.Roots[1].Root = ledger.Digest{9}
	view := *s
	view.Roots = []Root{{ledger.TxID{View: 3, Seqno: 7}, ledger.Digest{7}}}
	for name, c := range map[string]struct {
		s    Statement
		want error
	}{
		"another root":       {other, ErrMismatch},
		"another view":       {view, ErrMismatch},
		"another group":      {Statement{s.Roots, nodeIDs(k)}, ErrMismatch},
		"no signature there": {Statement{[]Root{root(5)}, s.Nodes}, ErrMismatch},
		"not committed yet":  {Statement{[]Root{root(4), root(9)}, s.Nodes}, ErrNotYetCommitted},
		"from before":        {Statement{[]Root{root(1)}, s.Nodes}, ErrRootEvicted},
		"nothing":            {Statement{}, ErrMalformed},
	} {
		fixture.Fails(t, r.CheckStatement(&c.s), c.want, name)
	}
	r.ObserveStatement(s)
	r.ObserveSignature(root(10)) // over the two statements only
	if s, due := r.NextStatement(); due {
		t.Fatalf("a statement calls for another one: %+v", s)
	}
	r.ObserveSignature(root(12))
	if s, due := r.NextStatement(); !due || len(s.Roots) != 2 {
		t.Fatalf("both are due with the next transaction: %+v", s)
	}
}

func TestRegisterEvictsOldRoots(t *testing.T) {
	k := newNodeKeys(t, 1)
	var r Register
	r.SetNodeTrusted(k[0].ID(), true)
	for at := uint64(1); at <= 3*maxRetainedRoots; at++ {
		r.ObserveSignature(Root{ledger.TxID{View: 2, Seqno: 2 * at}, ledger.Digest{1}})
	}
	if n := len(r.roots); n > maxRetainedRoots {
		t.Fatalf("it remembers %d", n)
	}
	s, due := r.NextStatement()
	if !due || len(s.Roots) != MaxRoots || r.CheckStatement(s) != nil {
		t.Fatalf("%d roots are due, %v", len(s.Roots), r.CheckStatement(s))
	}
}

func FuzzParse(f *testing.F) {
	k := newNodeKeys(f, 2)
	row := fixture.Must(jsondoc.Marshal(signedStatement(f, 7, k, k)))(f)
	f.Add(row)
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Parse(b)
		if err != nil {
			return
		}
		fixture.Must(s.Message())(t, "a statement that was read has no message")
		row := fixture.Must(jsondoc.Marshal(s))(t)
		fixture.Must(Parse(row))(t, "does not survive re-encoding")
	})
}

func FuzzAnchors(f *testing.F) {
	k := newNodeKeys(f, 2)
	quantum := quantumKey(f)
	known := &Anchors{Handovers: []*Signed{signedStatement(f, 7, k, k)}, MLDSA: quantum.Public()}
	text := fixture.Must(jsondoc.Marshal(known))(f)
	f.Add(text)
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := ParseAnchors(b)
		if err != nil {
			return
		}
		if a.Follows(known) == nil && !slices.Equal(a.Handovers[0].Nodes,
			known.Handovers[0].Nodes) {
			t.Fatal("anchors that are not known follow")
		}
	})
}

// Measures the cost of co-signing one statement: for a node that signs, for a primary that checks
// one other signature, and for a verifier with three nodes.
func BenchmarkCosign(b *testing.B) {
	k := newNodeKeys(b, 3)
	s := signedStatement(b, 7, k, k[:2])
	a := &Anchors{Handovers: []*Signed{s}}
	b.Run("sign", func(b *testing.B) {
		for b.Loop() {
			if _, err := Sign(rand.Reader, k[0], &s.Statement); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("check", func(b *testing.B) {
		for b.Loop() {
			if !s.Signatures[0].Valid(&s.Statement, nil) {
				b.Fatal("not valid")
			}
		}
	})
	b.Run("majority", func(b *testing.B) {
		for b.Loop() {
			if err := a.Majority(s); err != nil {
				b.Fatal(err)
			}
		}
	})
}
