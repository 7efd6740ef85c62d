package erasure

import (
	"slices"
	"strconv"

	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// erasTable has the last generation of each earlier era of this ledger. Both are in decimal.
const erasTable = "ccf.internal.concordat.keyring_eras"

// eraEndsTable has the next leaf of each stripe at the end of an era, unless 0.5.0 ended that.
const eraEndsTable = "ccf.internal.concordat.keyring_era_ends"

// maxEraGenerations bounds the generations that an era adds for the subjects that it erases.
const maxEraGenerations = 10_000

// EndEra writes the first generation of the next era, which erases some subjects with its leaves.
// An empty generation follows for each of them, so that the names of two files still bound the
// number of erasures between them.
func EndEra(tx *kv.Tx, era, millis uint64, leaves keyring.Spans, erased uint64) {
	tx.Map(erasTable).Put(decimal(era), decimal(keyring.ReadGeneration(tx)))
	p := NewestPuncture(tx)
	p.Millis, p.Erasures = max(p.Millis, millis), p.Erasures+erased
	p.append(tx, leaves)
	for range min(erased, maxEraGenerations) {
		p.append(tx, nil)
	}
}

// ReadEraEnds returns those of all eras, the oldest first.
func ReadEraEnds(tx *kv.Tx) (ends []keyring.EraEnd) {
	tx.Map(eraEndsTable).Range(kv.Range{}, func(key, row []byte) bool {
		ends = append(ends, keyring.EraEnd{Era: numberAt(key, 0), Next: numberAt(row, 0)})
		return true
	})
	return ends
}

// LeavesAfter returns the rest of a stripe.
func LeavesAfter(end keyring.EraEnd) keyring.Span {
	s := stripe{index: end.Next >> (epochBits + counterBits)}
	return keyring.Span{From: end.Next, To: s.firstLeaf(1 << epochBits)}
}

func decimal(n uint64) []byte { return strconv.AppendUint(nil, n, 10) }

// LastGenerationOf returns false unless this ledger has ended an era.
func LastGenerationOf(tx *kv.Tx, era uint64) (uint64, bool) {
	row, _ := tx.Map(erasTable).Get(decimal(era))
	last, err := strconv.ParseUint(string(row), 10, 64)
	return last, err == nil
}

// firstGenerations returns that of each era.
func firstGenerations(tx *kv.Tx) (list []uint64) {
	tx.Map(erasTable).ForEach(func(_, row []byte) bool {
		last, _ := strconv.ParseUint(string(row), 10, 64) // EndEra has written it
		list = append(list, last+1)
		return true
	})
	return list
}

// ErasedByRecoveries counts the subjects whose keys were missing when an era began.
func ErasedByRecoveries(tx *kv.Tx) (count uint64) {
	for _, generation := range firstGenerations(tx) {
		count += ReadPuncture(tx, generation).Erasures - ReadPuncture(tx, generation-1).Erasures
	}
	return count
}

// findEraPuncture returns the generation in which an era took a leaf, 0 if none did.
func findEraPuncture(tx *kv.Tx, leaf keyring.Leaf) uint64 {
	hasLeaf := func(s keyring.Span) bool { return s.From <= leaf && leaf < s.To }
	for _, generation := range firstGenerations(tx) {
		if slices.ContainsFunc(PuncturedLeaves(tx, generation), hasLeaf) {
			return generation
		}
	}
	return 0
}
