//go:build integration

package recovery

import (
	"bytes"
	"net/url"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/app"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// withIndexEnv makes the product run with an application in Go in addition to that of the drill.
const withIndexEnv = "WITH_AN_INDEX"

// indexedWrites has the transactions that wrote a record, as far as the index knows.
type indexedWrites struct {
	Seqnos  []ledger.Seqno `json:"seqnos"`
	Through ledger.Seqno   `json:"through"`
}

func buildIndexedApp(a *app.App) error {
	a.LikeCCF()
	a.Index("records")
	app.JSON(a, "GET", "/writes/{key}", func(c *app.Ctx, _ struct{}) (*indexedWrites, error) {
		seqnos, through, err := c.Writes("records", []byte(c.Param("key")), 1,
			c.LastCommitted().Seqno)
		return &indexedWrites{seqnos, through}, err
	}, app.Auth(app.NoAuth), app.ReadOnly(), app.Forward(app.ForwardNever))
	return nil
}

// The index knows private writes from before the recovery, on the recovering node and on one that
// joins meanwhile.
func TestAnIndexAfterARecovery(t *testing.T) {
	t.Setenv(withIndexEnv, "yes")
	s := newConsortium(t, 1, "")
	first := openService(s, 1)
	s.WriteValues(first, 30)
	expectIndexedWrites(t, first, s.Written())
	s.KillAll()
	// read from its first entry on
	n := s.Recover(drill.NodeFiles{Ledger: first.Files().Ledger})
	s.Add(n, drill.NodeFiles{})
	s.Reopen(n, s.Members[0])
	s.WriteValues(n, 10)
	for _, n := range s.Live() {
		expectIndexedWrites(t, n, s.Written())
	}
	// Receipts of scripts verify with the new certificate. Only the old ones need endorsements.
	all := s.Written()
	for id, old := range map[ledger.TxID]bool{all[0].ID: true, all[len(all)-1].ID: false} {
		text := n.ScriptReceipt(id)
		fixture.Must(receipt.Verify(text, s.Cert, receipt.Options{TxID: id}))(t)
		fixture.Equal(t, bytes.Contains(text, []byte("service_endorsements")), old, id)
	}
}

// expectIndexedWrites checks that the index of a node has exactly these writes.
func expectIndexedWrites(t *testing.T, n *drill.Node, all []drill.Write) {
	t.Helper()
	want, last := map[string][]ledger.Seqno{}, ledger.Seqno(0)
	for _, w := range all {
		if last = w.ID.Seqno; w.Table == "records" {
			want[w.Key] = append(want[w.Key], w.ID.Seqno)
		}
	}
	for key, list := range want {
		var got indexedWrites
		service.Wait(t, "the index knows "+key, func() bool {
			got = indexedWrites{}
			return n.Get("/app/writes/"+url.PathEscape(key), &got) == nil && got.Through >= last
		})
		if !slices.Equal(got.Seqnos, list) {
			t.Fatalf("%s: %s was written by %v, the index says %+v", n.Dir, key, list, got)
		}
	}
}
