// former.go finds in a ledger the members who left.

package founding

import (
	"context"
	"maps"
	"slices"
	"time"

	govaction "concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
)

// Leaver is a member as it was when it left.
type Leaver struct {
	organisation.Organisation
	Cert string
	Why  organisation.Why
	// Left is the time in the deciding request, by its signer's clock.
	Left time.Time
}

// leaverSearch has the members, and what each open proposal would do to whom.
type leaverSearch struct {
	present, left map[string]Leaver
	intents       map[string]map[string]organisation.Why // by proposal, and by member
}

// FindLeavers returns the members who left a ledger and did not come back, in the order of their
// ids. It verifies nothing.
func FindLeavers(ctx context.Context, from source) (list []Leaver, err error) {
	s := newLeaverSearch()
	_, err = findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		s.apply(e.Public.Writes)
		return false, nil
	})
	for _, id := range slices.Sorted(maps.Keys(s.left)) {
		list = append(list, s.left[id])
	}
	return list, err
}

func newLeaverSearch() *leaverSearch {
	return &leaverSearch{
		map[string]Leaver{}, map[string]Leaver{}, map[string]map[string]organisation.Why{},
	}
}

func (s *leaverSearch) apply(ws ledger.WriteSet) {
	for id, text := range rawRows(ws, tables.ProposalsTable) {
		s.intents[id] = readIntents(text)
	}
	reasons := map[string]organisation.Why{}
	infos, _ := decodeRows[tables.ProposalInfo](ws, tables.ProposalsInfoTable) // else "removed"
	for id, info := range infos {
		if info.State == tables.Accepted {
			maps.Copy(reasons, s.intents[id])
		}
		if info.State != tables.Open {
			delete(s.intents, id)
		}
	}
	certs, _ := ws.Map(tables.MembersCerts)
	for _, id := range certs.Removes {
		if m, was := s.present[string(id)]; was {
			m.Why, m.Left = organisation.Removed, requestTime(ws)
			if why, stated := reasons[m.MemberID]; stated {
				m.Why = why
			}
			s.left[m.MemberID] = m
			delete(s.present, m.MemberID)
		}
	}
	s.readMembers(ws)
}

func (s *leaverSearch) readMembers(ws ledger.WriteSet) {
	recoveryKeys := rawRows(ws, tables.MembersEncryption)
	for id, cert := range rawRows(ws, tables.MembersCerts) {
		s.present[id] = Leaver{
			Organisation: organisation.Organisation{
				MemberID: id, RecoveryKey: string(recoveryKeys[id]),
			},
			Cert: string(firstCert(string(cert))),
		}
		delete(s.left, id)
	}
	for id, row := range rawRows(ws, tables.MembersInfo) {
		var info tables.MemberInfo
		if m, known := s.present[id]; known && jsondoc.Unmarshal(row, &info) == nil {
			key := m.RecoveryKey
			m.Organisation = organisation.FromMember(id, info.MemberData)
			m.RecoveryKey = key
			s.present[id] = m
		}
	}
}

// readIntents returns whom a proposal expels, and whose keys it replaces.
func readIntents(text []byte) map[string]organisation.Why {
	intents := map[string]organisation.Why{}
	p, _ := govaction.ParseProposal(text) // a text that is not JSON has no actions
	for _, a := range p.Actions {
		field, why := "member_id", organisation.Expelled
		name, _ := a.Name()
		if name == govaction.Admission {
			field, why = "replaces", organisation.Replaced
		} else if name != govaction.Expulsion {
			continue
		}
		id, _ := a.Args().Get(field).Str()
		intents[govaction.PlainID(id)] = why
	}
	return intents
}

// requestTime returns the time in the signed request of an entry, or else the start of 1970.
func requestTime(ws ledger.WriteSet) time.Time {
	requests, _ := decodeRows[[]byte](ws, tables.CoseHistoryTable)
	for _, request := range requests {
		if m, err := cose.ParseGov(request); err == nil {
			return time.Unix(int64(m.CreatedAt), 0).UTC()
		}
	}
	return time.Unix(0, 0).UTC()
}
