package health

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
}

// An encoded notice has a byte of flags and two stalls. Each stall is its part and its age in
// milliseconds, as u32 little endian. Newer releases may add flags, parts and bytes.
const (
	stallSize  = 5
	noticeSize = 1 + 2*stallSize

	flagStandby   = 1
	flagProbation = 2
)

// Marshal encodes a notice.
func (n Notice) Marshal() []byte {
	b := make([]byte, 1, noticeSize)
	if n.Own.Standby {
		b[0] |= flagStandby
	}
	if n.Own.Probation {
		b[0] |= flagProbation
	}
	return appendStall(appendStall(b, n.Own.Stall), n.Finding)
}

func appendStall(b []byte, s Stall) []byte {
	millis := min(s.Age.Milliseconds(), math.MaxUint32)
	return binary.LittleEndian.AppendUint32(append(b, byte(s.Part)), uint32(millis))
}

// ParseNotice decodes a notice. ok is false if there is none, as from a node of release 0.4.0.
func ParseNotice(b []byte) (n Notice, ok bool) {
	if len(b) < noticeSize {
		return n, false
	}
	n.Own = Report{
		Stall: parseStall(b[1:]), Standby: b[0]&flagStandby != 0,
		Probation: b[0]&flagProbation != 0,
	}
	n.Finding = parseStall(b[1+stallSize:])
	return n, true
}

func parseStall(b []byte) Stall {
	if b[0] == 0 {
		return Stall{}
	}
	return Stall{Part(b[0]), time.Duration(binary.LittleEndian.Uint32(b[1:])) * time.Millisecond}
}
