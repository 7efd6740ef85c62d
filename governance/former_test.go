package governance_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"

	"concordat/governance/organisation"
	"concordat/governance/organisation/owners"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func (w *world) certOf(name string) string { return string(w.person(name).cert) }

// twinOf returns another certificate for a person's key.
func (w *world) twinOf(name string) string {
	cert, err := keys.ServiceCert(rand.Reader, w.person(name).key, "CN=twin", validity)
	fixture.Check(w.t, err)
	return string(cert)
}

// recordOperatorCert completes a record as `init service` writes it.
func (w *world) recordOperatorCert(name string) {
	w.acceptActions(w.setData(name, object{
		"name": name, "operator_id": w.operatorOf(name), "operator_cert": w.certOf(name + "-operator"),
	}))
}

func (w *world) former() (list organisation.FormerList) {
	w.put(func(tx *kv.Tx) { list = tables.ReadFormer(tx) })
	return list
}

func (w *world) threshold() (n uint64) {
	w.put(func(tx *kv.Tx) { n = rowOf(w.t, tx, tables.Config.Get).RecoveryThreshold })
	return n
}

// acceptByAll has the members vote until a proposal passes.
func (w *world) acceptByAll(members string, actions ...string) {
	w.t.Helper()
	p, err := w.proposeAndVote(proposalJSON(actions...), strings.Fields(members)...)
	fixture.Check(w.t, err)
	fixture.Equal(w.t, p.Info.State, tables.Accepted)
}

func allow(name string) string {
	return actionJSON("allow_revoked_keys", object{"organisation": name})
}

// withUnusedBit returns a public key in an encoding whose bits are shifted by one.
func (w *world) withUnusedBit(text string) string {
	var info struct {
		Algorithm asn1.RawValue
		Key       asn1.BitString
	}
	block, _ := pem.Decode([]byte(text))
	fixture.Must(asn1.Unmarshal(block.Bytes, &info))(w.t)
	key := new(big.Int).SetBytes(info.Key.Bytes)
	info.Key = asn1.BitString{Bytes: key.Lsh(key, 1).Bytes(), BitLength: info.Key.BitLength - 1}
	block.Bytes = fixture.Must(asn1.Marshal(info))(w.t)
	shifted := string(pem.EncodeToMemory(block))
	fixture.SlicesEqual(w.t, organisation.KeyDigests(shifted), organisation.KeyDigests(text))
	return shifted
}

// comebacks returns each action that would put a key of carol in force, by the kind of key.
func (w *world) comebacks() map[string][]string {
	recovery := w.person("carol").encryptionKey(w.t)
	key := fixture.Must(keys.ParseEncryptionPublicPEM([]byte(recovery)))(w.t)
	pkcs1 := pem.EncodeToMemory(&pem.Block{
		Type: "RSA PUBLIC KEY", Bytes: x509.MarshalPKCS1PublicKey(key),
	})
	erin := func(field string, value any) string { return w.admission("erin", object{field: value}) }
	withCert := func(name, cert string) string { return actionJSON(name, object{"cert": cert}) }
	w.putNodeOf("carol", nodeOf("9"), tables.NodePending)
	return map[string][]string{
		"member": {
			erin("cert", w.certOf("carol")), erin("cert", w.twinOf("carol")),
			erin("operator_cert", w.twinOf("carol")), withCert("set_member", w.twinOf("carol")),
			withCert("set_user", w.certOf("carol")),
			withCert("set_user", "text\r\n"+strings.ReplaceAll(w.twinOf("carol"), "\n", "\r\n")),
			actionJSON("renew_user", object{"user_id": w.id("user"), "cert": w.twinOf("carol")}),
		},
		"operator": {
			erin("operator_cert", w.twinOf("carol-operator")), erin("cert", w.twinOf("carol-operator")),
			w.setData("bob", object{"name": "bob", "operator_id": w.operatorOf("carol")}),
			actionJSON("set_node_replacement", object{"operators": []string{
				w.operatorOf("alice"), strings.ToUpper(w.operatorOf("carol")),
			}}),
			actionJSON("transition_node_to_trusted",
				object{"node_id": nodeOf("9"), "valid_from": "2026-01-01"}),
		},
		"recovery": {
			erin("encryption_pub_key", recovery), erin("encryption_pub_key", string(pkcs1)),
			erin("encryption_pub_key", strings.Replace(recovery, "-\n", "-\nKey-Name: carol\n\n", 1)),
			erin("encryption_pub_key", w.withUnusedBit(recovery)),
			actionJSON("set_member", object{"cert": w.certOf("bob"), "encryption_pub_key": recovery}),
		},
	}
}

func TestRevokedKeysComeBackOnlyByName(t *testing.T) {
	for _, why := range []organisation.Why{organisation.Expelled, organisation.Replaced} {
		w := openOrganisations(t)
		w.recordOperatorCert("carol")
		w.addPerson("user", false)
		event := w.expulsion("carol")
		if why == organisation.Replaced {
			event = w.admission("dave", object{"name": "carol", "replaces": w.id("carol")})
		}
		w.acceptActions(actionJSON("set_user", object{"cert": w.certOf("user")}), event)
		f := w.former().ByMember(w.id("carol"))
		fixture.Equal(t, f.Why, why)
		fixture.SlicesEqual(t, slices.Sorted(maps.Keys(f.Revoked)),
			slices.Sorted(slices.Values(organisation.KeyDigests(w.certOf("carol"),
				w.certOf("carol-operator"), w.person("carol").encryptionKey(t)))))
		w.acceptActions(allow("carol")) // it ends with its proposal
		for kind, actions := range w.comebacks() {
			for _, a := range actions {
				fixture.Contains(t, w.tryActions(a).Failure,
					"the "+kind+" key of carol was revoked on "+f.Day()+" ("+string(why)+")")
				r := w.tryActions(allow("Carol"), a)
				fixture.Equal(t, r.Failure, "", a)
				fixture.Contains(t, strings.Join(warningCodes(r), " "), "RevokedKeyReturns")
			}
		}
		fixture.Contains(t, w.tryActions(allow("bob")).Failure, "no former member bob")
		w.put(func(tx *kv.Tx) {
			fixture.Equal(t, owners.Read(tx)[nodeOf("carol")], "former member carol")
		})
	}
}

func TestAReadmittedMemberIsNoFormerOne(t *testing.T) {
	w := openOrganisations(t)
	w.acceptActions(w.expulsion("carol"))
	w.acceptActions(allow("carol"), w.admission("carol", nil))
	fixture.Equal(t, len(w.former()), 0)
	w.acceptActions(actionJSON("set_user", object{"cert": w.certOf("carol")}))
	w.acceptActions(w.expulsion("carol"))
	fixture.Contains(t, w.tryActions(w.admission("carol", nil)).Failure, "was revoked")
}

func TestOnlyAServiceWithRecordsRemembers(t *testing.T) {
	for w, want := range map[*world]int{openThree(t, 2): 0, openOrganisations(t): 1} {
		w.acceptByAll("carol alice", actionJSON("remove_member", object{"member_id": w.id("carol")}))
		fixture.Equal(t, len(w.former()), want)
		r := w.tryActions(actionJSON("set_member", object{"cert": w.certOf("carol")}))
		fixture.Equal(t, strings.Contains(r.Failure, "(removed)"), want == 1, r.Failure)
		fixture.Equal(t, r.Applies, want == 0)
	}
}

func TestThoseWhoLeftUnderAnEarlierConstitution(t *testing.T) {
	w := openOrganisations(t)
	w.acceptByAll("carol alice", w.expulsion("carol"))
	w.put(func(tx *kv.Tx) { tables.FormerMembers.Delete(tx, w.id("carol")) })
	fixture.Contains(t, w.tryActions(w.admission("carol", nil)).Failure, "gov record --former")

	record := func(name string) string {
		return actionJSON("record_former_member", object{
			"cert": w.certOf(name), "name": name, "why": "expelled", "left": "2026-05-03T12:00:00Z",
		})
	}
	fixture.Contains(t, w.tryActions(record("bob")).Failure, "is a member")
	w.acceptActions(record("carol"))
	fixture.Contains(t, w.tryActions(w.admission("erin", object{"cert": w.twinOf("carol")})).Failure,
		"of carol was revoked on 2026-05-03 (expelled)")
}

func TestMoreThanHalfStaysSo(t *testing.T) {
	w := openOrganisations(t)
	r := w.tryActions(w.admission("dave", nil))
	fixture.Contains(t, fixture.Encode(t, r.Effects),
		"The majority is 2 of 3 votes today, and would be 3 of 4. The recovery threshold is 2 of 3 shares today, and would be 3 of 4.",
		"a recovery would need 3 of 3 shares")
	// Six need four, which three active members cannot meet. The choice outlasts that.
	w.acceptActions(w.admission("dave", nil), w.admission("erin", nil))
	checkWarnings(t, w.tryActions(w.admission("fay", nil)).Warnings,
		"NodesWithoutVote ThresholdBehind", "Any 3 of 6 members")
	w.acceptActions(w.admission("fay", nil))
	fixture.Equal(t, w.threshold(), 3)
	for _, name := range []string{"dave", "erin", "fay"} {
		w.activate(t, name)
	}
	const four, three = "alice bob carol dave", "alice bob carol"
	w.acceptByAll(four, w.admission("gus", nil))
	fixture.Equal(t, w.threshold(), 4)
	w.acceptByAll(four, w.expulsion("gus"), w.expulsion("fay"))
	fixture.Equal(t, w.threshold(), 3)
	w.acceptByAll(three, w.expulsion("erin"), w.expulsion("dave"))
	fixture.Equal(t, w.threshold(), 2)
	fixture.Equal(t, len(w.sharesRow(t).EncryptedShares), 3)
}

func TestAnotherThresholdStaysAsItIs(t *testing.T) {
	w := openOrganisations(t)
	w.acceptActions(w.admission("dave", object{"recovery_threshold": 2}))
	w.activate(t, "dave")
	w.acceptByAll("alice bob carol", w.admission("erin", nil))
	fixture.Equal(t, w.threshold(), 2)
}

// Programs up to 0.4.0 name the threshold in an action of its own, before the event.
func TestAThresholdThatTheProposalSetsStays(t *testing.T) {
	set := func(n int) string {
		return actionJSON("set_recovery_threshold", object{"recovery_threshold": n})
	}
	w := openOrganisations(t)
	w.acceptActions(set(3))
	w.acceptActions(set(2), w.admission("dave", nil))
	fixture.Equal(t, w.threshold(), 2)
	w.activate(t, "dave")
	w.acceptByAll("alice bob carol", set(3), w.expulsion("dave"))
	fixture.Equal(t, w.threshold(), 3)
	// That holds for no later proposal.
	w.acceptActions(set(2))
	w.acceptActions(w.admission("erin", nil))
	fixture.Equal(t, w.threshold(), 3)
}

func TestAMemberWithoutANode(t *testing.T) {
	w := openOrganisations(t)
	w.acceptActions(w.admission("dave", object{"no_node": true}))
	w.checkOperators("alice bob carol", "")
	w.addPerson("erin", false)
	w.acceptActions(actionJSON("set_member", object{"cert": w.certOf("erin")}))
	w.acceptActions(w.expulsion("dave"), w.expulsion("erin"))
	w.checkOperators("alice bob carol", "")
	fixture.Equal(t, w.former().ByMember(w.id("erin")).Label(), "erin")
}

// rotation gives an organisation the keys of a new person.
func (w *world) rotation(name, next string, changes object) string {
	args := object{"name": name, "member_id": w.id(name)}
	maps.Copy(args, changes)
	return strings.Replace(w.admission(next, args), "admit_organisation", "rotate_organisation_keys", 1)
}

func TestARotationKeepsNodesVoteAndShare(t *testing.T) {
	w := openOrganisations(t)
	w.acceptActions(actionJSON("set_recovery_threshold", object{"recovery_threshold": 3}),
		actionJSON("set_certificate_authority", object{}))
	w.put(func(tx *kv.Tx) {
		seat := tables.NodeInfo{Operator: w.operatorOf("alice")}
		fixture.Check(t, tables.VacantSeats.Put(tx, nodeOf("2"), tables.VacantSeat{Node: &seat, Operator: seat.Operator}))
	})
	fixture.Contains(t, w.tryActions(w.rotation("bob", "dave", nil)).Failure, "only an active member itself")
	fixture.Contains(t, w.tryActions(w.rotation("alice", "dave", object{"name": "dave"})).Failure, "has the name dave")
	fixture.Contains(t, w.tryActions(w.rotation("alice", "dave", object{"cert": w.twinOf("alice")})).Failure, "was revoked")
	checkWarnings(t, slices.DeleteFunc(w.tryActions(w.rotation("alice", "dave", nil)).Warnings,
		isAboutNames), "KeysAttested")
	sameName := w.rotation("alice", "dave", object{"cert": certNamed(t, "alice")})
	checkWarnings(t, w.tryActions(sameName).Warnings, "KeysAttested")

	secret := w.latestSecret()
	w.acceptActions(w.rotation("alice", "dave", nil))
	fixture.Equal(t, w.latestSecret() == secret, false, "the secret stays")
	fixture.SlicesEqual(t, slices.Sorted(maps.Keys(w.sharesRow(t).EncryptedShares)),
		slices.Sorted(slices.Values([]string{w.id("bob"), w.id("carol"), w.id("dave")})))
	w.checkOperators("bob carol dave", "")
	fixture.Equal(t, w.former().AfterRotations(w.id("alice")), w.id("dave"))
	w.put(func(tx *kv.Tx) {
		o := tables.ReadOrganisations(tx).ByName("alice")
		fixture.SlicesEqual(t, o.Nodes, []organisation.Node{{ID: nodeOf("alice"), Status: "Trusted"}})
		seat := tables.ReadVacantSeats(tx)[nodeOf("2")]
		fixture.Equal(t, seat.Operator+seat.Node.Operator, o.OperatorID+w.operatorOf("dave"))
		fixture.Equal(t, owners.Read(tx)[w.operatorOf("alice")], "alice")
	})
	p := fixture.Must(w.proposeNext("dave", proposalJSON(actionJSON("trigger_snapshot", nil))))(t)
	w.voteAndExpect("dave", p.ID, tables.Open)
	w.voteAndExpect("bob", p.ID, tables.Accepted)
}

func isAboutNames(w preview.Warning) bool { return w.Code == "NameTaken" || w.Code == "KeysReplaced" }
