package ledgerdir

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"sync"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// maxCatalogNames bounds the names in a catalog: a window for each of 64 readers.
const maxCatalogNames = 64 * WindowFiles

// Catalog finds the final files of a folder. It knows those that were needed lately, and lists
// the folder for others. Any goroutine may use it.
type Catalog struct {
	dir   string
	mu    sync.Mutex
	names []chunk.Name // in order
}

// NewCatalog returns the catalog of a folder.
func NewCatalog(dir string) *Catalog { return &Catalog{dir: dir} }

// AddNames tells the catalog of files that have become final.
func (c *Catalog) AddNames(names []chunk.Name) {
	if len(names) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.names)+len(names) > maxCatalogNames {
		c.names = nil
	}
	c.names = append(c.names, names...)
	slices.SortFunc(c.names, OldestFirst)
	c.names = slices.Compact(c.names)
}

func (c *Catalog) findCached(seqno ledger.Seqno) (n chunk.Name, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := sort.Search(len(c.names), func(i int) bool { return c.names[i].Last >= seqno })
	if i == len(c.names) {
		return n, false
	}
	return c.names[i], c.names[i].First <= seqno
}

// FindFile returns the file with a seqno.
func (c *Catalog) FindFile(seqno ledger.Seqno) (chunk.Name, error) {
	if n, ok := c.findCached(seqno); ok {
		return n, nil
	}
	names, err := Select(WindowFiles, OldestFirst,
		func(n chunk.Name) bool { return IsFinal(n) && n.Last >= seqno }, c.dir)
	if err != nil || len(names) == 0 || names[0].First > seqno {
		return chunk.Name{}, cmp.Or(err, fmt.Errorf("%w: seqno %d", chunk.ErrNotFound, seqno))
	}
	c.AddNames(names)
	return names[0], nil
}
