package action

import (
	"fmt"
	"strings"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/keys"
)

var authorityName = Field{
	Name: "name", Kind: Name, Required: true, Example: "north",
	About: "the organisation's name, as the application sees it",
}

var setOrgAuthority = Action{
	Name: "set_organisation_authority", Topic: People,
	About:         "Let an organisation issue the certificates of its own callers",
	titleTemplate: "Trust the authority of {name}",
	describe:      describeOrgAuthority, checkArgs: checkAuthorityName,
	Fields: []Field{
		authorityName,
		{Name: "certs", Flag: "cert", Kind: Certificate, Required: true, Example: "north_ca.pem", About: "all certificates of its authority, in one file; they replace the present ones"},
	},
}

var removeOrgAuthority = Action{
	Name: "remove_organisation_authority", Topic: People,
	About:         "Admit no more callers of an organisation",
	titleTemplate: "Remove the authority of {name}",
	template:      "Admits no caller of the organisation {name} any more.",
	checkArgs:     checkAuthorityName,
	Fields:        []Field{authorityName},
	Subject:       Subject{Noun: "organisation's authority", Table: tables.OrgAuthoritiesTable},
}

func checkAuthorityName(args Args) (field, why string) {
	if name, _ := args["name"].(string); !organisation.IsName(name) {
		return "name", "want 1 to 40 letters, digits, dots, dashes and underscores"
	}
	return "", ""
}

// describeOrgAuthority names every certificate, since each one can speak for the organisation.
func describeOrgAuthority(args Args) string {
	const maxNamed = 16 // the deciding vote refuses more
	text, _ := args["certs"].(string)
	var certs []string
	for i, one := range keys.SplitCertsPEM([]byte(text)) {
		if i == maxNamed {
			certs = append(certs, "more")
			break
		}
		certs = append(certs, Args{"cert": string(one)}.describeCert("cert", false))
	}
	return fmt.Sprintf("Lets whoever holds a client certificate under these, and no others, call as the organisation %s, with all accounts and events of that name: %s.",
		args.clippedText("name"), strings.Join(certs, " and "))
}
