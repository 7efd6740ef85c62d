package follow

import "concordat/node/tools/follow/internal/core"

// ErrRefused: something is not what the service signed, or not what this follower verified.
var ErrRefused = core.ErrRefused

// Fault is what a source did wrong. It has a Kind, a Text of one line that is safe to print, and
// the source's own unverified Entry if it differs or drops. It is an ErrRefused, unless it may pass
// by itself.
type Fault = core.Fault

// FaultKind tells what is wrong with a source.
type FaultKind = core.FaultKind

// The kinds of faults.
const (
	// Unreachable: it does not respond, or responds with an error.
	Unreachable = core.Unreachable
	// Stalls: it does not send what it says that it has.
	Stalls = core.Stalls
	// Lies: it sent what the service did not sign, or a recovery with a false record of votes.
	Lies = core.Lies
	// Foreign: it has the ledger of another service.
	Foreign = core.Foreign
	// Differs: it has another transaction than the one that the follower verified.
	Differs = core.Differs
	// Undecided: it has a recovery that members have not opened.
	Undecided = core.Undecided
	// Drops: it has a recovery that lacks transactions which the follower verified, or knows of.
	Drops = core.Drops
)
