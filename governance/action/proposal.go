package action

import "concordat/ledger/base/jsondoc"

// Proposal is the text of a proposal, as the constitution's JSON.parse reads it: a member with
// another spelling is another member, and of two with one name the last one counts.
type Proposal struct {
	Doc jsondoc.Value // the whole text
	// HasActionList reports whether "actions" is an array, as the default constitution demands.
	HasActionList bool
	Actions       []Proposed
}

// Proposed is one element of a proposal's "actions". It may be any JSON value.
type Proposed struct{ JSON jsondoc.Value }

// Name returns the name of the action, and whether it has one that is a string.
func (p Proposed) Name() (string, bool) { return p.JSON.Get("name").Str() }

// Args returns the arguments of the action, or null if it has none.
func (p Proposed) Args() jsondoc.Value { return p.JSON.Get("args") }

// ParseProposal parses the text of a proposal. If that is not JSON, it returns the zero Proposal
// and an error. JSON of another form is no error, because the service may have another
// constitution.
func ParseProposal(text []byte) (Proposal, error) {
	doc, err := jsondoc.Parse(text)
	if err != nil {
		return Proposal{}, err
	}
	list := doc.Get("actions")
	actions := make([]Proposed, len(list.Items()))
	for i, item := range list.Items() {
		actions[i] = Proposed{item}
	}
	return Proposal{Doc: doc, HasActionList: list.Kind() == jsondoc.Array, Actions: actions}, nil
}
