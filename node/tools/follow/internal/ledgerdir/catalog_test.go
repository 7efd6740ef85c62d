package ledgerdir

import (
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

func TestACatalogKnowsOnlySomeFiles(t *testing.T) {
	const files = maxCatalogNames + 2*WindowFiles
	c := &Catalog{dir: t.TempDir()}
	name := func(i uint64) chunk.Name {
		return chunk.Name{First: 2*i + 1, Last: 2*i + 2, Committed: true}
	}
	for i := range uint64(files) {
		fixture.Write(t, filepath.Join(c.dir, name(i).String()), "")
	}
	for i := range uint64(2 * files) {
		fixture.Equal(t, fixture.Must(c.FindFile(i+1))(t), name(i/2))
		fixture.Equal(t, len(c.names) <= maxCatalogNames, true)
	}
	fixture.Equal(t, fixture.Must(c.FindFile(3))(t), name(1))
	_, err := c.FindFile(2*files + 1)
	fixture.Fails(t, err, chunk.ErrNotFound)
}
