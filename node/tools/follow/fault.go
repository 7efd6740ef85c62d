package follow

import "concordat/node/tools/follow/internal/sourceplan"

// ErrRefused: something is not what the service signed, or not what this follower verified.
var ErrRefused = sourceplan.ErrRefused

// Fault is what a source did wrong. It has a Kind, a Text of one line that is safe to print, and
// the source's own unverified Entry if it differs or drops. It is an ErrRefused, unless it may pass
// by itself.
type Fault = sourceplan.Fault

// FaultKind tells what is wrong with a source.
type FaultKind = sourceplan.FaultKind

// The kinds of faults.
const (
	// Unreachable: it does not respond, or responds with an error.
	Unreachable = sourceplan.Unreachable
	// Stalls: it does not send what it says that it has.
	Stalls = sourceplan.Stalls
	// Lies: it sent what the service did not sign, or a recovery with a false record of votes.
	Lies = sourceplan.Lies
	// Foreign: it has the ledger of another service.
	Foreign = sourceplan.Foreign
	// Differs: it has another transaction than the one that the follower verified.
	Differs = sourceplan.Differs
	// Undecided: it has a recovery that members have not opened.
	Undecided = sourceplan.Undecided
	// Drops: it has a recovery that lacks transactions which the follower verified, or knows of.
	Drops = sourceplan.Drops
)
