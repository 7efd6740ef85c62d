package models

import "slices"

// LostFiles names the files of ready models of which this node has no good copy, and could get
// none.
func (s *Store) LostFiles() (names []string) {
	ready, _ := s.Files() // without the private state it knows of none
	for n := range ready {
		if c, _ := s.files.copyState(n); c.lastError != nil {
			names = append(names, n.String())
		}
	}
	slices.Sort(names)
	return names
}
