// election.go has the two keys of CCF for a recovery without members. CCF renamed
// command.recover.self_healing_open to sealing_recovery, and both mean the same election here.

package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"time"
)

// SelfHealing lets a node reopen the service without members, if they allowed that.
type SelfHealing struct {
	Addresses []string  `key:"addresses,required"` // of all nodes that recover, this one included
	Retry     *Duration `key:"retry_timeout"`
	Failover  *Duration `key:"failover_timeout"`
	// Concordat's own: continue with the nodes that answer, even if they are no majority.
	Minority bool `key:"without_majority"`
}

// SealingRecovery makes a node seal its ledger secrets. With a Protocol it is also SelfHealing.
type SealingRecovery struct {
	Location Location          `key:"location,required"`
	Protocol *DecisionProtocol `key:"recovery_decision_protocol" commands:"Recover"`
}

// Location names a node, and its published RPC address.
type Location struct {
	Name    string `key:"name,required"`
	Address string `key:"address,required"`
}

// DecisionProtocol has the nodes that recover a service, and how long they wait for each other.
type DecisionProtocol struct {
	Expected []Location `key:"expected_locations,required"`
	Retry    *Duration  `key:"message_retry_timeout"`
	Failover *Duration  `key:"failover_timeout"`
}

// Election is what either key says.
type Election struct {
	Addresses []string
	// Own has the addresses of which one must be this node's, and OwnKey is the key that has them.
	Own    []string
	OwnKey string

	Retry, Failover time.Duration
	Minority        bool
}

const (
	selfHealingKey = "command.recover.self_healing_open"
	protocolKey    = "sealing_recovery.recovery_decision_protocol"

	// CCF's defaults.
	defaultElectionRetry    = 100 * time.Millisecond
	defaultElectionFailover = 2 * time.Second
)

// Election returns nil unless the node recovers a service, and may reopen it without members.
func (n *Node) Election() *Election {
	if n.Command.Type != "Recover" {
		return nil
	}
	if s := n.Command.Recover.SelfHealing; s != nil {
		e := newElection(s.Retry, s.Failover)
		e.Addresses, e.Minority = s.Addresses, s.Minority
		e.Own, e.OwnKey = s.Addresses, selfHealingKey+".addresses"
		return e
	}
	p := n.Sealing.protocol()
	if p == nil {
		return nil
	}
	e := newElection(p.Retry, p.Failover)
	e.Own, e.OwnKey = []string{n.Sealing.Location.Address}, "sealing_recovery.location.address"
	for _, l := range p.Expected {
		e.Addresses = append(e.Addresses, l.Address)
	}
	return e
}

func newElection(retry, failover *Duration) *Election {
	const never = math.MaxInt64 // CCF's meaning of 0
	return &Election{
		Retry:    cmp.Or(retry, &Duration{defaultElectionRetry}).Duration,
		Failover: cmp.Or(cmp.Or(failover, &Duration{defaultElectionFailover}).Duration, never),
	}
}

func (s *SealingRecovery) protocol() *DecisionProtocol {
	if s == nil {
		return nil
	}
	return s.Protocol
}

// defaultSealedFolders gives sealing_recovery its folders. CCF keeps sealed secrets in the ledger,
// so its files name none.
func (n *Node) defaultSealedFolders() {
	if n.Sealing == nil {
		return
	}
	beside := filepath.Join(filepath.Dir(filepath.Clean(n.Ledger.Directory)), "sealed")
	n.Output.Sealed = cmp.Or(n.Output.Sealed, beside)
	n.Command.Recover.PreviousSealed = cmp.Or(n.Command.Recover.PreviousSealed, n.Output.Sealed)
}

// validateElection is for a node with command.type Recover.
func (n *Node) validateElection() error {
	e, s := n.Election(), n.Command.Recover.SelfHealing
	addressKey, retryKey := selfHealingKey+".addresses[%d]", selfHealingKey+".retry_timeout"
	switch {
	case e == nil:
		return nil
	case s == nil:
		addressKey = protocolKey + ".expected_locations[%d].address"
		retryKey = protocolKey + ".message_retry_timeout"
		if err := n.Sealing.validateLocations(); err != nil {
			return err
		}
	case n.Sealing.protocol() != nil:
		return errors.New(selfHealingKey + ": " + protocolKey + " is its newer name: leave one of the two out")
	case n.Command.Recover.PreviousSealed == "":
		return errors.New(selfHealingKey + ": needs command.recover.previous_sealed_ledger_secret_location: without members only a sealed ledger secret leads to the private ledger")
	case len(s.Addresses) == 0:
		return errors.New(selfHealingKey + ".addresses: name the RPC addresses of all nodes that recover the service, this one's too")
	case s.Minority && s.Failover != nil && s.Failover.Duration == 0:
		return errors.New(selfHealingKey + ".without_majority: with failover_timeout 0 the node waits for all others: set a time, or leave this key out")
	}
	for i, address := range e.Addresses {
		if err := validateAddress(fmt.Sprintf(addressKey, i), address); err != nil {
			return err
		}
	}
	if e.Retry < minRetryInterval {
		return fmt.Errorf("%s: %s: want at least %s (a bare number counts microseconds)", retryKey, e.Retry, minRetryInterval)
	}
	return nil
}

// validateLocations demands that each name stands for one address, since votes name addresses.
func (s *SealingRecovery) validateLocations() error {
	const at = protocolKey + ".expected_locations"
	list := s.Protocol.Expected
	for i, l := range list {
		if slices.ContainsFunc(list[:i], func(o Location) bool {
			return o.Name == l.Name || o.Address == l.Address
		}) {
			return fmt.Errorf("%s[%d]: an earlier location has this name or address: list each node once", at, i)
		}
	}
	if !slices.Contains(list, s.Location) {
		return errors.New(at + ": sealing_recovery.location is not among them: add it, with the same name and address")
	}
	return nil
}
