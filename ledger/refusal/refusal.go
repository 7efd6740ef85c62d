// Package refusal has the reasons why a service does not carry out a request that is correct. Every
// layer passes them on, wrapped or as they are, from consensus to the response. Only
// node/serve/http/frontend says how each is answered.
package refusal

import "errors"

// Reasons why a transaction does not become part of the ledger. Test them with errors.Is.
var (
	// ErrConflict means that another transaction wrote a key that this one read. Run it again.
	ErrConflict = errors.New("the transaction conflicts with a newer one")
	// ErrNotPrimary means that only another node can sequence the transaction.
	ErrNotPrimary = errors.New("this node is not the primary")
	// ErrStopped means that the node ends, on request or after a fatal error.
	ErrStopped = errors.New("this node is stopping")
	// ErrTooManyPending means that too many transactions wait for commit. Try again later.
	ErrTooManyPending = errors.New("too many transactions wait for commit")
	// ErrDiskFull means that the disks of a majority of the nodes are nearly full.
	ErrDiskFull = errors.New("the disks of the service's nodes are nearly full")
	// ErrReconfiguring means that another change of the nodes is under way. Run the transaction
	// again a little later.
	ErrReconfiguring = errors.New("another change of the nodes is under way")
	// ErrWouldStall is wrapped for a change of the nodes after which no majority would work.
	// Nothing could then be committed any more, not even another change.
	ErrWouldStall = errors.New("this change would stop the service")
	// ErrInvalid means that the transaction was rolled back and will never be committed.
	ErrInvalid = errors.New("the transaction was rolled back")
)

// ErrNoKeyring means that this node can neither seal nor open erasable values now: it has not
// loaded the keyring, or it knows no primary and so may have missed an erasure.
var ErrNoKeyring = errors.New("this node cannot use the keyring of erasable data now: try again, and run `concordat status` if that lasts")

// ErrNotSent is wrapped if a request certainly did not reach the other node that should carry it
// out.
var ErrNotSent = errors.New("the other node could not be reached")

// ErrTooLargeToForward means that a request does not fit the channel from a backup to the primary.
var ErrTooLargeToForward = errors.New("the request is too large to be forwarded")

// CodeServiceClosed is the code and the challenge of the 401 that asks for the key of a reader.
const CodeServiceClosed = "ServiceClosed"

// ServiceClosedMessage is known to clients too, since the response to HEAD has no body.
const ServiceClosedMessage = "This service is closed to strangers: present the key of a member, follower or operator, or one that members have admitted with set_reader. Commands take its file from --reader-key or CONCORDAT_READER_KEY."
