package erasure

import (
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// MaxSubjects is how many subjects can have a key at one time. A ring needs at most one seed for
// each, and a thousand for the unused leaves, so any of them can be erased in any order.
const MaxSubjects = 2_500_000

// Census is the number of subjects that had a key in some recent state. A counter in a row would
// make all new subjects conflict.
type Census struct {
	Subjects uint64
	next     [stripes]keyring.Leaf
}

// TakeCensus counts the subjects of a state in which so many leaves are punctured.
func TakeCensus(tx *kv.Tx, punctured uint64) *Census {
	c := new(Census)
	for index := range uint64(stripes) {
		s := readStripe(tx, index)
		c.next[index], c.Subjects = s.next, c.Subjects+s.next-s.firstLeaf(0)
	}
	c.Subjects -= min(punctured, c.Subjects)
	return c
}

// admits reports whether a stripe may give its next leaf. Until the next census, each stripe has an
// equal part of the room that was left. Without a census there is no limit.
func (c *Census) admits(s stripe) bool {
	if c == nil {
		return true
	}
	firstOfEpoch := s.next>>counterBits<<counterBits + 1
	added := s.next - min(max(c.next[s.index], firstOfEpoch), s.next)
	return c.Subjects+stripes*added < MaxSubjects
}
