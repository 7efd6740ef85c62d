package wellness

import "encoding/binary"

// LeaderObjections lists a node's reasons to prefer another leader. They count only if a quorum
// agrees, so that one host cannot depose a leader.
type LeaderObjections struct {
	// Failing is the raft id of its primary, if that is late or commits nothing.
	Failing uint64
	// Opposed has the raft ids of the nodes that its operator keeps from leading.
	Opposed []uint64
	// Limits has its settings that bind the whole service while it leads. A lower number is a
	// stricter setting. Newer releases may append some.
	Limits []uint64
}

// Verdict is what the objections of a quorum say about one voter.
type Verdict struct {
	Opposed bool
	// StrictLimits has a bit for each index at which its limit is lower than theirs.
	StrictLimits uint64
}

// Objection returns the gravest part of a verdict.
func (v Verdict) Objection() Objection {
	switch {
	case v.Opposed:
		return Opposed
	case v.StrictLimits != 0:
		return StrictLimit
	}
	return NoObjection
}

// Work is what a primary tells of the transactions that wait.
type Work struct {
	// WaitingBytes must reach a quorum before Progress changes. It is 0 if nothing waits.
	WaitingBytes uint32
	Progress     uint64
	// LacksQuorum means that too many voters are silent, or have a stalled disk.
	LacksQuorum bool
}

// maxListLength bounds each list in LeaderObjections.
const maxListLength = 64

// appendList writes a byte with the length, and each number as a varint.
func appendList(b []byte, list ...uint64) []byte {
	list = list[:min(len(list), maxListLength)]
	b = append(b, byte(len(list)))
	for _, n := range list {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// cutList returns neither a list nor a rest if the list is missing or malformed.
func cutList(b []byte) (list []uint64, rest []byte) {
	if len(b) == 0 || b[0] > maxListLength {
		return nil, nil
	}
	rest = b[1:]
	for range b[0] {
		n, size := binary.Uvarint(rest)
		if size <= 0 {
			return nil, nil
		}
		list, rest = append(list, n), rest[size:]
	}
	return list, rest
}
