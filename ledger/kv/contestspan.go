package kv

import "bytes"

// A span that a transaction has read and writes into, as one that appends to a list does, is a
// resource of its own. So such transactions take turns without the other writers of the map.

// sharedPrefix returns what the ends of s begin with. It stays the same while a list grows.
func (s Span) sharedPrefix() []byte {
	n := 0
	for n < min(len(s.From), len(s.To)) && s.From[n] == s.To[n] {
		n++
	}
	return s.From[:n]
}

// writtenSpans visits the spans near which the transaction has written, by their index. With very
// many spans it visits none, and a conflict is one over the map.
func (m *mapTx) writtenSpans(visit func(i int, r Resource)) {
	if len(m.spans) > maxContested {
		return
	}
	for i, span := range m.spans {
		prefix := span.sharedPrefix()
		for k := range m.local {
			if bytes.HasPrefix(m.local[k].key, prefix) {
				visit(i, Resource(keyHash(^m.salt, prefix)))
				break
			}
		}
	}
}
