package ledger

import "strings"

// Write is one key and its new value.
type Write struct {
	Key   []byte
	Value []byte
}

// MapWrites are the changes of one transaction to one map. Writes and Removes are in ascending byte
// order of key, and no key is in both.
type MapWrites struct {
	Name    string
	Writes  []Write
	Removes [][]byte
}

// WriteSet has all changes of one transaction: one element for each touched map, in ascending byte
// order of name. It is immutable once built and may be shared freely.
type WriteSet []MapWrites

// SingleKey is the key of maps with one row: eight zero bytes.
const SingleKey = "\x00\x00\x00\x00\x00\x00\x00\x00"

// Map returns the changes of one map.
func (ws WriteSet) Map(name string) (m MapWrites, ok bool) {
	for i := range ws {
		if ws[i].Name == name {
			return ws[i], true
		}
	}
	return MapWrites{}, false
}

// Single returns the value that ws writes to a map with one row.
func (ws WriteSet) Single(name string) (value []byte, ok bool) {
	m, _ := ws.Map(name)
	for _, w := range m.Writes {
		if string(w.Key) == SingleKey {
			return w.Value, true
		}
	}
	return nil, false
}

// Only returns the value of the one row that ws writes to a map, under any key. It returns nil if
// there are none or several.
func (ws WriteSet) Only(name string) []byte {
	if m, _ := ws.Map(name); len(m.Writes) == 1 {
		return m.Writes[0].Value
	}
	return nil
}

// publicPrefix begins the names of maps whose content is in the ledger in the clear.
const publicPrefix = "public:"

// IsPublic reports whether the map's content goes to the public domain.
func IsPublic(mapName string) bool { return strings.HasPrefix(mapName, publicPrefix) }
