package wellness

import (
	"encoding/binary"
	"math"
	"time"
)

// Notice is what one node tells another each second.
type Notice struct {
	// Own is the sender's report on itself.
	Own Report
	// Finding is what the sender, if it is the primary, finds wrong with the receiver. A backup
	// cannot see entries that do not reach it.
	Finding Stall
	// LinkAge is the time for which the receiver has got none of the sender's bytes.
	LinkAge time.Duration
	// MaxHeartbeatInterval is the longest average interval between the sender's heartbeats while it
	// leads and has the processor. Each operator configures the timeouts of its own node.
	MaxHeartbeatInterval time.Duration
	Work                 Work
	Objections           LeaderObjections
}

// An encoded notice has a byte of flags, two stalls, the age of the link, and the interval of
// heartbeats. A stall is its part and its age. Ages and the interval are milliseconds, as u32
// little endian. Three lists follow: the waiting bytes, the progress and the failing primary; the
// opposed nodes; and the limits. Newer releases may add flags, parts and bytes.
const (
	ageSize    = 4
	stallSize  = 1 + ageSize
	noticeSize = 1 + 2*stallSize + 2*ageSize

	flagStandby     = 1
	flagProbation   = 2
	flagLacksQuorum = 4
	flagIsolated    = 8
	objectionShift  = 4
	objectionMask   = 3
)

// Marshal encodes a notice.
func (n Notice) Marshal() []byte {
	b := make([]byte, 1, noticeSize)
	b[0] = byte(n.Own.Objection) << objectionShift
	if n.Own.Standby {
		b[0] |= flagStandby
	}
	if n.Own.Probation {
		b[0] |= flagProbation
	}
	if n.Own.Isolated {
		b[0] |= flagIsolated
	}
	if n.Work.LacksQuorum {
		b[0] |= flagLacksQuorum
	}
	for _, s := range []Stall{n.Own.Stall, n.Finding} {
		b = appendAge(append(b, byte(s.Part)), s.Age)
	}
	b = appendAge(appendAge(b, n.LinkAge), n.MaxHeartbeatInterval)
	b = appendList(b, uint64(n.Work.WaitingBytes), n.Work.Progress, n.Objections.Failing)
	return appendList(appendList(b, n.Objections.Opposed...), n.Objections.Limits...)
}

func appendAge(b []byte, age time.Duration) []byte {
	return binary.LittleEndian.AppendUint32(b, uint32(min(age.Milliseconds(), math.MaxUint32)))
}

// ParseNotice decodes a notice. ok is false if it is too short to be one.
func ParseNotice(b []byte) (n Notice, ok bool) {
	if len(b) < noticeSize {
		return n, false
	}
	n.Own = Report{
		Stall: parseStall(b[1:]), Standby: b[0]&flagStandby != 0,
		Probation: b[0]&flagProbation != 0, Isolated: b[0]&flagIsolated != 0,
		Objection: Objection(b[0] >> objectionShift & objectionMask),
	}
	n.Finding, n.LinkAge = parseStall(b[1+stallSize:]), parseAge(b[1+2*stallSize:])
	n.MaxHeartbeatInterval = parseAge(b[noticeSize-ageSize:])
	if numbers, rest := cutList(b[noticeSize:]); len(numbers) >= 3 {
		n.Work = Work{uint32(numbers[0]), numbers[1], b[0]&flagLacksQuorum != 0}
		n.Objections.Failing = numbers[2]
		n.Objections.Opposed, rest = cutList(rest)
		n.Objections.Limits, _ = cutList(rest)
	}
	return n, true
}

func parseStall(b []byte) Stall {
	if b[0] == 0 {
		return Stall{}
	}
	return Stall{Part(b[0]), parseAge(b[1:])}
}

func parseAge(b []byte) time.Duration {
	return time.Duration(binary.LittleEndian.Uint32(b)) * time.Millisecond
}
