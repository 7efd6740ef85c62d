package receipt

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/tests/fixture"
)

// update adds the cases that the file lacks. Keys are random, so the others stay as they are.
var update = flag.Bool("update", false, "add new cases to the public vectors")

const vectorsFile = "../../tests/vectors/testdata/verdicts.json"

type vectors struct {
	Certificates map[string]string `json:"certificates"`
	Anchors      map[string]string `json:"anchors"`
	Receipts     []vector          `json:"receipts"`
}

type vector struct {
	Name    string            `json:"name"`
	Trust   string            `json:"trust"`
	Valid   bool              `json:"valid"`
	Proves  map[string]string `json:"proves,omitempty"`
	Full    *fullVerdict      `json:"full,omitempty"`
	Claims  []byte            `json:"claims,omitempty"`
	TxID    string            `json:"txid,omitempty"`
	Receipt []byte            `json:"receipt"`
}

// fullVerdict is that of Verify, with the options and the forms that the libraries lack.
type fullVerdict struct {
	Valid      bool     `json:"valid"`
	Why        string   `json:"why,omitempty"`
	Majority   bool     `json:"majority,omitempty"`
	Quantum    bool     `json:"quantum,omitempty"`
	Anchors    string   `json:"anchors,omitempty"`
	Identities [][]byte `json:"identity_endorsements,omitempty"`
}

// published is read by the first test that needs it.
var published *vectors

func loadVectors(t *testing.T) *vectors {
	if published == nil {
		fixture.Decode(t, fixture.File(t, vectorsFile), &published)
	}
	return published
}

// verifyVector is Verify for a case that the client libraries must know too. It fails unless the
// public vectors have the case, with the verdict that a library must reach.
func verifyVector(t *testing.T, name string, receipt, cert []byte, o Options) (*Verdict, error) {
	t.Helper()
	return loadVectors(t).verify(t, name, receipt, cert, o, true)
}

// verifyForeign is verifyVector for a file that is no bare receipt. Libraries refuse it, since they
// would leave a part of it unchecked.
func verifyForeign(t *testing.T, name string, file, cert []byte, o Options) (*Verdict, error) {
	t.Helper()
	return loadVectors(t).verify(t, name, file, cert, o, false)
}

func (v *vectors) verify(t *testing.T, name string, file, cert []byte, o Options,
	bare bool) (*Verdict, error) {
	t.Helper()
	c := vector{Name: strings.TrimPrefix(t.Name(), "Test") + ": " + name, Receipt: file, Claims: o.Claims}
	if !o.TxID.IsZero() {
		c.TxID = o.TxID.String()
	}
	if bare {
		c.Proves = provenToLibraries(file, cert, o)
		c.Valid = c.Proves != nil
	}
	verdict, err := Verify(file, cert, o)
	if !bare || o.Majority || o.Quantum || o.Identities != nil {
		c.Full = &fullVerdict{
			Valid: err == nil, Majority: o.Majority, Quantum: o.Quantum, Identities: o.Identities,
		}
		if err != nil {
			c.Full.Why = err.Error()
		}
	}
	i := slices.IndexFunc(v.Receipts, func(p vector) bool { return p.Name == c.Name })
	switch {
	case i >= 0:
		fixture.Equal(t, c.Valid, v.Receipts[i].Valid, "the public vector", c.Name)
	case *update:
		v.add(t, c, cert, o.Anchors)
	default:
		t.Errorf("the public vectors lack %q: run this test with -update", c.Name)
	}
	return verdict, err
}

// provenToLibraries returns nil for a refusal. The libraries have only two of the options, and
// accept only receipts of transactions.
func provenToLibraries(receipt, cert []byte, o Options) map[string]string {
	v, err := Verify(receipt, cert, Options{Claims: o.Claims, TxID: o.TxID})
	if err != nil || v.Proves != ProvesTransaction {
		return nil
	}
	return map[string]string{
		"txid": v.TxID.String(), "write_set_digest": v.WriteSetDigest.Hex(),
		"claims_digest": v.Claims.Hex(),
	}
}

func (v *vectors) add(t *testing.T, c vector, cert []byte, anchors *cosign.Anchors) {
	share := func(texts map[string]string, text []byte) (name string) {
		name = fmt.Sprintf("%.4x", sha256.Sum256(text))
		texts[name] = string(text)
		return name
	}
	c.Trust = share(v.Certificates, cert)
	if anchors != nil {
		c.Full.Anchors = share(v.Anchors, fixture.Must(anchors.MarshalJSON())(t))
	}
	v.Receipts = append(v.Receipts, c)
	slices.SortFunc(v.Receipts, func(a, b vector) int { return strings.Compare(a.Name, b.Name) })
	fixture.Write(t, vectorsFile, append(fixture.Must(json.MarshalIndent(v, "", " "))(t), '\n'))
}

// expectVector checks the verdict of a public vector without demands.
func expectVector(t *testing.T, name string, receipt, cert []byte, valid bool) {
	t.Helper()
	_, err := verifyVector(t, name, receipt, cert, Options{})
	fixture.Equal(t, err == nil, valid, name, err)
}

// The libraries get the cases of receipts.json too.
func TestReceiptsJSON(t *testing.T) {
	var file struct {
		Cert  string `json:"service_certificate"`
		Cases []struct {
			vector
			Identities [][]byte `json:"identity_endorsements"`
		}
	}
	fixture.Decode(t, fixture.File(t, "../../tests/vectors/testdata/receipts.json"), &file)
	fixture.Equal(t, len(file.Cases) > 20, true)
	for _, c := range file.Cases {
		o := Options{Claims: c.Claims, Identities: c.Identities}
		o.TxID, _ = ledger.ParseTxID(c.TxID) // zero for none
		_, err := verifyVector(t, c.Name, append([]byte{}, c.Receipt...), []byte(file.Cert), o)
		fixture.Equal(t, err == nil, c.Valid, c.Name, err)
	}
}

func TestFullVerdictsOfThePublicVectors(t *testing.T) {
	v, seen := loadVectors(t), map[bool]bool{}
	for _, c := range v.Receipts {
		f := c.Full
		if f == nil {
			continue
		}
		o := Options{
			Claims: c.Claims, Majority: f.Majority, Quantum: f.Quantum, Identities: f.Identities,
		}
		o.TxID, _ = ledger.ParseTxID(c.TxID) // zero for none
		if f.Anchors != "" {
			o.Anchors = fixture.Must(cosign.ParseAnchors([]byte(v.Anchors[f.Anchors])))(t)
		}
		_, err := Verify(c.Receipt, []byte(v.Certificates[c.Trust]), o)
		fixture.Equal(t, err == nil, f.Valid, c.Name, err)
		seen[f.Valid] = true
	}
	fixture.Equal(t, len(seen), 2)
}
