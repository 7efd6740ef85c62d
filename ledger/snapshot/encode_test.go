// encode_test.go writes snapshots in one piece, for a comparison with those of a Builder.

package snapshot

import (
	"bytes"
	"slices"

	"concordat/ledger/secret"
)

// appendMap writes one map. Items must be in the order of Sort.
func appendMap(dst []byte, m *Map) []byte {
	var size uint64
	for _, item := range m.Items {
		size += itemSize(len(item.Key), len(item.Value))
	}
	dst = appendMapHead(dst, m.Name, m.Version, size)
	for _, item := range m.Items {
		dst = appendItem(dst, item.Key, item.Value, item.Version)
	}
	return dst
}

// appendPublic writes the public domain of a snapshot.
func appendPublic(dst []byte, s *State) []byte {
	return appendMaps(appendHead(dst, s), s.Maps)
}

// appendMaps writes the maps of one domain, which must be in ascending order of name.
func appendMaps(dst []byte, maps []Map) []byte {
	for i := range maps {
		dst = appendMap(dst, &maps[i])
	}
	return dst
}

// seal is Finish for an entry that fits in memory.
func (b *Builder) seal(key *secret.Secret) ([]byte, error) {
	var entry bytes.Buffer
	if _, err := b.Finish(&entry, key); err != nil {
		return nil, err
	}
	return entry.Bytes(), nil
}

// sealState writes the entry of a state. It leaves the items in the order of their keys.
func sealState(s *State, private []Map, key *secret.Secret) ([]byte, error) {
	b := NewBuilder(s.Seqno, s.Leaf, s.Views)
	for _, m := range slices.Concat(s.Maps, private) {
		b.BeginMap(m.Name, m.Version)
		slices.SortFunc(m.Items, func(a, b Item) int { return bytes.Compare(a.Key, b.Key) })
		for _, item := range m.Items {
			b.Add(item.Key, item.Value, item.Version)
		}
	}
	return b.seal(key)
}
