package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"concordat/tests/fixture"
)

func TestFilesMayVanishWhileModelsAreListed(t *testing.T) {
	dir := t.TempDir()
	for i := range 100 {
		fixture.Check(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600))
	}
	var node sync.WaitGroup
	defer node.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	node.Go(func() {
		a, b := filepath.Join(dir, "99"), filepath.Join(dir, "z")
		for ; ctx.Err() == nil; a, b = b, a {
			if err := os.Rename(a, b); err != nil {
				t.Error(err)
				return
			}
		}
	})
	from := &Folders{ModelDirs: []string{dir}}
	for range 200 {
		if list := fixture.Must(from.Models(ctx))(t); len(list) < 99 {
			t.Fatalf("%d files are listed", len(list))
		}
	}
}
