package preview

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// probeActions are the actions on which the constitution is asked whether one member is enough.
// Rules for operators name actions, so a member whose row changes is tried with each. Others are
// tried with the first.
var probeActions = []string{
	"set_constitution", "set_member", "set_js_app", "set_user", "set_recovery_threshold",
	"transition_node_to_trusted", "remove_node",
}

// soloPower is an action that one member could have accepted without any other.
type soloPower struct{ member, action string }

// checkSoloDeciders checks a new constitution, and warns of members who could decide alone
// afterwards and cannot today. It takes the proposal's writes back, so it must be the last check.
func (r *dryRun) checkSoloDeciders(after *stateSummary) error {
	c := compareWithWrites(r.Tx)
	gained, err := r.filterHeldPowers(candidatePowers(c, after))
	names := map[string]string{}
	for _, p := range gained {
		names[p.member] = c.formatMember(p.member)
	}
	if err == nil {
		err = r.checkNewConstitution(after)
	}
	if err != nil || len(gained) == 0 {
		return err
	}
	revertWrites(r.Tx)
	had, err := r.filterHeldPowers(gained)
	for _, member := range sortedKeys(names) {
		var actions []string
		for _, p := range gained {
			if p.member == member && !slices.Contains(had, p) {
				actions = append(actions, p.action)
			}
		}
		if len(actions) > 0 {
			r.warn(DecidesAlone,
				"Member %s could decide alone, without the vote of any other: the constitution would accept %s.", names[member], strings.Join(actions, ", "))
		}
	}
	return err
}

// candidatePowers returns the powers that the proposal may give, for at most MaxVoters members:
// those whose rows change first.
func candidatePowers(c *stateComparison, after *stateSummary) (list []soloPower) {
	if !c.changesVoting() {
		return nil
	}
	var changed, others []string
	for _, id := range sortedKeys(after.members) {
		if c.isChanged(tables.MembersInfo, id) || c.isChanged(tables.MembersEncryption, id) {
			changed = append(changed, id)
		} else if after.members[id].Status == tables.MemberActive {
			others = append(others, id)
		}
	}
	for i, id := range slices.Concat(changed, others)[:min(len(changed)+len(others), MaxVoters)] {
		actions := probeActions
		if i >= len(changed) {
			actions = probeActions[:1]
		}
		for _, name := range actions {
			list = append(list, soloPower{id, name})
		}
	}
	return list
}

// changesVoting reports whether a table changes by which constitutions weigh votes: one about
// members, or one of the constitution's own.
func (c *stateComparison) changesVoting() bool {
	for table := range c.changes {
		if _, known := tables.Find(table); !known || table == tables.MembersInfo ||
			table == tables.MembersEncryption || table == tables.Constitution {
			return true
		}
	}
	return false
}

// filterHeldPowers returns those of the powers that members have in the present state of the
// transaction.
func (r *dryRun) filterHeldPowers(powers []soloPower) (held []soloPower, err error) {
	for _, p := range powers {
		if !tables.Bytes(tables.Members).Has(r.Tx, p.member) {
			continue
		}
		alone, err := r.acceptsAlone(p)
		if err != nil {
			return nil, err
		}
		if alone {
			held = append(held, p)
		}
	}
	return held, nil
}

// acceptsAlone asks the constitution about a proposal of the member, with only its own yes. A
// member becomes active without a vote, so it counts as active.
func (r *dryRun) acceptsAlone(p soloPower) (bool, error) {
	defer activateTemporarily(r.Tx, p.member)()
	text := `{"actions":[{"name":"` + p.action + `","args":{}}]}`
	digest := sha256.Sum256([]byte(text + r.p.ID))
	probe := &governance.Proposal{ID: hex.EncodeToString(digest[:]), Info: tables.ProposalInfo{
		ProposerID: p.member, State: tables.Open, Ballots: map[string]string{p.member: yesBallot},
	}}
	tables.Proposals.Put(r.Tx, probe.ID, []byte(text))
	defer tables.Proposals.Delete(r.Tx, probe.ID)
	defer tables.ProposalsInfo.Delete(r.Tx, probe.ID)
	if err := tables.ProposalsInfo.Put(r.Tx, probe.ID, probe.Info); err != nil {
		return false, err
	}
	state, err := r.Resolve(r.ctx, probe, text, map[string]bool{p.member: true})
	_, err = splitRefusal(err) // a constitution that throws accepts nothing
	return state == tables.Accepted, err
}

// revertWrites gives every row that tx wrote its earlier value.
func revertWrites(tx *kv.Tx) {
	for table, keys := range compareWithWrites(tx).changes {
		m := tx.Map(table)
		for key := range keys {
			if value, existed := m.Before([]byte(key)); existed {
				m.Put([]byte(key), value)
			} else {
				m.Delete([]byte(key))
			}
		}
	}
}
