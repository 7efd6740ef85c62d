package governance_test

import (
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var keyringRecord = keyring.Record{ID: strings.Repeat("ab", 16), Era: 2, Grace: 1, Ready: true}

func setGrace(seconds int) string {
	return actionJSON("set_erasure", object{"grace_seconds": seconds})
}

func acceptLoss(id string) string { return actionJSON("accept_keyring_loss", object{"keyring": id}) }

func TestNoConstitutionBreaksTheRuleForErasure(t *testing.T) {
	w := openThree(t, 1).ruledBy(constitution.Development() + store +
		`actions.set("clear", new Action(() => {}, () => ccf.kv["public:ccf.gov.service.config"].clear()));`)
	lossID := keyringRecord.LossID()
	fixture.Fails(t, w.tryAll(acceptLoss(lossID)), "not voted for set_erasure")
	w.acceptActions(setGrace(60))
	fixture.Fails(t, w.tryAll(acceptLoss(lossID)), "no keyring yet")
	w.put(keyringRecord.Write)
	for rule, refusal := range map[string]string{
		`null`:                       "cannot be switched off",
		`{}`:                         "must be from 1 to",
		`{"grace_seconds":31536001}`: "must be from 1 to",
		`{"grace_seconds":-1}`:       "wrong kind or size",
		`{"grace_seconds":1,"accepted_loss":"x"}`: "not the service's present keyring",
	} {
		row := `{"recovery_threshold":1,"erasure":` + rule + `}`
		fixture.Fails(t, w.tryAll(rowWritingProposal(tables.ServiceConfigTable, "", row)), refusal)
	}
	fixture.Fails(t, w.tryAll(actionJSON("clear", nil)), "cannot be switched off")
	fixture.Fails(t, w.tryAll(acceptLoss(keyringRecord.ID+"_3")), "not the service's present keyring")

	w.acceptActions(acceptLoss(lossID))
	fixture.Fails(t, w.tryAll(acceptLoss(lossID)), "already accepted")
	w.acceptActions(setGrace(90),
		actionJSON("set_recovery_threshold", object{"recovery_threshold": 2}))
	w.put(func(tx *kv.Tx) {
		fixture.Equal(t, *rowOf(t, tx, tables.Config.Get).Erasure,
			tables.ErasureRule{AcceptedLoss: lossID, GraceSeconds: 90})
	})
}

func TestWarningsAboutErasure(t *testing.T) {
	w := anyRow(t)
	expect := func(step, codes string, parts ...string) {
		t.Helper()
		checkWarnings(t, w.previewText(proposalJSON(step), preview.Nodes{}).Warnings, codes,
			parts...)
	}
	app := rowWritingProposal(tables.ModulesTable, "/app.js", "concordat.erasure.erase(id)")
	expect(app, "ErasureOff", "/app.js")
	expect(setGrace(86400), "KeyringNeeded KeyringPublic")
	expect(setGrace(3600), "GraceShort KeyringNeeded KeyringPublic", "only 1 hour")
	w.acceptActions(actionJSON("set_erasure", nil))
	w.put(keyringRecord.Write)
	expect(app, "")
	expect(setGrace(8*86400), "")
	expect(setGrace(2*86400), "GraceShort", "from 7 days to 2 days")
	expect(acceptLoss(keyringRecord.LossID()), "SealedDataLost", keyringRecord.ID)
}
