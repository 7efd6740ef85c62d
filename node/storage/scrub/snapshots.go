// snapshots.go lists, verifies and mends snapshots.

package scrub

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/node/storage/snapshots"
)

// Snapshots is the snapshots of a node.
type Snapshots struct {
	Dir string
	// Required is true if the node may lack old ledger files, and so cannot start without a
	// snapshot. Otherwise its operator may take them all away.
	Required bool
	// NewChooser returns the Chooser that fetches snapshots into Dir.
	NewChooser func() *snapshots.Chooser

	newest snapshot.Name // that Dir ever had; list owns it
}

// list returns the snapshots, and the newest one as lost if that is gone and required.
func (s *Snapshots) list() (files, lost []File) {
	names, _ := chunk.OS.List(s.Dir) // a folder that cannot be listed has none
	hasNewest := s.newest.Seqno == 0
	for _, text := range names {
		name, ok := snapshot.ParseName(text)
		if !ok || !name.Committed || name.String() != text {
			continue
		}
		files = append(files, File{Name: text, Place: InSnapshots})
		if name.Seqno >= s.newest.Seqno {
			s.newest, hasNewest = name, true
		}
	}
	if s.Required && !hasNewest {
		lost = []File{{Name: s.newest.String(), Place: InSnapshots, Missing: true}}
	}
	return files, lost
}

func (s *Snapshots) verify(f File, pace func(int) error) error {
	err := snapshots.CheckIntact(pacedSource{chunk.OS, pace}, filepath.Join(s.Dir, f.Name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *Snapshots) mend(ctx context.Context, f File, _ func(int) error) error {
	name, _ := snapshot.ParseName(f.Name)
	return s.NewChooser().Replace(ctx, name)
}

// pacedSource opens files whose reads count for the pacer.
type pacedSource struct {
	chunk.Source
	pace func(int) error
}

// Open implements chunk.Source.
func (p pacedSource) Open(name string) (chunk.File, error) {
	file, err := p.Source.Open(name)
	return pacedFile{file, p.pace}, err
}

type pacedFile struct {
	chunk.File
	pace func(int) error
}

// ReadAt implements chunk.File.
func (p pacedFile) ReadAt(b []byte, at int64) (int, error) {
	if err := p.pace(len(b)); err != nil {
		return 0, err
	}
	return p.File.ReadAt(b, at)
}
