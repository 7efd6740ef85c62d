package consortium

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

// Record is what a service is to know of an organisation whose member it has.
type Record struct {
	// Member is its id or name.
	Member string
	// Name is for a member whose data has none. The default is the name in its certificate.
	Name string
	// OperatorCert is PEM, or "" if it runs no node.
	OperatorCert string
}

// RecordOf returns the record in a card.
func RecordOf(card *founding.Card) Record {
	return Record{card.MemberID(), card.Name, card.OperatorCert}
}

// MissingRecords returns the steps that record those founders who are members without a record,
// from the invitation in an organisation's folder. Without one there are none. Every constitution
// has these steps.
func MissingRecords(ctx context.Context, c *client.Client, dir string) ([]Step, error) {
	cards, err := founding.ReadFoundersCards(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	return recordFounders(members, cards), nil
}

// recordFounders leaves out a founder whose record would be refused, so that no upgrade waits.
func recordFounders(members []client.MemberInfo, cards []founding.Card) (steps []Step) {
	list := roster.FromLists(members, nil)
	for _, card := range cards {
		if o := list.ByMember(card.MemberID()); o != nil && !o.Recorded {
			own, _ := Records(members, []Record{RecordOf(&card)}) // CheckRecorded names the others
			steps = append(steps, own...)
		}
	}
	return steps
}

// Records returns the steps that write records. Other data of the members stays.
func Records(members []client.MemberInfo, records []Record) ([]Step, error) {
	s := &state{members: members, list: roster.FromLists(members, nil)}
	var steps []Step
	var recorded []int
	for _, r := range records {
		i, err := s.findMember(r.Member)
		if err != nil {
			return nil, err
		}
		if slices.Contains(recorded, i) {
			return nil, refuse("%s is given twice", s.list[i].Name)
		}
		step, err := s.record(i, r)
		if err != nil {
			return nil, err
		}
		steps, recorded = append(steps, step), append(recorded, i)
	}
	for _, i := range recorded {
		o := s.list[i]
		if s.list.ByName(o.Name) == nil || o.OperatorID != "" && s.list.ByOperator(o.OperatorID) == nil {
			return nil, refuse("%s would have the name or the operator of another member: give each its own", o.Name)
		}
	}
	return steps, nil
}

// record returns the step for one member, and notes its effect.
func (s *state) record(i int, r Record) (Step, error) {
	if r.Name == "" || s.list[i].Name != "" {
		r.Name = s.nameOf(i)
	}
	if !organisation.IsName(r.Name) {
		return Step{}, refuse("%s cannot be the name of an organisation: first vote for set_member_data with --data name=NAME", action.FormatName(r.Name))
	}
	var present map[string]json.RawMessage
	if len(s.members[i].Data) > 0 && json.Unmarshal(s.members[i].Data, &present) != nil {
		return Step{}, refuse("the data of %s is no JSON object: first replace it with set_member_data", r.Name)
	}
	if field := findForeignField(&s.list[i], present); field != "" {
		return Step{}, refuse("the data of %s has a field %s of its own: first rename it with set_member_data", r.Name, field)
	}
	data := map[string]any{}
	for field, value := range present {
		data[field] = value
	}
	delete(data, organisation.OperatorCertField)
	operator := ""
	if r.OperatorCert != "" {
		var err error
		operator, err = client.MemberIDOf([]byte(r.OperatorCert))
		if err != nil {
			return Step{}, err
		}
		data[organisation.OperatorCertField] = r.OperatorCert
	}
	data[organisation.NameField], data[organisation.OperatorField] = r.Name, operator
	s.list[i].Name, s.list[i].OperatorID = r.Name, operator
	args := map[string]any{"member_id": s.members[i].ID, "member_data": data}
	return Step{"set_member_data", args}, nil
}

// findForeignField returns a field that a record would overwrite, and that is no part of one.
func findForeignField(o *organisation.Organisation, data map[string]json.RawMessage) string {
	switch {
	case o.Name == "" && data[organisation.NameField] != nil:
		return organisation.NameField
	case !o.Recorded && data[organisation.OperatorField] != nil:
		return organisation.OperatorField
	case !o.Recorded && data[organisation.OperatorCertField] != nil:
		return organisation.OperatorCertField
	}
	return ""
}

// CheckRecorded refuses a list in which a member has no record.
func CheckRecorded(members []client.MemberInfo) error {
	s := &state{members: members, list: roster.FromLists(members, nil)}
	for i, o := range s.list {
		if !o.Recorded {
			return refuse("%s has no record, and none can be made from an invitation in this folder: give its card, NAME=OPERATOR_CERT or NAME=none", action.FormatName(s.nameOf(i)))
		}
	}
	return nil
}
