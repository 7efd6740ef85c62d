package action

import (
	"regexp"

	"concordat/governance/tables"
)

var setErasure = Action{
	Name: "set_erasure", Topic: Secrets,
	About:         "Let apps erase one person's data, or change the grace period",
	titleTemplate: "Allow erasure, with a grace period of {grace_seconds}",
	template:      "Lets apps seal data for a subject, and erase it. Followers and backups retain the key of an erased subject for {grace_seconds}. Erasure cannot be switched off again.",
	Fields: []Field{
		{Name: "grace_seconds", Flag: "grace", Kind: Period, Min: 1, Max: tables.MaxGraceSeconds, Default: "7d", Example: "7d", About: "how long followers and backups retain the key of an erased subject, as 7d, 12h, 30m or 10s"},
	},
}

var acceptKeyringLoss = Action{
	Name: "accept_keyring_loss", Topic: Secrets,
	About:         "Give up the sealed data whose keyring is lost, so that apps can seal again",
	titleTemplate: "Accept the loss of the keyring",
	template:      "Accepts the loss of the keyring {keyring}: every sealed value whose key no node has then reads as erased.",
	checkArgs:     checkLossID,
	Fields: []Field{
		{Name: "keyring", Kind: Text, Required: true, Example: "5f0c…_1", About: "the id and era of the lost keyring, as the command status names it"},
	},
}

// lossIDForm is the form of keyring.Record.LossID.
var lossIDForm = regexp.MustCompile(`^[0-9a-f]{32}_\d{1,12}$`)

func checkLossID(v Args) (field, why string) {
	if !lossIDForm.MatchString(v.clippedText("keyring")) {
		return "keyring", "want the id and era of a keyring, as `concordat status` names a lost one"
	}
	return "", ""
}
