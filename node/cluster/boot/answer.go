// answer.go has what a node tells other nodes and its operator about its boot.

package boot

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"unicode"

	"concordat/ledger"
	"concordat/node/cluster/recovery/lineage"
)

// Path is where a node serves its Answer: without TLS until it has a certificate.
const Path = "/node/boot"

// Phase is a step of a boot.
type Phase string

// The phases. A restart inside the process leads from each of them to Reading.
const (
	Reading   Phase = "reading"   // it reads its disk
	Waiting   Phase = "waiting"   // it is in no service
	Joining   Phase = "joining"   // it asks to join, or fetches the ledger
	Founded   Phase = "founded"   // its service was never opened
	Successor Phase = "successor" // it begins a successor, or is a node of one
	Unsealing Phase = "unsealing" // its successor has begun to open
	Open      Phase = "open"
)

var phases = []Phase{Reading, Waiting, Joining, Founded, Successor, Unsealing, Open}

// Position is the end of a ledger: its newest opened service, and the last signature of that. The
// zero Position is none.
type Position struct {
	Recoveries uint64       `json:"recovery_count"`
	Service    string       `json:"service"` // the id of its key
	View       ledger.View  `json:"view"`
	Seqno      ledger.Seqno `json:"seqno"`
}

// IsZero reports whether there is no position.
func (p Position) IsZero() bool { return p == Position{} }

// After reports whether p is later than o. The view counts before the seqno, because a primary that
// was voted out may have gone on signing.
func (p Position) After(o Position) bool {
	return cmp.Or(cmp.Compare(p.Recoveries, o.Recoveries), cmp.Compare(p.View, o.View),
		cmp.Compare(p.Seqno, o.Seqno)) > 0
}

// isComparable reports whether two positions can be of one history. Two services with the same
// number of recoveries cannot.
func (p Position) isComparable(o Position) bool {
	return !p.IsZero() && !o.IsZero() && (p.Recoveries != o.Recoveries || p.Service == o.Service)
}

// Answer is what a node says about itself. It is not authenticated.
type Answer struct {
	Node  string `json:"node_id"`
	Phase Phase  `json:"phase"`
	// WaitingFor says in one sentence why the node is not part of an open service with a primary.
	WaitingFor string `json:"waiting_for,omitempty"`
	// Time is its clock, in seconds since 1970. Hears has the ids of the nodes that answered its
	// last poll. Only a node with command.type Auto tells them.
	Time  int64    `json:"time,omitempty"`
	Hears []string `json:"hears,omitempty"`

	// Position is what a waiting node can begin a successor from, or what its successor continues.
	Position Position `json:"position,omitzero"`
	// Floor is the earliest position whose successor a waiting node joins. Without one it joins
	// none.
	Floor Position `json:"floor,omitzero"`
	// Sealed: its machine has sealed the newest secret of Position.
	Sealed bool `json:"sealed,omitempty"`
	// Unopened describes the ledger of a waiting node, if that shows no opening.
	Unopened Unopened `json:"unopened,omitzero"`

	// Service is the id of the key of the service that it joins or is part of. ServiceCert (PEM)
	// and Recoveries are there once it is part of it.
	Service     string `json:"service,omitempty"`
	ServiceCert string `json:"service_certificate,omitempty"`
	Recoveries  uint64 `json:"recovery_count"`
	// Attempt is the row of tables.FoundingAttempt in that service.
	Attempt uint64 `json:"founding_attempt,omitempty"`
	// HasPrimary: it knows a primary with a working quorum.
	HasPrimary bool `json:"has_primary"`
	// Stuck: the folder of its ledger hangs, or it is among the causes why its primary lacks a
	// working quorum. It would be of no use to a successor.
	Stuck bool `json:"stuck,omitempty"`
	// Idle: it joins, and has lately fetched nothing, or nothing since an attempt that failed.
	Idle bool `json:"idle,omitempty"`
	// Retired: it has left the group of that service, and so knows nothing of its present.
	Retired bool `json:"retired,omitempty"`
	// HasQuorum: its successor has a quorum of seats.
	HasQuorum bool   `json:"has_quorum"`
	Offer     *Offer `json:"offer,omitempty"`

	// Only a node that recovers without members tells these. It waits with a Position, although it
	// has begun a successor, whose key is Service.
	Ballot Ballot        `json:"ballot,omitzero"`
	Known  lineage.Known `json:"lineage,omitzero"`
}

// Unopened is a ledger whose service has yet to open.
type Unopened struct {
	Service string `json:"service"` // the id of its key
	Voters  int    `json:"voters"`
	// HasAllSeats: the node of each organisation has joined, so members may have voted.
	HasAllSeats bool `json:"has_all_seats"`
	// HasEnded: by the node's last poll, no other disk has the opening.
	HasEnded bool `json:"has_ended"`
}

// Offer lets another node verify a successor. A node makes one only if it knows that its own code
// began the successor, and that the service before would have accepted that code.
type Offer struct {
	// Evidence is about the node's key, as attest.MarshalExtension encodes it.
	Evidence []byte `json:"evidence"`
	// Endorsement is the authority's certificate for the service before (PEM), if there is one.
	Endorsement string `json:"ca_endorsement,omitempty"`
}

// maxAnswer bounds an answer, in bytes. Without an offer it has about a kilobyte.
const maxAnswer = 256 << 10

// maxNodeID bounds an id, in bytes. A node repeats those of others in its own answer.
const maxNodeID = 64

// ParseAnswer parses an answer.
func ParseAnswer(body []byte) (a Answer, err error) {
	if len(body) > maxAnswer {
		return a, fmt.Errorf("the answer about a boot is over %d bytes", maxAnswer)
	}
	if err := json.Unmarshal(body, &a); err != nil {
		return Answer{}, err
	}
	if a.Node == "" || !slices.Contains(phases, a.Phase) {
		return Answer{}, errors.New("the answer about a boot names no node, or no known phase")
	}
	if len(a.Node) > maxNodeID {
		return Answer{}, errors.New("the answer about a boot has a node id that is too long")
	}
	if b := &a.Ballot; a.hasBallot() && !isAddress(b.Address) || !b.isValid() {
		return Answer{}, errors.New("the answer about a boot names nodes by what is no address")
	}
	if len(a.Known.Services) > lineage.Max {
		return Answer{}, errTooManyServices
	}
	return a, nil
}

var errTooManyServices = errors.New("the answer names too many services")

// maxAddress bounds an address in an answer, in bytes. Such an address is logged and stored.
const maxAddress = 300

func isAddress(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil && len(address) <= maxAddress &&
		!strings.ContainsFunc(address, func(r rune) bool { return !unicode.IsPrint(r) })
}

// hears reports whether the node reaches another one, or does not tell.
func (a *Answer) hears(node string) bool { return a.Time == 0 || slices.Contains(a.Hears, node) }

// isRunning reports whether the node takes part in the consensus of a service, or is about to.
func (a *Answer) isRunning() bool {
	return !a.Retired && (a.Phase == Founded || a.Phase == Open || a.isSuccessor())
}

func (a *Answer) isSuccessor() bool { return a.Phase == Successor || a.Phase == Unsealing }

// isServing reports whether the node's service is open or newly founded, and has a primary.
func (a *Answer) isServing() bool { return a.isRunning() && !a.isSuccessor() && a.HasPrimary }
