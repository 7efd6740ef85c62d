package governance_test

import (
	"crypto/rand"
	"encoding/pem"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var (
	setRule     = actionJSON("set_post_quantum", nil)
	storeRule   = rowWritingProposal(tables.PostQuantumTable, "", "{}")
	rekeyAction = actionJSON("trigger_ledger_rekey", nil)
	firstNode   = strings.Repeat("a", 64)
)

// giveHybridKeys changes members' keys without a vote.
func (w *world) giveHybridKeys(names ...string) {
	for _, name := range names {
		p := w.person(name)
		p.box = fixture.Must(keys.GenerateHybridKey())(w.t)
		w.put(func(tx *kv.Tx) { tables.MemberKeys.Put(tx, p.id, []byte(p.encryptionKey(w.t))) })
	}
}

// upgradeFirstNode adds a hybrid key to the node's RSA key.
func (w *world) upgradeFirstNode() *keys.EncryptionKey {
	key := fixture.Must(keys.GenerateHybridKey())(w.t)
	w.put(func(tx *kv.Tx) {
		row, _, _ := tables.Nodes.Get(tx, firstNode)
		row.EncryptionPubKey += string(fixture.Must(key.PublicPEM())(w.t))
		fixture.Check(w.t, tables.Nodes.Put(tx, firstNode, row))
	})
	return key
}

func readyForRule(t *testing.T) *world {
	w := openThree(t, 2).ruledBy(constitution.Development() + store + `actions.set("clear",
		new Action(() => {}, () => ccf.kv["public:ccf.gov.concordat.post_quantum"].clear()));`)
	w.giveHybridKeys("alice", "bob", "carol")
	w.engine.Node.Rekeys.NodeID, w.engine.Node.Rekeys.Key = firstNode, w.upgradeFirstNode()
	return w
}

func (w *world) postQuantumFrom() (from ledger.Seqno) {
	w.put(func(tx *kv.Tx) { from = governance.PostQuantumFrom(tx) })
	return from
}

func TestTheRuleWaitsForAllKeys(t *testing.T) {
	w := openThree(t, 2).ruledBy(constitution.Development() + store)
	w.giveHybridKeys("alice", "bob")
	fixture.Fails(t, w.tryAll(setRule), "member "+w.id("carol")+" is not hybrid")
	fixture.Fails(t, w.tryAll(storeRule, rekeyAction), "member "+w.id("carol")+" is not hybrid")
	w.giveHybridKeys("carol")
	fixture.Fails(t, w.tryAll(setRule), "node "+firstNode+" has no hybrid key")
	w.upgradeFirstNode()
	verifiable := func(on bool) string {
		return actionJSON("set_service_configuration", object{"verifiable_shares": on})
	}
	w.acceptActions(verifiable(true))
	fixture.Fails(t, w.tryAll(setRule), "allows no verifiable_shares")
	w.acceptActions(verifiable(false))
	fixture.Fails(t, w.tryAll(storeRule), "needs a rekey after it")
	fixture.Fails(t, w.tryAll(rekeyAction, storeRule), "needs a rekey after it")
	fixture.Equal(t, w.postQuantumFrom(), 0)

	checkWarnings(t, w.previewNow(setRule).Warnings, preview.HybridKeysOnly+" "+preview.OlderKeysStay,
		"verify this ledger, but not recover it", "A vault that knows only RSA")
	w.acceptActions(setRule)
	newest, _ := w.chain.Latest()
	fixture.Equal(t, w.postQuantumFrom(), newest.Start)
	w.acceptActions(rekeyAction)
	fixture.Equal(t, w.postQuantumFrom(), newest.Start)
	fixture.Fails(t, w.tryAll(verifiable(true)), "allows no verifiable_shares")
}

func TestNoConstitutionBreaksThePostQuantumRule(t *testing.T) {
	w := readyForRule(t)
	w.acceptActions(setRule)
	dave := w.addPerson("dave", true)
	admit := func(key string) string {
		return actionJSON("set_member", object{"cert": string(dave.cert), "encryption_pub_key": key})
	}
	rsa, hybrid := dave.encryptionKey(t), w.person("alice").encryptionKey(t)
	block, _ := pem.Decode([]byte(hybrid))
	truncated := string(keys.PublicPEM(block.Bytes[:1000]))
	clear(block.Bytes[len(block.Bytes)-32:])
	oldNode := fixture.Encode(t, tables.NodeInfo{EncryptionPubKey: rsa, Status: tables.NodeTrusted})
	for _, c := range [][2]string{
		{setRule, "already in force"},
		{storeRule, "in force for good"},
		{actionJSON("clear", nil), "in force for good"},
		{admit(rsa), "must be a hybrid key"},
		{admit(rsa + hybrid), "must be a hybrid key"},
		{admit(truncated), "damaged or truncated"},
		{admit(string(keys.PublicPEM(block.Bytes))), "damaged or truncated"},
		{rowWritingProposal(tables.MembersEncryption, dave.id, rsa), "is not hybrid"},
		{rowWritingProposal(tables.NodesInfo, strings.Repeat("b", 64), string(oldNode)), "has no hybrid key"},
		{rowWritingProposal(tables.ServiceConfigTable, "",
			`{"recovery_threshold":2,"verifiable_shares":true}`), "allows no verifiable_shares"},
	} {
		fixture.Fails(t, w.tryAll(c[0]), c[1])
	}
	dave.box = fixture.Must(keys.GenerateHybridKey())(t)
	w.acceptActions(actionJSON("set_member", object{
		"cert": string(dave.cert), "encryption_pub_key": dave.encryptionKey(t), "recovery_role": "Owner",
	}))
	w.activate(t, "dave")
	fixture.Check(t, combine(nil, [][]byte{w.plainShare(t, "dave")}, 2))
}

func TestAFoundingWithHybridKeysHasTheRule(t *testing.T) {
	w := newWorld(t)
	hybrid := string(fixture.Must(fixture.Must(keys.GenerateHybridKey())(t).PublicPEM())(t))
	rsa := w.addPerson("alice", true).encryptionKey(t)
	w.addPerson("bob", false)
	found := func(first, second string, verifiable bool) (hasRule bool, err error) {
		g := governance.Genesis{
			Constitution: constitution.Default(), ServiceCert: w.cert, NodeID: firstNode,
			Config: tables.ServiceConfig{VerifiableShares: verifiable},
			Members: []governance.FoundingMember{
				{CertPEM: string(w.person("alice").cert), EncryptionKey: first},
				{CertPEM: string(w.person("bob").cert), EncryptionKey: second},
			},
		}
		tx := w.store.Begin()
		defer tx.Release()
		err = g.Write(tx)
		return governance.IsPostQuantum(tx), err
	}
	fixture.Returns(found(hybrid, hybrid, false))(t, true)
	fixture.Returns(found(hybrid, "", false))(t, true)
	fixture.Returns(found(hybrid, rsa, true))(t, false)
	fixture.Returns(found("", "", false))(t, false)
	fixture.Fails(t, fixture.Err(found(hybrid, hybrid, true)), "allows no verifiable_shares")
}

func TestABadSealedShareSpoilsNoOther(t *testing.T) {
	w := readyForRule(t)
	w.acceptActions(setRule)
	w.engine.Node.Recover = combine
	w.put(func(tx *kv.Tx) {
		service := rowOf(t, tx, tables.Service.Get)
		service.Status = tables.ServiceWaiting
		fixture.Check(t, tables.Service.Put(tx, service))
	})
	public := fixture.Must(w.engine.Node.Rekeys.Key.PublicPEM())(t)
	seal := func(name string, p keys.Purpose) []byte {
		return fixture.Must(fixture.Must(keys.ParseRecipientPEM(public))(t).
			Seal(rand.Reader, p, w.plainShare(t, name)))(t)
	}
	submit := func(name, node string, sealed []byte) (*governance.Submission, error) {
		payload := field(t, "sealedShares", map[string][]byte{node: sealed})
		return request(w, name, cose.TypeRecoveryShare, w.clock, "", payload,
			func(tx *kv.Tx, req *auth.Request) (*governance.Submission, error) {
				return w.engine.SubmitShare(tx, req, w.id(name))
			})
	}
	alices := seal("alice", keys.SubmissionFor(w.id("alice"), firstNode))
	bobs := seal("bob", keys.SubmissionFor(w.id("bob"), firstNode))
	fixture.Must(submit("alice", firstNode, alices))(t)

	fixture.Fails(t, fixture.Err(w.submitOwn("bob", w.plainShare(t, "bob"))), "must be sealed")
	fixture.Fails(t, fixture.Err(submit("bob", "other", bobs)), "not sealed for the primary")
	fixture.Fails(t, fixture.Err(submit("bob", firstNode, []byte("x"))), "primary's hybrid key")
	fixture.Fails(t, fixture.Err(submit("bob", firstNode, bobs[:len(bobs)-1])), "truncated")
	fixture.Fails(t, fixture.Err(submit("bob", firstNode, alices)), "another holder or purpose")
	fixture.Fails(t, fixture.Err(submit("bob", firstNode, seal("bob", keys.ShareFor(w.id("bob"))))),
		"another holder or purpose")
	fixture.Equal(t, w.submitted(), 1)
	fixture.Equal(t, fixture.Must(submit("bob", firstNode, bobs))(t).RecoveryStarted, true)
}
