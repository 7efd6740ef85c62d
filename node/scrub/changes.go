// changes.go notices when another program cuts or replaces a file that the next start would read.
// The next pass might find that only after days.

package scrub

import (
	"os"
	"path/filepath"
)

// maxWatched bounds the newest ledger files that each round looks at.
const maxWatched = 64

// fileStamp tells versions of a file apart.
type fileStamp struct{ size, modified int64 }

// findChanged returns those of the newest files that differ from the round before.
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
		if old, ok := before[f]; ok && old != s.stamps[f] {
			changed = append(changed, f)
		}
	}
	return changed
}
