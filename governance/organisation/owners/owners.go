// Package owners puts the names of organisations into sentences about nodes. The id stays beside
// the name, because logs and commands have it. The package is pure.
package owners

import (
	"regexp"
	"strings"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// Names has an organisation's name by the id of a node, a seat or an operator. It is "" for one
// without an owner, so that a stranger whose id begins like another's borrows no name.
type Names map[string]string

// Of returns the names of the operators. Add supplies the nodes.
func Of(list organisation.List) Names {
	n := Names{}
	for _, o := range list {
		if list.ByOperator(o.OperatorID) != nil && list.ByName(o.Name) != nil {
			n[o.OperatorID] = o.Name
		}
	}
	return n
}

// Add notes the operator of a node or a seat.
func (n Names) Add(id, operator string) {
	name := n[operator]
	n[id] = name
	if operator != "" {
		n[operator] = name
	}
}

// Read returns the names in a state.
func Read(tx *kv.Tx) Names {
	var list organisation.List
	tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
		list = append(list, organisation.FromMember(id, m.MemberData))
	})
	n := Of(list)
	if len(n) > 0 {
		tables.Nodes.EachReadable(tx, func(id string, row tables.NodeInfo) {
			n.Add(id, row.Operator)
		})
		tables.VacantSeats.EachReadable(tx, func(id string, s tables.VacantSeat) {
			n.Add(id, s.Operator)
		})
	}
	return n
}

// find returns the name for the only id with a prefix, or "".
func (n Names) find(prefix string) (name string) {
	matches := 0
	for id, owner := range n {
		if strings.HasPrefix(id, prefix) {
			name, matches = owner, matches+1
		}
	}
	if matches > 1 {
		return ""
	}
	return name
}

// mention matches an id after its noun, or after the ellipsis of the id before it in a list.
var mention = regexp.MustCompile(`((?:^|'s | )(?:node|operator|seat|seat of)|…) ([0-9a-f]{8,64})\b`)

// Label turns each "node 1a2b3c4d" of a sentence into "bob's node 1a2b3c4d", and does the same for
// seats and operators.
func (n Names) Label(sentence string) string {
	return mention.ReplaceAllStringFunc(sentence, func(text string) string {
		parts := mention.FindStringSubmatch(text)
		before, id := parts[1], parts[2]
		name, noun := n.find(id), strings.TrimSpace(before)
		switch {
		case name == "" || strings.HasPrefix(before, "'s"):
			return text
		case noun == "…":
			return "… and " + name + "'s node " + id
		case noun == "seat of":
			return before + " " + name + "'s node " + id
		}
		return strings.TrimSuffix(before, noun) + name + "'s " + noun + " " + id
	})
}
