package capacity

import (
	"slices"
)

// Level tells how full a disk is. Each poll derives it from the free space. It gets worse as soon
// as a limit is crossed, and better only with a margin (levelWithHysteresis).
type Level uint8

// The levels, in order.
const (
	Ample       Level = iota
	Low               // operators are warned
	Reserve           // only members, nodes and the service itself may write
	Full              // only the service itself
	unreachable       // a node that does not answer
)

var levels = []string{"ample", "low", "reserve", "full", "silent"}

func (l Level) String() string { return levels[min(l, unreachable)] }

// MarshalText implements encoding.TextMarshaler.
func (l Level) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An unknown word, from a later version, refuses
// no writes.
func (l *Level) UnmarshalText(text []byte) error {
	*l = Level(max(0, slices.Index(levels[:unreachable], string(text))))
	return nil
}

// Disk is a file system's size and free space. A size of 0 means that it does not know.
type Disk struct {
	Free uint64 `json:"free_bytes"`
	Size uint64 `json:"size_bytes"`
}

// Limits are the bytes that should be free; 0 turns a limit off. On a small disk a part of its size
// counts instead, so that the disk can be used at all.
type Limits struct{ Warning, Reserve uint64 }

// Largest parts of a disk that the limits may take, and the part of the reserve that is only for
// the service. That is some megabytes, for signatures of a kilobyte or two.
const (
	warningDivisor = 10
	reserveDivisor = 50
	fullDivisor    = 8
)

func (l Limits) reserveBytes(d Disk) uint64 { return min(l.Reserve, d.Size/reserveDivisor) }

// Level returns how full a disk is.
func (l Limits) Level(d Disk) Level {
	reserve := l.reserveBytes(d)
	switch {
	case d.Size == 0:
		return Ample
	case d.Free < reserve/fullDivisor:
		return Full
	case d.Free < reserve:
		return Reserve
	case d.Free < min(l.Warning, d.Size/warningDivisor):
		return Low
	}
	return Ample
}

// levelWithHysteresis returns the level after another one. The level improves only with an eighth
// more free space than the limit, so that a disk at a limit does not switch all the time.
func (l Limits) levelWithHysteresis(before Level, d Disk) Level {
	now := l.Level(d)
	if now < before {
		d.Free -= d.Free / 8
		now = min(before, l.Level(d))
	}
	return now
}

// majorityLevel returns the best level for which more than half of some nodes have that level or a
// better one.
func majorityLevel(nodes []Level) Level {
	if len(nodes) == 0 {
		return Ample
	}
	slices.Sort(nodes)
	return nodes[len(nodes)/2]
}
