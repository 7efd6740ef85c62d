package recovery

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
)

// A secret can be opened as soon as a node has it. One that is never committed takes nothing away.
func TestSecretsAreSealedBeforeTheirCommit(t *testing.T) {
	v := &Vault{Dir: t.TempDir(), Sealer: fixture.Must(
		virtual.NewSealer(filepath.Join(t.TempDir(), "key"), rand.Reader))(t)}
	var service string
	var newest secret.Link
	source := func(context.Context) (string, *secret.Link, error) { return service, &newest, nil }
	k := NewSecretSealer(v, source, source, fixture.Quiet)
	learn := func(of string, start ledger.Seqno) *secret.Secret {
		service = of
		newest = secret.Link{Start: start, Secret: fixture.Must(secret.Generate(rand.Reader))(t)}
		fixture.Check(t, k.sealLatest(t.Context()))
		return newest.Secret
	}
	opens := func(of string, start ledger.Seqno, want *secret.Secret) {
		t.Helper()
		fixture.Equal(t, fixture.Must(v.Open(of, start))(t).Equal(want), true, of, start)
	}
	first := learn("opened", 11)
	opens("opened", 11, first)
	fixture.Equal(t, len(v.Boxes()), 1, "the key of an early file is derived at the start too")
	fixture.Check(t, k.sealCommitted(t.Context()))

	learn("opened", 20) // rolled back
	opens("opened", 20, learn("opened", 20))
	opens("opened", 11, first)

	k = NewSecretSealer(v, source, source, fixture.Quiet) // the next process, on an older copy
	opens("never opened", 11, learn("never opened", 11))
	opens("opened", 11, first)

	learn("next", 31)
	fixture.Check(t, k.sealCommitted(t.Context()))
	k.early = secret.Link{} // as if the commit had come first
	fixture.Check(t, k.sealLatest(t.Context()))
	var names []string
	for _, e := range fixture.Must(os.ReadDir(v.Dir))(t) {
		names = append(names, e.Name())
	}
	fixture.SlicesEqual(t, names, []string{"11.sealed.json", "31.sealed.json"})
}
