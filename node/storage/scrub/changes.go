// changes.go notices when another program cuts or replaces a file that the next start would read.
// The next pass might find that only after days.

package scrub

import (
	"os"
	"path/filepath"

	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

// maxWatched bounds the newest ledger files that each round looks at.
const maxWatched = 64

// fileStamp tells versions of a file apart.
type fileStamp struct{ size, modified int64 }

// findChanged returns those of the newest files that differ from the round before, or are new and
// cut.
func (s *Scrubber) findChanged(chunks []File) (changed []File) {
	paths := map[File]string{}
	for _, f := range chunks[max(len(chunks)-maxWatched, 0):] {
		paths[f] = filepath.Join(s.cfg.Ledger.Dirs[0], f.Name)
	}
	if newest := s.cfg.Snapshots.newest; newest.Seqno > 0 {
		f := File{Name: newest.String(), Place: InSnapshots}
		paths[f] = filepath.Join(s.cfg.Snapshots.Dir, f.Name)
	}
	before := s.stamps
	s.stamps = make(map[File]fileStamp, len(paths))
	for f, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			continue // the listing finds what is missing
		}
		s.stamps[f] = fileStamp{info.Size(), info.ModTime().UnixNano()}
		if old, isKnown := before[f]; isKnown && old != s.stamps[f] || !isKnown && isCut(f, path) {
			changed = append(changed, f)
		}
	}
	return changed
}

// isCut reads only the frame of a file. To verify each new one would take all the time.
func isCut(f File, path string) bool {
	if name, ok := chunk.ParseName(f.Name); ok {
		dir := filepath.Dir(path)
		_, _, err := chunk.ReadRunFromFile(chunk.OS, dir, name, name.Last, name.Last, 1)
		return err != nil
	}
	file, err := chunk.OS.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	return snapshot.CheckSize(file) != nil
}
