package governance_test

import (
	"slices"
	"strings"
	"testing"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// openOrganisations is an open service of alice, bob and carol, each with a record and a node.
func openOrganisations(t *testing.T) *world {
	w := openThree(t, 2)
	var actions, operators []string
	for _, name := range []string{"alice", "bob", "carol"} {
		operator := w.addPerson(name+"-operator", false).id
		w.putNodeOf(name, nodeOf(name), tables.NodeTrusted)
		operators = append(operators, operator)
		actions = append(actions, w.setData(name,
			object{"name": name, "operator_id": operator, "city": "Oslo"}))
	}
	w.acceptActions(append(actions,
		actionJSON("set_node_replacement", object{"operators": operators, "uses": 1000}))...)
	return w
}

func nodeOf(name string) string { return strings.Repeat(name[:1], 64) }

func (w *world) operatorOf(name string) string { return w.id(name + "-operator") }

func (w *world) putNodeOf(name, id string, status tables.NodeStatus) {
	w.put(func(tx *kv.Tx) {
		row, _, _ := tables.Nodes.Get(tx, nodeOf("alice"))
		row.Operator, row.Status = w.operatorOf(name), status
		row.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"` + id[:1] + `:1"}`)
		fixture.Check(w.t, tables.Nodes.Put(tx, id, row))
	})
}

func (w *world) setData(name string, data object) string {
	return actionJSON("set_member_data", object{"member_id": w.id(name), "member_data": data})
}

// admission admits a person, who is made at the first call. changes replace its arguments.
func (w *world) admission(name string, changes object) string {
	if w.people[name] == nil {
		w.addPerson(name, true)
		w.addPerson(name+"-operator", false)
	}
	args := object{
		"name": name, "cert": string(w.person(name).cert),
		"encryption_pub_key": w.person(name).encryptionKey(w.t),
		"operator_cert":      string(w.person(name + "-operator").cert),
	}
	for field, value := range changes {
		args[field] = value
	}
	return actionJSON("admit_organisation", args)
}

func (w *world) expulsion(name string) string {
	return actionJSON("expel_organisation", object{"member_id": w.id(name)})
}

// checkOperators compares whom the replacement rule names, and who has a reserved seat.
func (w *world) checkOperators(ruled, reserved string) {
	w.t.Helper()
	ids := func(names string) (list []string) {
		for name := range strings.FieldsSeq(names) {
			list = append(list, w.operatorOf(name))
		}
		slices.Sort(list)
		return list
	}
	w.put(func(tx *kv.Tx) {
		rule, _, _ := tables.ReplacingNodes.Get(tx)
		slices.Sort(rule.Operators)
		fixture.SlicesEqual(w.t, rule.Operators, ids(ruled), "the rule")
		fixture.Equal(w.t, rule.Uses, 1000)
		fixture.SlicesEqual(w.t, tables.ReservedSeats.Keys(tx), ids(reserved), "reserved seats")
	})
}

func (w *world) tryActions(actions ...string) *preview.Result {
	return w.previewText(proposalJSON(actions...), preview.Nodes{})
}

func TestTwoAdmissionsAtOnce(t *testing.T) {
	w := openOrganisations(t)
	var open []string
	for _, a := range []string{
		w.admission("dave", nil), w.admission("erin", object{"name": "Dave"}),
		w.admission("erin", nil),
	} {
		open = append(open, fixture.Must(w.proposeAndVote(proposalJSON(a), "alice"))(t).ID)
	}
	w.voteAndExpect("bob", open[0], tables.Accepted)
	fixture.Fails(t, fixture.Err(w.vote("bob", open[1], yes)), "too close")
	w.voteAndExpect("bob", open[2], tables.Accepted)
	w.checkOperators("alice bob carol dave erin", "dave erin")

	// Neither has started: two votes of three still decide, and no recovery waits for them.
	w.put(func(tx *kv.Tx) { fixture.Equal(t, len(fixture.Must(tables.InheritedSeats(tx))(t)), 3) })
	fixture.Equal(t, len(w.sharesRow(t).EncryptedShares), 3)
	w.acceptActions(w.expulsion("erin"))
	w.checkOperators("alice bob carol dave", "dave")
	w.activate(t, "dave")
	fixture.Equal(t, len(w.sharesRow(t).EncryptedShares), 4)
}

func TestRefusedAdmissionsAndExpulsions(t *testing.T) {
	w := openOrganisations(t)
	dave := func(field string, value any) string { return w.admission("dave", object{field: value}) }
	cert := func(name string) string { return string(w.person(name).cert) }
	retire := func(name string) string {
		return actionJSON("remove_node", object{"node_id": nodeOf(name)})
	}
	threshold := func(n int) string {
		return actionJSON("set_recovery_threshold", object{"recovery_threshold": n})
	}
	for _, c := range [][]string{
		{"too close", dave("name", "BOB")},
		{"too close", dave("name", "b0b")},
		{"too close", dave("name", "A-I-ice")},
		{"at most 40", dave("name", "b\u043eb")},
		{"at most 40", dave("name", "dave\n")},
		{"at most 40", dave("name", "\x1b[2J")},
		{"knows a key", dave("cert", cert("bob"))},
		{"knows a key", dave("operator_cert", cert("bob-operator"))},
		{"knows a key", dave("operator_cert", cert("dave"))},
		{"knows a key", dave("encryption_pub_key", w.person("bob").encryptionKey(t))},
		{"knows a key", w.admission("dave",
			object{"replaces": w.id("bob"), "operator_cert": cert("bob-operator")})},
		{"one certificate", dave("operator_cert", cert("dave-operator")+cert("bob"))},
		{"no member", dave("replaces", w.id("dave"))},
		{"less than recovery threshold", threshold(3), dave("replaces", w.id("bob"))},
		{"less than recovery threshold", threshold(3), w.expulsion("carol")},
		{"no trusted node", retire("alice"), retire("bob"), w.expulsion("carol")},
		{"no active member", threshold(1), w.expulsion("bob"), w.expulsion("carol"),
			w.expulsion("alice")},
		{"has no record", w.setData("bob", object{"name": "bob"}), w.expulsion("bob")},
		{"same operator", w.setData("bob", object{"name": "bob", "operator_id": w.operatorOf("carol")}),
			w.expulsion("bob")},
	} {
		r := w.tryActions(c[1:]...)
		fixture.Contains(t, r.Refusal+r.Failure, c[0])
	}
}

func TestAllKeysOfALeaverEnd(t *testing.T) {
	for _, successor := range []string{"", "dave"} {
		w := openOrganisations(t)
		w.acceptActions(actionJSON("set_user", object{"cert": string(w.person("carol").cert)}))
		w.putNodeOf("carol", nodeOf("1"), tables.NodePending)
		w.put(func(tx *kv.Tx) {
			fixture.Check(t, tables.VacantSeats.Put(tx, nodeOf("2"),
				tables.VacantSeat{Node: &tables.NodeInfo{}, Operator: w.operatorOf("carol")}))
		})
		open := fixture.Must(w.proposeNext("carol", proposalJSON(w.expulsion("bob"))))(t)
		event, secret := w.expulsion("carol"), w.latestSecret()
		if successor != "" {
			event = w.admission(successor, object{"name": "carol", "replaces": w.id("carol")})
		}
		w.acceptActions(event)

		w.checkOperators("alice bob "+successor, successor)
		fixture.Equal(t, w.latestSecret() == secret, false, "the secret stays")
		fixture.Equal(t, len(w.sharesRow(t).EncryptedShares), 2)
		w.put(func(tx *kv.Tx) {
			node, _, _ := tables.Nodes.Get(tx, nodeOf("carol"))
			fixture.Equal(t, node.Status, tables.NodeRetired)
			info, _, _ := tables.ProposalsInfo.Get(tx, open.ID)
			fixture.Equal(t, info.State, tables.Dropped)
			for table, key := range map[string]string{
				tables.MembersCerts: w.id("carol"), tables.UsersCerts: w.id("carol"),
				tables.NodesInfo: nodeOf("1"), tables.VacantSeatsTable: nodeOf("2"),
			} {
				fixture.Equal(t, tx.Map(table).Has([]byte(key)), false, table)
			}
			if successor != "" {
				member, _, _ := tables.Members.Get(tx, w.id(successor))
				fixture.Contains(t, string(member.MemberData), "Oslo")
				fixture.Equal(t, tables.ReadOrganisations(tx).ByName("carol").OperatorCert,
					string(w.person("dave-operator").cert))
			}
		})
	}
}

// A rule without operators would be for every virtual node.
func TestTheRuleEndsWithItsLastOperator(t *testing.T) {
	w := openOrganisations(t)
	w.acceptActions(
		actionJSON("set_node_replacement", object{"operators": []string{w.operatorOf("carol")}}),
		w.expulsion("carol"))
	w.put(func(tx *kv.Tx) { fixture.Equal(t, tx.Map(tables.NodesReplacement).Size(), 0) })
	checkWarnings(t, w.tryActions(w.admission("dave", nil)).Warnings, "RestartNeedsVote")
}

func TestAReservedSeatEndsByVote(t *testing.T) {
	w := openOrganisations(t)
	w.acceptActions(w.admission("dave", nil), w.admission("erin", nil))
	w.putNodeOf("dave", nodeOf("dave"), tables.NodePending)
	w.acceptActions(actionJSON("remove_node", object{"node_id": w.operatorOf("erin")}),
		actionJSON("transition_node_to_trusted",
			object{"node_id": nodeOf("dave"), "valid_from": "2026-01-01"}))
	w.checkOperators("alice bob carol dave erin", "")
}

func TestPreviewsSayWhatIsLeftBehind(t *testing.T) {
	w := openOrganisations(t)
	check := func(action, codes string, parts ...string) {
		t.Helper()
		r := w.tryActions(action)
		checkWarnings(t, r.Warnings, codes)
		fixture.Contains(t, fixture.Encode(t, []any{r.Warnings, r.Effects}), parts...)
	}
	removal := actionJSON("remove_member", object{"member_id": w.id("carol")})
	check(removal, "NoKeyToSpare OperatorStays", "gov expel carol")
	check(w.expulsion("carol"), "LeaverCanRead NoFailureLeft NoKeyToSpare", "retire carol's node",
		"one lost member key ends all votes", "2 of 2 shares")
	check(w.admission("dave", nil), "NodesWithoutVote", "Once dave has joined")
	check(actionJSON("set_member", object{"cert": string(w.person("dave").cert)}), "NoRecord")
	check(actionJSON("set_member", object{"cert": string(w.person("carol").cert)}),
		"MemberDemoted NoKeyToSpare RecordChanged")
	check(w.setData("bob", object{"city": "Rome"}), "RecordChanged", "record of bob")
	check(w.setData("bob", object{"name": "Carol", "operator_id": w.operatorOf("bob")}),
		"RecordChanged", "of another member")
	check(actionJSON("set_node_replacement",
		object{"operators": []string{w.operatorOf("alice"), w.operatorOf("carol")}}),
		"NodesWithoutVote RestartNeedsVote", "bob's node")
	w.putNodeOf("dave", nodeOf("dave"), tables.NodePending)
	check(actionJSON("transition_node_to_trusted",
		object{"node_id": nodeOf("dave"), "valid_from": "2026-01-01"}), "RestartNeedsVote")

	w.acceptActions(w.setData("carol", object{"name": "carol", "operator_id": nodeOf("9")}))
	check(w.expulsion("carol"), "NoKeyToSpare OperatorStays", "gov record")
	w.acceptActions(w.setData("carol", object{"name": "carol"}))
	check(removal, "NoKeyToSpare OperatorStays", "gov record")
	check(w.setData("carol", object{"name": "carol", "operator_id": w.operatorOf("carol")}), "",
		"recorded as carol, with what runs at c:1")
}
