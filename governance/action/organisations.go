package action

import (
	"encoding/json"
	"strings"

	"concordat/governance/organisation"
)

// The actions by which organisations come and go.
const (
	Admission = "admit_organisation"
	Expulsion = "expel_organisation"
)

var admission = Action{
	Name: Admission, Topic: People,
	About:         "Admit an organisation, or replace its keys; `gov admit` takes its card",
	titleTemplate: "Admit {name}[ in place of {replaces}]",
	describe:      describeAdmission, checkArgs: checkAdmission,
	Fields: []Field{
		{Name: "name", Kind: Name, Required: true, Example: "dave", About: "the organisation's name"},
		{Name: "cert", Kind: Certificate, Required: true, Example: "member_cert.pem", About: "its member's certificate"},
		{Name: "encryption_pub_key", Flag: "encryption-key", Kind: Key, Required: true, Example: "dave_enc_pubk.pem", About: "public key for which its recovery share is sealed"},
		{Name: "operator_cert", Kind: Certificate, Required: true, Example: "operator_cert.pem", About: "its operator's certificate"},
		{Name: "replaces", Kind: ID, Of: "member", Default: "nobody", Example: "2f1a…", About: "the member whose organisation's keys end"},
	},
}

var expulsion = Action{
	Name: Expulsion, Topic: People, Drops: true,
	About:         "Remove an organisation with its operator and nodes; `gov expel` takes its name",
	titleTemplate: "Expel {member_id}",
	template:      "Expels the organisation of member {member_id}: its vote, recovery share, operator, nodes and seats end.",
	Fields:        []Field{memberID},
}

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

func describeAdmission(v Args) string {
	var card organisation.Identity
	card.Name, _ = v["name"].(string)
	card.MemberCert, _ = v["cert"].(string)
	card.RecoveryKey, _ = v["encryption_pub_key"].(string)
	card.OperatorCert, _ = v["operator_cert"].(string)
	s := "Admits " + FormatName(card.Name) + ", whose card has the fingerprint " +
		card.Fingerprint() + ": a vote, a recovery share and a seat for one node, once it has joined."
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
