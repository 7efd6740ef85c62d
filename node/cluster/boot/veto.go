// veto.go keeps a recovery without members from reopening an older service. A quorum says nothing
// about a service that members opened meanwhile on fewer machines, and no follower is asked. So an
// unverified claim does block here: a false one only leaves the decision to the members.

package boot

import (
	"cmp"
	"fmt"

	"concordat/node/cluster/recovery/lineage"
)

// Veto is evidence of a service that the ledger here lacks. A node that has one neither votes nor
// goes on. The zero Veto is none.
type Veto struct {
	// Address is the node that showed the service.
	Address string `json:"address"`
	// Opened is false if the service was about to open, or a node was told to join it. Such a veto
	// ends when that node has read its ledger, and shows no such service. Any other one stays.
	Opened bool `json:"opened"`
}

// ShownVeto is a node's veto as GET /node/network shows it. So a veto also passes between nodes
// that cannot read each other's ballots: one may not serve Path, or run the previous release.
type ShownVeto struct {
	// Service is the id of the key of the service that the node recovers.
	Service string `json:"service"`
	Veto    Veto   `json:"veto"`
}

// ShowVeto returns the veto in an answer, nil if it has none.
func (a *Answer) ShowVeto() *ShownVeto {
	if a.Ballot.Veto == (Veto{}) {
		return nil
	}
	return &ShownVeto{Service: a.Position.Service, Veto: a.Ballot.Veto}
}

func (v Veto) advice() string {
	if v.Opened {
		return fmt.Sprintf("%s showed a service that was opened, and the ledger here lacks it: recover from the ledger of that service, and then start this node with command Join", v.Address)
	}
	return fmt.Sprintf("%s showed a service that may have been opened, and the ledger here lacks it: join that service if it is open, or else start that node with command Recover", v.Address)
}

// listOthers returns the answers without what they say about the successor here. A node that joins
// it is neither a rival nor a reason for a veto.
func (v *View) listOthers() (others []Seen) {
	for _, s := range v.Seen {
		switch own := v.Self.Service; {
		case s.name() == v.Self.Address: // this node, under another name
			continue
		case s.Service == own:
			s.Answer = Answer{Node: s.Node, Phase: Successor}
		case s.Known.Named == own:
			s.Known.Named = ""
		}
		others = append(others, s)
	}
	return others
}

func (a *Answer) hasBegunToOpen() bool { return a.Phase == Unsealing || a.Phase == Open }

// continuesLedger reports whether a node opens a service that can have all of the ledger here. Only
// then may the operator be told to join it.
func (v *View) continuesLedger(s Seen) bool {
	return s.hasBegunToOpen() && !s.Known.Services.Lacks(v.Self.Lineage)
}

// vetoAgainst returns the veto that follows from what a node shows about itself.
func (s *Seen) vetoAgainst(own lineage.Lineage) Veto {
	services, named := s.Known.Services, s.Known.Named
	if own.Unrelated(services) {
		return Veto{}
	}
	isAlive := s.Phase == Open && services.Newest() == own.Newest() // the one that is recovered
	isUnknown := named != "" && !own.Has(named) && !services.Has(named)
	if opened := own.Lacks(services); opened || isUnknown || s.hasBegunToOpen() && !isAlive {
		return Veto{Address: s.name(), Opened: opened}
	}
	return Veto{}
}

// mergeVetoes returns this node's veto after a poll. It takes over those of the nodes that recover
// the same service. Of several it keeps one that stays, or else the one that it had.
func (v *View) mergeVetoes(others []Seen) (veto Veto) {
	cleared := map[string]bool{v.Self.Address: true}
	vetoes := []Veto{v.Self.Ballot.Veto}
	for _, s := range others {
		shown := s.vetoAgainst(v.Self.Lineage)
		isClear := shown == Veto{} && s.Phase != Joining
		cleared[s.Address], cleared[s.name()] = isClear, isClear
		if vetoes = append(vetoes, shown); s.Position.Service == v.Self.Position.Service {
			vetoes = append(vetoes, s.Ballot.Veto)
		}
	}
	for _, next := range vetoes {
		if next.Opened {
			return next
		}
		if !cleared[next.Address] {
			veto = cmp.Or(veto, next)
		}
	}
	return veto
}

// knowsOf reports whether a node will reopen no service from before the newest one of a ledger.
func (a *Answer) knowsOf(l lineage.Lineage) bool {
	return a.Ballot.Veto.Opened || len(a.Known.Services) > 0 && !a.Known.Services.Lacks(l)
}
