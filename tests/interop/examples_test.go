//go:build integration

package interop

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// exampleService is the small service in the examples of the specification. It is made of
// constants, so that the pages always stay the same.
type exampleService struct {
	testing.TB
	key       []byte // the ledger secret
	secret    *secret.Secret
	node, own *keys.PrivateKey
	claims    ledger.Digest
	entry     []byte          // 2.3
	leaves    []ledger.Digest // 0 to 4
	table     *merkle.Table   // of the signature 2.5
}

const signedAt = 1767225600 // 2026-01-01

func newExampleService(t testing.TB) *exampleService {
	w := &exampleService{
		TB: t, claims: sha256.Sum256([]byte("pay the rent")), leaves: make([]ledger.Digest, 1),
	}
	for i := range secret.Size {
		w.key = append(w.key, byte(i))
	}
	w.secret = fixture.Must(secret.FromBytes(w.key))(t)
	w.node, w.own = w.privateKey(0x11), w.privateKey(0x22)
	for seqno := range ledger.Seqno(5) {
		if seqno == 0 {
			continue
		}
		ws, claims := ledger.WriteSet{row("public:notes", "count", fmt.Sprint(seqno))},
			ledger.Digest{}
		if seqno == 3 {
			ws, claims = ledger.WriteSet{
				row("public:notes", "count", "1"), row("records", "42", "hello"),
			}, w.claims
		}
		raw, _, leaf, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: seqno}, 0,
			claims, ws, w.secret)
		fixture.Check(t, err)
		if seqno == 3 {
			w.entry = raw
		}
		w.leaves = append(w.leaves, leaf)
	}
	peaks := merkle.Frontier{}
	for _, leaf := range w.leaves[:3] {
		peaks.Append(leaf)
	}
	w.table = fixture.Must(merkle.ParseTable(merkle.MarshalTable(3, peaks, w.leaves[3:])))(t)
	return w
}

func row(table, key, value string) ledger.MapWrites {
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{{
		Key: []byte(key), Value: []byte(value),
	}}}
}

// privateKey returns the key on P-384 whose number has 48 times the same byte.
func (w *exampleService) privateKey(b byte) *keys.PrivateKey {
	ec := fixture.Must(ecdsa.ParseRawPrivateKey(elliptic.P384(), bytes.Repeat([]byte{b}, 48)))(w)
	return fixture.Must(keys.NewPrivateKey(ec))(w)
}

// sign signs by RFC 6979, which gives the same signature each time.
func (w *exampleService) sign(key *keys.PrivateKey, digest []byte, hash crypto.Hash) []byte {
	return fixture.Must(key.ECDSA().Sign(nil, digest, hash))(w)
}

// resignDeterministically gives a message of the service a signature that is the same each time.
func (w *exampleService) resignDeterministically(message, payload []byte) []byte {
	m := fixture.Must(cose.ParseSign1(message))(w)
	digest := fixture.Must(cose.ToBeSigned(m.Alg(), m.Protected, payload))(w)
	m.Signature = fixture.Must(keys.RawFromDER(elliptic.P384(),
		w.sign(w.own, digest, crypto.SHA384)))(w)
	return m.Marshal()
}

func (w *exampleService) rootSignature() []byte {
	root := w.table.Root()
	h := cose.RootHeader{
		IssuedAt: signedAt, Issuer: "service.example", Subject: "ledger",
		TxID: ledger.TxID{View: 2, Seqno: 5},
	}
	message := w.resignDeterministically(fixture.Must(cose.SignRoot(rand.Reader, w.own, h,
		root))(w), root[:])
	signed := fixture.Must(cose.ParseRoot(message))(w)
	if err := signed.Verify(w.own.Public(), root); err != nil || !signed.HasKnownEncoding(message) {
		w.Fatal("the example is not what a service writes", err)
	}
	return message
}

func (w *exampleService) evidence() string {
	id := ledger.TxID{View: 2, Seqno: 3}
	return ledger.CommitEvidence(id, w.secret.CommitNonce(id))
}

// examples make the blocks of the pages, by name.
var examples = map[string]func(w *exampleService) string{
	"entry": (*exampleService).entryExample, "tree": (*exampleService).treeExample,
	"table":      (*exampleService).tableExample,
	"signatures": (*exampleService).signaturesExample,
	"shares":     (*exampleService).sharesExample, "json receipt": (*exampleService).jsonExample,
	"cose receipt": (*exampleService).coseExample,
	"identity":     (*exampleService).identityExample,
	"snapshot":     (*exampleService).snapshotExample,
	"proposal":     (*exampleService).proposalExample,
}

func (w *exampleService) entryExample() string {
	e := fixture.Must(ledger.ParseEntry(w.entry))(w)
	wsd, leaf, plain := e.WriteSetDigest(), e.Leaf(), fixture.Must(w.secret.OpenBytes(e))(w)
	p := printer{}
	p.bytes(w, w.entry, part{2, "version 1, flags 0"},
		part{6, fmt.Sprintf("size %d", e.Header.Size)}, part{16, "tag"},
		part{8, "nonce: seqno 3,"}, part{4, "view 2"},
		part{8, fmt.Sprintf("P = %d", len(e.PublicRaw))}, part{1, "type 4"}, part{8, "seqno 3"},
		part{32, "claims digest"}, part{32, "evidence digest"}, part{8, ""},
		part{8 + 12, "public:notes"}, part{16, ""}, part{8, "1 write"}, part{8 + 5, "count"},
		part{8 + 1, "1"}, part{8, "no removal"}, part{len(e.Sealed), "private domain, encrypted:"})
	p.bytes(w, plain, part{8 + 7, "  records"}, part{16, ""}, part{8, "  1 write"},
		part{8 + 2, "  42"}, part{8 + 5, "  hello"}, part{8, "  no removal"})
	p.line("\nwrite-set digest  %x", wsd)
	p.line("commit evidence   %s", w.evidence())
	p.line("leaf              %x", leaf)
	return p.String()
}

func (w *exampleService) treeExample() string {
	p, h := printer{}, func(a, b ledger.Digest) ledger.Digest {
		return sha256.Sum256(append(a[:], b[:]...))
	}
	for i, leaf := range w.leaves {
		p.line("leaf %d                      %x", i, leaf)
	}
	ab, cd := h(w.leaves[0], w.leaves[1]), h(w.leaves[2], w.leaves[3])
	left := h(ab, cd)
	p.line("a = H(leaf 0, leaf 1)       %x", ab)
	p.line("b = H(leaf 2, leaf 3)       %x", cd)
	p.line("root = H(H(a, b), leaf 4)   %x", h(left, w.leaves[4]))
	if h(left, w.leaves[4]) != w.table.Root() {
		w.Error("the tree of the example is not that of package merkle")
	}
	return p.String()
}

func (w *exampleService) tableExample() string {
	p := printer{}
	p.bytes(w, merkle.MarshalTable(3, w.table.Peaks(), w.leaves[3:]), part{8, "2 leaves"},
		part{8, "F = 3, in bits 11"}, part{32, "leaf 3"}, part{32, "leaf 4"},
		part{32, "bit 1: leaf 2"}, part{32, "bit 2: leaves 0 and 1"})
	return p.String()
}

func (w *exampleService) signaturesExample() string {
	root := w.table.Root()
	sig := w.sign(w.node, root[:], crypto.SHA256)
	if !keys.VerifyDigestDER(w.node.Public(), root[:], sig) {
		w.Error("the node's signature does not verify")
	}
	p := printer{}
	p.bytes(w, w.node.SPKI(), part{len(w.node.SPKI()), "node's public key"})
	p.bytes(w, sig, part{len(sig), "its sig"})
	p.line("")
	p.bytes(w, w.own.SPKI(), part{len(w.own.SPKI()), "service's public key"})
	p.line("")
	message := w.rootSignature()
	m := fixture.Must(cose.ParseSign1(message))(w)
	p.bytes(w, message, append(rootParts(len(m.Protected)), part{1, "unprotected: {}"},
		part{1, "payload: null"}, part{2, "96 bytes"}, part{96, "signature"})...)
	return p.String()
}

// rootParts returns the parts of a ledger signature up to its unprotected header.
func rootParts(protected int) []part {
	return []part{
		{2, "tag 18, array of 4"}, {2, fmt.Sprintf("protected: %d bytes", protected)}, {1, "map of 5"}, {3, "1: ES384"}, {3 + 64, "4: the id as text"}, {4, "395: 2"},
		{2, "15: map of 3"}, {6, "6: time"}, {1 + 16, "1: service.example"}, {1 + 7, "2: ledger"}, {8, `"ccf.v1": map of 1`}, {9, `"txid": "2.5"`},
	}
}

func (w *exampleService) sharesExample() string {
	shares, _, key, err := share.Split(2, 3, &deterministicReader{})
	fixture.Check(w, err)
	fixture.Equal(w, fixture.Must(share.Combine([][]byte{shares[0], shares[2]}, 2))(w), key,
		"the shares do not lead to the key")
	wrapped := share.Wrap(key, w.secret)
	p := printer{}
	p.line("threshold 2")
	p.bytes(w, shares[0], part{4, "a share: x = 1"}, part{40, "its ten y"})
	p.bytes(w, shares[2], part{4, "another: x = 3"}, part{40, "its ten y"})
	p.bytes(w, key[:], part{32, "wrapping key"})
	p.bytes(w, wrapped, part{16, "wrapped secret: tag"}, part{12, "nonce"}, part{32, "ciphertext"})
	p.bytes(w, w.key, part{32, "the ledger secret"})
	return p.String()
}

// deterministicReader is a reader without randomness.
type deterministicReader struct{ n byte }

func (s *deterministicReader) Read(b []byte) (int, error) {
	for i := range b {
		s.n += 37
		b[i] = s.n
	}
	return len(b), nil
}

func (w *exampleService) jsonExample() string {
	root := w.table.Root()
	e := fixture.Must(ledger.ParseEntry(w.entry))(w)
	r := receipt.Receipt{
		Cert: "…", NodeID: w.node.ID(), Proof: fixture.Must(w.table.Path(3))(w),
		Signature: w.sign(w.node, root[:], crypto.SHA256),
		Components: &receipt.Components{
			WriteSetDigest: e.WriteSetDigest(), CommitEvidence: w.evidence(), Claims: &w.claims,
		},
	}
	if r.Root() != root {
		w.Error("the receipt does not lead to the root")
	}
	p := printer{}
	text := strings.NewReplacer(`,"`, ",\n \"", `":{"c`, "\":{\n \"c", `":[{`, "\":[\n {",
		`},{`, "},\n {").Replace(string(r.Marshal()))
	// a line may be broken where JSON allows no break
	for _, line := range strings.Split(text, "\n") {
		for ; len(line) > 98; line = "  " + line[98:] {
			p.line("%s", line[:98])
		}
		p.line("%s", line)
	}
	return p.String()
}

func (w *exampleService) coseExample() string {
	e := fixture.Must(ledger.ParseEntry(w.entry))(w)
	proof := cose.Proof{
		WriteSetDigest: e.WriteSetDigest(), CommitEvidence: w.evidence(), Claims: w.claims,
		Path: fixture.Must(w.table.Path(3))(w),
	}
	message := fixture.Must(cose.BuildReceipt(w.rootSignature(), proof.Marshal()))(w)
	r := fixture.Must(cose.ParseReceipt(message))(w)
	fixture.NoError(w, r.Verify(w.own.Public()))
	start := 4 + len(r.Message.Protected)
	parts := []part{
		{4, "map: 396"}, {2, "map: −1"}, {1, "array of 1"}, {2, fmt.Sprintf("proof: %d bytes", len(proof.Marshal()))}, {1, "map of 2"}, {2, "1: array of 3"}, {2 + 32, "write-set digest"},
		{2 + len(proof.CommitEvidence), "commit evidence, as text"}, {2 + 32, "claims digest"}, {2, fmt.Sprintf("2: array of %d", len(proof.Path))},
	}
	for i, what := range []string{"leaf 2", "a", "leaf 4"} {
		parts = append(parts, part{2, fmt.Sprintf("left: %t", proof.Path[i].Left)},
			part{2 + 32, what})
	}
	p := printer{}
	p.line("%-64s  tag, array, protected header", "…")
	p.bytes(w, message[start:len(message)-99], parts...)
	p.line("%-64s  payload, signature", "…")
	return p.String()
}

func (w *exampleService) identityExample() string {
	before := w.privateKey(0x33)
	id := cose.Identity{
		IssuedAt: signedAt, Start: ledger.TxID{View: 2, Seqno: 1},
		End: ledger.TxID{View: 2, Seqno: 483}, EndRoot: w.table.Root(), Key: before.SPKI(),
	}
	message := w.resignDeterministically(fixture.Must(cose.SignIdentity(rand.Reader, w.own, id))(w),
		id.Key)
	if !fixture.Must(cose.ParseIdentity(message))(w).HasKnownEncoding(message) {
		w.Error("the example is not what a service writes")
	}
	p := printer{}
	p.bytes(w, message, part{2, "tag 18, array of 4"}, part{2, "protected"}, part{1, "map of 3"},
		part{3, "1: ES384"}, part{2, "15: map of 1"}, part{6, "6: time"},
		part{8, `"ccf.v1": map of 3`},
		part{17 + 4, `"epoch.start.txid": "2.1"`}, part{15 + 6, `"epoch.end.txid": "2.483"`},
		part{22, `"epoch.end.merkle.root":`}, part{34, ""}, part{1, "unprotected: {}"},
		part{2, "payload:"},
		part{len(id.Key), "public key of the service before"}, part{2, ""}, part{96, "signature"})
	return p.String()
}

func (w *exampleService) snapshotExample() string {
	items := []snapshot.Item{
		{Key: []byte("a"), Value: []byte("one"), Version: 1}, {Key: []byte("b"), Value: []byte("12345678"), Version: 3}, {Key: []byte("c"), Version: 2},
	}
	snapshot.Sort(items)
	s := snapshot.State{
		Seqno: 5, Leaf: sha256.Sum256([]byte("leaf 5")), Views: []ledger.Seqno{1, 1},
		Maps: []snapshot.Map{{Name: "public:notes", Version: 3, Items: items}},
	}
	entry := fixture.Must(snapshotfile.Seal(&s, nil, w.secret))(w)
	digest := fixture.Must(snapshot.Parse(entry))(w).Digest()
	parts := []part{
		{8, "header"}, {16, "tag"}, {8, "nonce: seqno 5,"}, {4, "view 0, highest bit"}, {8, "P"}, {1, "type 1"}, {8, "seqno 5"}, {8, ""}, {8 + 32, "leaf 5, made up here"}, {8 + 16, "views 1 and 2 begin at 1"},
		{8 + 12, "public:notes"}, {8, "changed last by 3"}, {8, "size of what follows"},
	}
	for _, item := range items {
		value := (8 + len(item.Value) + 7) / 8 * 8
		parts = append(parts, part{16, string(item.Key) + " and zeros"},
			part{16, fmt.Sprintf("%d bytes, written by %d:", 8+len(item.Value), item.Version)})
		if value > 8 {
			parts = append(parts, part{value - 8, string(item.Value)})
		}
	}
	p := printer{}
	p.bytes(w, entry, parts...)
	p.line("\ndigest  %x", digest)
	return p.String()
}

func (w *exampleService) proposalExample() string {
	member, payload := w.privateKey(0x44), []byte(`{"actions":[{"name":"trigger_snapshot"}]}`)
	h := cose.RequestHeader{
		Kid: strings.Repeat("ab", 32), Type: cose.TypeProposal, CreatedAt: signedAt,
	}
	protected, digest, err := cose.PrepareGov(cose.ES384, h, payload)
	fixture.Check(w, err)
	sig := fixture.Must(keys.RawFromDER(elliptic.P384(), w.sign(member, digest, crypto.SHA384)))(w)
	message := cose.FinishGov(protected, payload, sig)
	fixture.NoError(w, fixture.Must(cose.ParseGov(message))(w).Verify(member.Public()))
	p := printer{}
	p.bytes(w, message, part{2, "tag 18, array of 4"}, part{2, "protected"}, part{1, "map of 4"},
		part{3, "1: ES384"}, part{3 + 64, "4: the member's id as text"},
		part{17 + 9, `"ccf.gov.msg.type": "proposal"`}, part{23 + 5, `"ccf.gov.msg.created_at"`},
		part{1, "unprotected: {}"}, part{2, "payload"}, part{len(payload), "the proposal, as text"},
		part{2, ""}, part{96, "signature"})
	root, request := w.table.Root(), ledger.Digest(sha256.Sum256(sig))
	p.line("\nproposal id  %s", governance.ProposalID(root, request))
	return p.String()
}

// part is a stretch of bytes with its description.
type part struct {
	size int
	what string
}

// printer writes blocks of the pages: 32 bytes in a line, with their description beside them.
type printer struct{ strings.Builder }

func (p *printer) line(format string, args ...any) {
	p.WriteString(strings.TrimRight(fmt.Sprintf(format, args...), " ") + "\n")
}

func (p *printer) bytes(t testing.TB, b []byte, parts ...part) {
	t.Helper()
	for _, next := range parts {
		if next.size > len(b) {
			t.Fatalf("%q is longer than what is left: %d bytes", next.what, len(b))
		}
		for rest := b[:next.size]; len(rest) > 0; next.what = "" {
			n := min(32, len(rest))
			p.line("%-64x  %s", rest[:n], next.what)
			rest = rest[n:]
		}
		b = b[next.size:]
	}
	if len(b) > 0 {
		t.Fatalf("%d bytes are left over", len(b))
	}
}
