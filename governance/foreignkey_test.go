package governance_test

import (
	"slices"
	"strings"
	"testing"

	"concordat/governance/preview"
	"concordat/governance/revoked"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// A card may name keys that its organisation never had.

func openWithBank(t *testing.T) *world {
	w := openOrganisations(t)
	w.addPerson("bank", false)
	w.addPerson("spare", true)
	w.acceptActions(actionJSON("set_user", object{"cert": w.certOf("bank")}))
	return w
}

func (w *world) checkKey(name string) (err error) {
	w.put(func(tx *kv.Tx) { err = revoked.Read(tx).Check(tx, w.certOf(name)) })
	return err
}

func TestARecoveryKeyTakesNoKeyOfAnotherWithIt(t *testing.T) {
	w := openWithBank(t)
	w.addPerson("hidden", false)
	w.acceptActions(w.admission("dave", object{
		"operator_cert": w.certOf("hidden"),
		"encryption_pub_key": w.person("spare").encryptionKey(t) + w.certOf("bank") +
			w.certOf("hidden"),
	}))
	w.acceptActions(w.expulsion("dave"))
	fixture.Check(t, w.checkKey("bank"))
	fixture.Fails(t, w.checkKey("hidden"), "revoked")
	fixture.Fails(t, w.checkKey("dave"), "revoked")
}

func TestVotersLearnOfAKeyThatHasAnotherRight(t *testing.T) {
	w := openWithBank(t)
	expect := func(want, proposed string) {
		t.Helper()
		r := w.tryActions(proposed)
		fixture.Equal(t, r.Failure, "")
		codes := slices.DeleteFunc(warningCodes(r), func(code string) bool {
			return !strings.HasSuffix(code, "KeyInUse")
		})
		fixture.Equal(t, strings.Join(slices.Compact(codes), " "), want, proposed)
	}
	const operator, member = preview.OperatorKeyInUse, preview.MemberKeyInUse
	twin := w.twinOf("bank") // anybody can put a public key into a certificate
	record := func(id string, cert any) string {
		return w.setData("bob", object{"name": "bob", "operator_id": id, "operator_cert": cert})
	}
	expect("", w.admission("dave", nil))
	expect(operator, w.admission("dave", object{"operator_cert": twin}))
	expect(member, w.admission("dave", object{"cert": twin}))
	expect(member, w.admission("dave",
		object{"encryption_pub_key": w.person("spare").encryptionKey(t) + twin}))
	expect(operator, w.setData("bob", object{"name": "bob", "operator_id": w.id("bank")}))

	// The constitution reads more forms of text than nodes do.
	own := w.operatorOf("bob")
	expect("", record(own, w.certOf("bob-operator")))
	expect(operator, record(own, []string{twin}))
	expect(operator, record(own, w.certOf("bob-operator")+strings.Split(twin, "-----END")[0]))

	// The key may also be named first, and get its right later.
	w.addPerson("late", false)
	w.acceptActions(w.admission("dave", object{"operator_cert": w.twinOf("late")}))
	setUser := func(name string) string { return actionJSON("set_user", object{"cert": w.certOf(name)}) }
	expect(operator, setUser("late"))
	expect(operator, actionJSON("set_reader", object{"name": "late", "cert": w.certOf("late")}))
	expect(member, setUser("dave"))
	expect("", setUser("alice"))
}
