// Package sourceplan decides how a follower uses its sources: which one is read next and for how
// long, what a probe requests, which fault each source has, and where a lookahead sets its
// waypoints.
//
// It takes events and the time, and returns decisions. It has no clock, randomness, file, socket,
// lock or goroutine, and verifies nothing. Package follow does the I/O and the audit, and reports
// the results. A seeded test does the same with simulated sources.
//
// A probe asks a source for its Claim, and now and then compares the source with the copy. All
// sources are probed all the time. A read fetches entries into the copy, from one source at a time.
// The head is the newest verified signature.
//
// # The own node
//
// While a node of the follower's organisation is ready and keeps up, only that one is read, and the
// links between sites carry only probes. It keeps up while the head reaches what others claimed
// within LagTimeout. Each verified byte adds the time that it takes at minRate, so a node behind a
// slow link keeps up too: the follower would share that link. Otherwise all sources are read in
// turn, until the own node has what the copy had a short time ago. See preference.
//
// # States of a Source
//
//	unprobed     no probe has ended yet
//	excluded     the last probe found a fault (ProbeFault)
//	ready        Scheduler.Next may choose it; it takes ready sources round-robin
//	being read   until the source fails, or Read.Tick ends the read
//	backing off  a read ended with a fault (ReadFault) a short time ago
//
// # Transitions
//
//	any         -> excluded     a probe finds a fault; a read ends at its next tick
//	unprobed    -> ready        a probe finds none
//	excluded    -> ready        a probe finds none, and no backoff is left
//	ready       -> being read   Scheduler.Next
//	being read  -> ready        a round ends, and another source claims more than the head (if bytes
//	                            flow, only after the turn timeout); or the follower leaves its
//	                            own node or returns to it; or
//	                            a source has a Drops fault, on which the follower may have to act
//	being read  -> backing off  it fails, or withholds what it claims for a round (Stalls)
//	backing off -> ready        the backoff has passed; each fault doubles it until a delivery
//	any         -> unprobed     the organisation accepts a loss (Source.Reset)
//
// ReadFault outlasts the backoff. It clears when the source delivers entries that are stored. A
// transient one (Unreachable, Stalls) also clears when the source claims nothing after the head.
// Any other also clears when probes have rechecked the entries among which it occurred; see Probe.
//
// # Invariants
//
//  1. Only a ready source is read.
//  2. A transient fault never replaces a ReadFault that is an ErrRefused, and failed requests never
//     clear one. So a timeout cannot erase a forged entry from the status.
//  3. A recheck clears only the ReadFault that the source had when the probe began.
//  4. A source is not blamed for a stall while the follower's own disk is slow or blocked.
//  5. One honest source that delivers within MinStallTimeout suffices, whatever the others do: once
//     it claims more than the head, each other source is read for at most two short rounds. A
//     slower one suffices while the others send nothing, because the stall timeout then grows.
//     A source whose bytes flow is read for a turn instead, and the own node while it keeps up.
//  6. A source that is honest again loses its fault, even if it is never read again.
//
// A source that feeds a lookahead for ever can starve an honest one that is slower than
// MinStallTimeout. It has no fault, so it shortens the other's rounds and resets the stall timeout.
// Until its route is proven, it cannot be told from an honest source with a long recovery.
package sourceplan
