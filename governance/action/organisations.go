package action

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"concordat/governance/organisation"
)

// The actions by which organisations come and go.
const (
	Admission = "admit_organisation"
	Expulsion = "expel_organisation"
	Rotation  = "rotate_organisation_keys"
	// AllowRevoked overrides a revocation, and RecordFormer names one who left before the
	// constitution remembered.
	AllowRevoked = "allow_revoked_keys"
	RecordFormer = "record_former_member"
)

// cardFields are the arguments that make up a card.
var cardFields = []Field{
	{Name: "name", Kind: Name, Required: true, Example: "dave", About: "the organisation's name"},
	{Name: "cert", Kind: Certificate, Required: true, Example: "member_cert.pem", About: "its member's certificate"},
	{Name: "encryption_pub_key", Flag: "encryption-key", Kind: Key, Required: true, Example: "dave_enc_pubk.pem", About: "public key for which its recovery share is sealed"},
	{Name: "operator_cert", Kind: Certificate, Required: true, Example: "operator_cert.pem", About: "its operator's certificate"},
}

var nextThreshold = Field{
	Name: "recovery_threshold", Flag: "threshold", Kind: Number, Min: 1, Max: 254, Example: "2",
	Default: "more than half if it is that now, and else as it is",
	About:   "the number of shares that a recovery needs afterwards",
}

var admission = Action{
	Name: Admission, Topic: People,
	About:         "Admit an organisation, or replace its keys; `gov admit` takes its card",
	titleTemplate: "Admit {name}[ in place of {replaces}]",
	describe:      describeAdmission, checkArgs: checkAdmission,
	Fields: slices.Concat(cardFields, []Field{
		{Name: "replaces", Kind: ID, Of: "member", Default: "nobody", Example: "2f1a…", About: "the member whose organisation's keys end"},
		{Name: "no_node", Kind: Switch, Default: "false", Example: "true", About: "it runs no node, so its operator gets no seat"},
		nextThreshold,
	}),
}

var expulsion = Action{
	Name: Expulsion, Topic: People, Drops: true,
	About:         "Remove an organisation with its operator and nodes; `gov expel` takes its name",
	titleTemplate: "Expel {member_id}",
	template:      "Expels the organisation of member {member_id}: its vote, recovery share, operator, nodes and seats end.[ The recovery threshold becomes {recovery_threshold}.]",
	Fields:        []Field{memberID, nextThreshold},
}

var rotation = Action{
	Name: Rotation, Topic: People, Drops: true,
	About:         "Change your own organisation's keys, and keep its nodes; `gov rotate` makes them",
	titleTemplate: "Rotate the keys of {name}",
	describe:      describeRotation, checkArgs: checkAdmission,
	Fields: slices.Concat([]Field{memberID}, cardFields),
}

var allowRevoked = Action{
	Name: AllowRevoked, Topic: People,
	About:         "Let the later actions of a proposal use the revoked keys of a former member",
	titleTemplate: "Allow the revoked keys of {organisation}",
	template:      "Lets the later actions of this proposal bring back the revoked keys of {organisation}, whoever has them now.",
	Fields: []Field{
		{Name: "organisation", Kind: Text, Required: true, Example: "carol", About: "the former member's name or id"},
	},
}

var recordFormer = Action{
	Name: RecordFormer, Topic: People,
	About:         "Remember a member who left under an earlier constitution; `gov record --former` finds them",
	titleTemplate: "Record a former member[, {name}]",
	template:      "Records that the member with {cert} was {why} at {left}. The service refuses its keys from now on.",
	checkArgs:     checkFormer,
	Fields: []Field{
		{Name: "cert", Kind: Certificate, Required: true, Example: "member_cert.pem", About: "its member's certificate"},
		{Name: "why", Kind: Choice, Required: true, Choices: []string{"expelled", "replaced", "removed"}, Example: "expelled", About: "how it left"},
		{Name: "left", Kind: Time, Required: true, Example: "2026-05-03T12:00:00Z", About: "when it left"},
		{Name: "name", Kind: Name, Default: "that in its certificate", Example: "carol", About: "the organisation's name"},
		{Name: "encryption_pub_key", Flag: "encryption-key", Kind: Key, Default: "none", Example: "dave_enc_pubk.pem", About: "its recovery key"},
		{Name: "operator_id", Kind: Hex, Digits: idDigits, Default: "none", Example: "37e7…", About: "the id of its operator's certificate"},
		{Name: "operator_cert", Kind: Certificate, Default: "none", Example: "operator_cert.pem", About: "that certificate"},
	},
}

func checkFormer(v Args) (field, why string) {
	if pem, _ := v["cert"].(string); strings.Count(pem, "-----BEGIN") != 1 {
		return "cert", "want one certificate"
	}
	if left := v.clippedText("left"); !leavingTime.MatchString(left) {
		return "left", "want a time such as 2026-05-03T12:00:00Z"
	}
	return "", ""
}

// leavingTime is TIME of former.js.
var leavingTime = regexp.MustCompile(`^\d{4}-\d\d-\d\d[\d:.TZ +-]{0,30}$`)

func checkAdmission(v Args) (field, why string) {
	if name, _ := v["name"].(string); !organisation.IsName(name) {
		return "name", "want at most 40 letters, digits, dots and dashes"
	}
	for _, field := range []string{"cert", "operator_cert"} {
		if pem, _ := v[field].(string); strings.Count(pem, "-----BEGIN") != 1 {
			return field, "want one certificate"
		}
	}
	return "", ""
}

func cardOf(v Args) (card organisation.Identity) {
	card.Name, _ = v["name"].(string)
	card.MemberCert, _ = v["cert"].(string)
	card.RecoveryKey, _ = v["encryption_pub_key"].(string)
	card.OperatorCert, _ = v["operator_cert"].(string)
	return card
}

func describeRotation(v Args) string {
	card := cardOf(v)
	return "Gives " + FormatName(card.Name) + " the keys of the card with the fingerprint " +
		card.Fingerprint() + ". It keeps its vote, its recovery share and its nodes. The keys of member " +
		normalizeIfID(v.clippedText("member_id")) + ", who must be the proposer, are revoked."
}

func describeAdmission(v Args) string {
	card, rights := cardOf(v), "a vote, a recovery share and a seat for one node"
	if v["no_node"] == true {
		rights = "a vote and a recovery share, but no node"
	}
	s := "Admits " + FormatName(card.Name) + ", whose card has the fingerprint " +
		card.Fingerprint() + ": " + rights + ", once it has joined."
	if v["recovery_threshold"] != nil {
		s += " The recovery threshold becomes " + v.clippedJSON("recovery_threshold") + "."
	}
	if v["replaces"] != nil {
		s += " It takes the place of member " + normalizeIfID(v.clippedText("replaces")) +
			", whose vote, recovery share, operator and nodes end." + dropsOthersSentence
	}
	return s
}

// describeRecord describes a set_member_data whose data is a record and nothing else.
func (d *Directory) describeRecord(args Args) (step Step, isRecord bool) {
	data, _ := json.Marshal(args["member_data"]) // it was just read
	o := organisation.FromMember(normalizeIfID(args.clippedText("member_id")), data)
	if !o.Recorded || organisation.OtherData(data) != nil {
		return step, false
	}
	nodes := "no node"
	if o.OperatorID != "" {
		nodes = "the nodes of operator " + o.OperatorID
	}
	return Step{"set_member_data", "Record the organisation " + o.Name,
		"Records member " + d.formatSubject("member", o.MemberID, false) + " as the organisation " +
			o.Name + ", which runs " + nodes + ". It has no other data."}, true
}
