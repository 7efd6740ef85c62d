// Package consensus is the replicated log of the node: it sequences transactions, signs them in
// segments, makes them durable, and says what is committed.
//
// Replica runs the deterministic core of package core. It has the lock under which the core runs,
// and carries out the core's requests. Callers sequence on their own goroutines, under the lock.
// They encode, encrypt and hash their transactions outside of it.
//
// Goroutines, all started by Start and ended by Stop or by a fatal error:
//
//   - "consensus-clock" owns the ticker and the timer of adaptive signing.
//   - "consensus-signer" takes one root at a time, signs it with the node's key
//     and seals the signature transaction. It owns the SignJob meanwhile.
//   - "consensus-cosigner" makes the service's signature over the same root, at
//     the same time.
//   - "consensus-append" owns the ledger files: it writes, syncs, rolls back and
//     completes them. It also acknowledges appends. On a single node that commits
//     a segment, so this goroutine wakes the clients that wait.
//   - "consensus-notify" calls the functions registered with OnCommit, OnGroup and
//     OnSnapshotDue, so that a slow one delays no commit.
//   - "consensus-log" logs changes of the role and of the health.
//
// And with a Transport:
//
//   - "consensus-send" gives messages for peers to the transport.
//   - "consensus-verify", a few of them, check signatures that another node made.
//   - "consensus-read" reads entries from the ledger files for peers that lag.
//   - "consensus-fetch" fetches entries that this node lacks and that are no longer in
//     the leader's log.
//
// Receive runs on the goroutine of the channel that a message came through. Nothing waits for a
// file or for the log under the lock, or on the goroutine of the clock.
//
// Trust: ledger directories are not trusted, neither this node's nor a peer's. Entries read from
// them only go to receivers that verify them. The attestation of a peer gives it limited trust, but
// everything it sends is checked before it has an effect.
package consensus
