package snapshots

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"concordat/ledger/chunk"
)

// Chunks finds the chunks in some directories. A long ledger can have a hundred thousand, and to
// list them takes a good part of a second. So a directory is listed again only after a change.
type Chunks struct {
	dirs []string
	// Archives are further directories, in which only committed files count.
	Archives []string

	mu struct {
		sync.Mutex
		lists map[string]dirListing
	}
}

// dirListing has the chunks of a directory, and the time of its last change.
type dirListing struct {
	changed time.Time
	names   []chunk.Name
}

// minListingAge is how old the last change of a directory must be to cache its listing. A later
// change then surely has another time.
const minListingAge = time.Second

// NewChunks returns the Chunks of some directories, which need not exist yet.
func NewChunks(dirs ...string) *Chunks {
	c := &Chunks{dirs: dirs}
	c.mu.lists = map[string]dirListing{}
	return c
}

// listChunks returns the names of the chunks in a directory.
func (c *Chunks) listChunks(dir string) ([]chunk.Name, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("ledger.directory: %w", err)
	}
	changed := info.ModTime()
	if known, ok := c.mu.lists[dir]; ok && known.changed.Equal(changed) {
		return known.names, nil
	}
	files, err := chunk.OS.List(dir)
	if err != nil {
		return nil, fmt.Errorf("ledger.directory: %w", err)
	}
	var names []chunk.Name
	for _, s := range files {
		if n, ok := chunk.ParseName(s); ok && !n.Ignored && n.String() == s {
			names = append(names, n)
		}
	}
	if time.Since(changed) > minListingAge {
		c.mu.lists[dir] = dirListing{changed, names}
	}
	return names, nil
}
