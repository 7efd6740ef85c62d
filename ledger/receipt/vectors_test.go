package receipt

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// update adds the cases that the file lacks. Keys are random, so the others stay as they are.
var update = flag.Bool("update", false, "add new cases to the public vectors")

const vectorsFile = "../../tests/vectors/testdata/verdicts.json"

type vectors struct {
	Certificates map[string]string `json:"certificates"`
	Receipts     []vector          `json:"receipts"`
}

type vector struct {
	Name    string `json:"name"`
	Trust   string `json:"trust"`
	Valid   bool   `json:"valid"`
	Claims  []byte `json:"claims,omitempty"`
	TxID    string `json:"txid,omitempty"`
	Receipt []byte `json:"receipt"`
}

// published is read by the first test that needs it.
var published *vectors

// verifyVector is Verify for a case that the client libraries must know too. It fails unless the
// public vectors have the case, with the verdict that a library must reach.
func verifyVector(t *testing.T, name string, receipt, cert []byte, o Options) (*Verdict, error) {
	t.Helper()
	if published == nil {
		fixture.Decode(t, fixture.File(t, vectorsFile), &published)
	}
	// The libraries have no other options, and accept only receipts of transactions.
	v, err := Verify(receipt, cert, Options{Claims: o.Claims, TxID: o.TxID})
	c := vector{
		Name: strings.TrimPrefix(t.Name(), "Test") + ": " + name, Receipt: receipt,
		Valid: err == nil && v.Proves == ProvesTransaction, Claims: o.Claims,
	}
	if !o.TxID.IsZero() {
		c.TxID = o.TxID.String()
	}
	i := slices.IndexFunc(published.Receipts, func(p vector) bool { return p.Name == c.Name })
	switch {
	case i >= 0:
		fixture.Equal(t, c.Valid, published.Receipts[i].Valid, "the public vector", c.Name)
	case *update:
		published.add(t, c, cert)
	default:
		t.Errorf("the public vectors lack %q: run this test with -update", c.Name)
	}
	return Verify(receipt, cert, o)
}

func (v *vectors) add(t *testing.T, c vector, cert []byte) {
	c.Trust = fmt.Sprintf("%.4x", sha256.Sum256(cert))
	v.Certificates[c.Trust] = string(cert)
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
