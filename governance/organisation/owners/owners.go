// Package owners puts the names of organisations into sentences about nodes. The id stays beside
// the name, because logs and commands have it. The package is pure.
package owners

import (
	"slices"
	"strings"
	"unicode"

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

// AddFormer adds the operators of those who left. One whose keys were rotated has not left.
func (n Names) AddFormer(list organisation.FormerList) Names {
	for _, f := range slices.Backward(list) {
		if _, known := n[f.OperatorID]; known || f.OperatorID == "" {
			continue
		}
		n[f.OperatorID] = "former member " + f.Label()
		if list.ByMember(list.AfterRotations(f.MemberID)) == nil {
			n[f.OperatorID] = f.Label()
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
	n := Of(list).AddFormer(tables.ReadFormer(tx))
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

// findAtStart returns the name for the id of at least 8 digits with which a word begins, or "".
func (n Names) findAtStart(word string) string {
	end := strings.IndexFunc(word+" ", func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_'
	})
	if end < 8 {
		return ""
	}
	return n.find(word[:end])
}

// Label turns each "node 1a2b3c4d" of a sentence into "bob's node 1a2b3c4d", and does the same for
// seats and operators.
func (n Names) Label(sentence string) string {
	words := strings.Split(sentence, " ")
	isUnnamed := func(i int, nouns ...string) bool {
		return i >= 0 && slices.Contains(nouns, words[i]) &&
			(i == 0 || !strings.HasSuffix(words[i-1], "'s"))
	}
	for i := 1; i < len(words); i++ {
		switch name := n.findAtStart(words[i]); {
		case name == "":
		case strings.HasSuffix(words[i-1], "…"): // the id before it in a list
			words[i] = "and " + name + "'s node " + words[i]
		case words[i-1] == "of" && isUnnamed(i-2, "seat"):
			words[i] = name + "'s node " + words[i]
		case isUnnamed(i-1, "node", "operator", "seat"):
			words[i-1] = name + "'s " + words[i-1]
		}
	}
	return strings.Join(words, " ")
}
