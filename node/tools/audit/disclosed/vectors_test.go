package disclosed

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/disclosure"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// update makes new vectors. Keys and salts are random, so all of them change.
var update = flag.Bool("update", false, "write the public vectors again")

const vectorsFile = "../../../../tests/vectors/testdata/disclosures.json"

type vectors struct {
	Certificate string            `json:"service_certificate"`
	Pages       map[string]string `json:"pages"`
	Chains      []chainVector     `json:"chains"`
	Rows        []rowVector       `json:"rows"`
}

type chainVector struct {
	Pages []string `json:"pages"`
	Valid bool     `json:"valid"`
	Rows  uint64   `json:"rows"`
	Gaps  int      `json:"gaps_in_period"`
	Why   string   `json:"why,omitempty"`
}

type rowVector struct {
	Name  string `json:"name"`
	Valid bool   `json:"valid"`
	Key   string `json:"key,omitempty"`
	Why   string `json:"why,omitempty"`
	File  string `json:"file"`
}

func loadVectors(t testing.TB) (v vectors) {
	fixture.Decode(t, fixture.File(t, vectorsFile), &v)
	return v
}

func march(day int) time.Time { return time.Date(2026, 3, day, 0, 0, 0, 0, time.UTC) }

var testScope = disclosure.Scope{Grant: "audit", Table: "transfers", From: march(1), To: march(32)}

// draftPage is a page before a service vouches for it.
type draftPage struct {
	header disclosure.Header
	rows   []disclosure.Row
	claims answer.Claims
	// unstamped makes the claims digest one that an app can set, and unlisted adds to the body.
	unstamped bool
	unlisted  string
}

// newDraft returns page 1, 2 or 3. Each has ten seqnos and three rows.
func newDraft(number uint64) *draftPage {
	signature := func(n uint64) disclosure.Signature {
		return disclosure.Signature{
			Seqno: 10 * n, Root: ledger.Digest{byte(n)}.Hex(), SignedAt: march(int(n)),
		}
	}
	d := &draftPage{
		header: disclosure.Header{
			Scope: testScope, Signature: signature(number), Committed: 30, ReadAt: march(9),
			Start: disclosure.Position{Seqno: 10*number - 9},
			Next:  disclosure.Position{Seqno: 10*number + 1},
		},
		claims: answer.Claims{
			App: answer.App{Kind: answer.KindProgram}, Method: "POST", Status: 200, Wrote: true,
			Target: "/gov/disclosures/audit/pages",
		},
	}
	if number > 1 {
		d.header.Previous = signature(number - 1)
	}
	for seqno := 10*number - 3; seqno < 10*number; seqno++ {
		d.rows = append(d.rows, disclosure.Row{
			View: 2, Seqno: seqno, SignedAt: d.header.Signature.SignedAt,
			Key: fmt.Append(nil, "t", seqno), Value: fmt.Appendf(nil, `{"amount":%d}`, seqno),
		})
	}
	return d
}

// signer is a service with one node.
type signer struct {
	testing.TB
	service, node *pki.Identity
}

func newSigner(t testing.TB) *signer {
	valid := keys.ValidForDays(march(1), 36500)
	service := pki.Service(t, valid)
	return &signer{t, service, service.Endorse(t, pki.Key(t), valid)}
}

func (s *signer) sign(d *draftPage) string {
	page := disclosure.Page{Header: d.header}
	for _, row := range d.rows {
		fixture.Check(s, page.AddRow(row, rand.Reader))
	}
	body, digest, err := page.Encode()
	fixture.Check(s, err)
	request := disclosure.Request{
		Table: page.Table, Start: page.Start, Previous: page.Previous.Seqno,
	}
	p := proof.Proof{
		Request: fixture.Must(json.Marshal(request))(s), Response: append(body, d.unlisted...),
	}
	c := d.claims
	c.Request.Digest, c.Response.Digest = sha256.Sum256(p.Request), sha256.Sum256(p.Response)
	c.AppClaims = digest
	p.Claims = fixture.Must(c.Append(nil))(s)
	leaf := cose.Proof{
		CommitEvidence: ledger.CommitEvidence(ledger.TxID{View: 2, Seqno: 31}, [32]byte{1}),
		Claims:         sha256.Sum256(p.Claims), Path: []merkle.Step{{Left: true}},
	}
	if !d.unstamped {
		leaf.Claims = answer.Stamp(leaf.Claims, ledger.CommitEvidenceDigest(leaf.CommitEvidence))
	}
	root := leaf.Root()
	p.Receipt = (&receipt.Receipt{
		Cert: string(s.node.PEM), NodeID: s.node.Key.ID(), Proof: leaf.Path,
		Components: &receipt.Components{CommitEvidence: leaf.CommitEvidence, Claims: &leaf.Claims},
		Signature:  fixture.Must(s.node.Key.SignDigestDER(rand.Reader, root[:]))(s),
	}).Marshal()
	return string(p.Marshal())
}

// secondPages stand in the place of page 2. Those without a refusal have a gap.
var secondPages = []struct {
	name, refusal string
	change        func(*draftPage)
}{
	{"gap", "", func(d *draftPage) {
		d.header.Gap, d.rows = &disclosure.Gap{First: 11, Last: 17, Reason: "unreadable"},
			d.rows[1:]
	}},
	{"huge-row", "", func(d *draftPage) {
		d.rows[0].TooLarge, d.rows[0].Key, d.rows[0].Value = true, nil, nil
	}},
	{"other-table", "another grant, table or period", func(d *draftPage) { d.header.Table = "x" }},
	{"other-period", "another grant, table or period", func(d *draftPage) { d.header.To = march(5) }},
	{"other-history", "another history", func(d *draftPage) {
		d.header.Previous.Root = ledger.Digest{9}.Hex()
	}},
	{"one-seqno-later", "a page is missing", func(d *draftPage) { d.header.Start.Seqno++ }},
	{"one-row-later", "a page is missing", func(d *draftPage) { d.header.Start.Row++ }},
	{"row-after-period", "outside", func(d *draftPage) { d.rows[2].SignedAt = testScope.To }},
	{"row-after-page", "outside", func(d *draftPage) { d.rows[2].Seqno = 21 }},
	{"row-not-under-root", "other rows", func(d *draftPage) {
		d.unlisted = `{"seqno":19,"signed_at":"2026-03-02T00:00:00Z"}` + "\n"
	}},
	{"of-a-script", "not that of a node", func(d *draftPage) { d.claims.App.Kind = "voted" }},
	{"of-an-app", "not that of a node", func(d *draftPage) { d.claims.Target = "/app/echo" }},
	{"unstamped", "no node gave this answer", func(d *draftPage) { d.unstamped = true }},
}

func makeVectors(t testing.TB) vectors {
	s := newSigner(t)
	v := vectors{Certificate: string(s.service.PEM), Pages: map[string]string{
		"1": s.sign(newDraft(1)), "2": s.sign(newDraft(2)), "3": s.sign(newDraft(3)),
		"other-service": newSigner(t).sign(newDraft(2)),
	}}
	v.Chains = []chainVector{{Pages: []string{"1", "2", "3"}, Valid: true, Rows: 9}}
	for _, c := range [][2]string{
		{"", "no pages"}, {"2 3", "missing"}, {"1 3", "missing"}, {"1 2", "fetch the rest"},
		{"1 2 2 3", "repeated"}, {"1 2 3 3", "repeated"}, {"1 3 2", "out of order"},
		{"1 other-service 3", "not valid"},
	} {
		v.Chains = append(v.Chains, chainVector{Pages: strings.Fields(c[0]), Why: c[1]})
	}
	for _, c := range secondPages {
		d := newDraft(2)
		c.change(d)
		v.Pages[c.name] = s.sign(d)
		chain := chainVector{Pages: []string{"1", c.name, "3"}, Why: c.refusal}
		if c.refusal == "" {
			chain.Valid, chain.Rows, chain.Gaps = true, 8, 1
		}
		v.Chains = append(v.Chains, chain)
	}
	v.addRows(t)
	return v
}

// proveUnverified returns the proof of a row, also of a page that does not verify.
func (v *vectors) proveUnverified(t testing.TB, page string, index int) string {
	saved := fixture.Must(proof.Parse([]byte(v.Pages[page])))(t)
	lines := bytes.Fields(saved.Response)
	p := Page{proof: saved, headerLine: lines[0], rowLines: lines[1:]}
	fixture.Decode(t, lines[0], &p.Header)
	return string(fixture.Must(p.ProveRow(index))(t))
}

func (v *vectors) addRows(t testing.TB) {
	for i, key := range []string{"t17", "t18", "t19"} {
		v.Rows = append(v.Rows, rowVector{
			Name: fmt.Sprint("row ", i), Valid: true, Key: key, File: v.proveUnverified(t, "2", i),
		})
	}
	for _, c := range [][2]string{
		{"other-service", "not valid"}, {"of-an-app", "not that of a node"},
		{"unstamped", "no node gave"}, {"huge-row", "too large"},
	} {
		v.Rows = append(v.Rows,
			rowVector{Name: c[0], Why: c[1], File: v.proveUnverified(t, c[0], 0)})
	}
	for _, c := range [][4]string{
		{"changed row", `seqno\":17`, `seqno\":16`, "not one that the service disclosed"},
		{"changed index", `"index":0`, `"index":1`, "not one that the service disclosed"},
		{"changed size", `"size":3`, `"size":4`, "not one that the service disclosed"},
		{"changed table", "transfers", "deposits", "did not vouch"},
		{"changed claims", "POST", "PUT", "no node gave"},
	} {
		file := strings.Replace(v.Rows[0].File, c[1], c[2], 1)
		v.Rows = append(v.Rows, rowVector{Name: c[0], Why: c[3], File: file})
	}
}

func (v *vectors) folder(t testing.TB, pages ...string) Folder {
	f := Folder{Dir: t.TempDir(), ServiceCert: []byte(v.Certificate)}
	for i, name := range pages {
		fixture.Check(t, f.storePage(i+1, []byte(v.Pages[name])))
	}
	return f
}

func ignorePage(*Page) error { return nil }

func TestVectors(t *testing.T) {
	if *update {
		text := fixture.Must(json.MarshalIndent(makeVectors(t), "", " "))(t)
		fixture.Write(t, vectorsFile, append(text, '\n'))
	}
	for _, v := range []vectors{loadVectors(t), makeVectors(t)} {
		fixture.Equal(t, len(v.Chains)+len(v.Rows), 34)
		for _, c := range v.Chains {
			chain, err := v.folder(t, c.Pages...).Walk(ignorePage)
			if err == nil {
				err = chain.CheckEnd()
			}
			fixture.FailsOrNoError(t, err, c.Why, c.Pages)
			fixture.Equal(t, errors.Is(err, ErrNotProven), !c.Valid, c.Pages)
			if err == nil {
				fixture.Equal(t, chain.Rows, c.Rows, c.Pages)
				fixture.Equal(t, len(chain.GapsInPeriod()), c.Gaps, c.Pages)
			}
		}
		for _, c := range v.Rows {
			row, err := VerifyRow([]byte(c.File), []byte(v.Certificate))
			fixture.FailsOrNoError(t, err, c.Why, c.Name)
			fixture.Equal(t, err == nil && row.Key == c.Key, c.Valid, c.Name)
		}
	}
}

// FuzzFiles: a file is refused, or proves a row that the service has.
func FuzzFiles(f *testing.F) {
	v := loadVectors(f)
	f.Add([]byte(v.Pages["2"]))
	f.Add([]byte(v.Rows[0].File))
	f.Fuzz(func(t *testing.T, file []byte) {
		if page, err := VerifyPage(file, []byte(v.Certificate)); err == nil {
			fixture.Equal(t, len(page.Rows), 3)
		}
		if row, err := VerifyRow(file, []byte(v.Certificate)); err == nil {
			fixture.Equal(t, row.Table+row.Key+row.Value, `transferst17{"amount":17}`)
		}
	})
}
