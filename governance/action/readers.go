package action

import (
	"strings"

	"concordat/governance/tables"
)

var setClosedService = Action{
	Name: "set_closed_service", Topic: Secrets,
	About:         "Keep ledger, metrics, users, members, proposals and code from strangers",
	titleTemplate: "Close the service to strangers",
	template:      "Gives the ledger, metrics, users, members, proposals and code only to the keys of members, followers, operators and voted readers. Nodes then speak only TLS 1.3, and responses of the application wait for the commit.",
}

var removeClosedService = Action{
	Name: "remove_closed_service", Topic: Secrets,
	About:         "Let anybody read ledger, metrics, users, members, proposals and code",
	titleTemplate: "Let strangers fetch the ledger",
	template:      "Gives the ledger, metrics, users, members, proposals and code to anybody who reaches a node. Nodes then also speak TLS 1.2, and responses wait for the commit only where that is asked for.",
}

var readerName = Field{
	Name: "name", Kind: Name, Required: true, Example: "prometheus", About: "the reader's name",
}

var setReader = Action{
	Name: "set_reader", Topic: Secrets,
	About:         "Let one more key read a closed service",
	titleTemplate: "Add the reader {name}",
	template:      "Lets the holder of {cert} read the ledger, metrics, users, members, proposals and code of a closed service, which opens no private table. This replaces any reader named {name}.",
	Fields: []Field{
		readerName,
		{Name: "cert", Kind: Certificate, Required: true, Example: "auditor_cert.pem", About: "the reader's certificate, whose dates do not count"},
	},
	checkArgs: func(v Args) (field, why string) {
		if pem, _ := v["cert"].(string); strings.Count(pem, "-----BEGIN ") != 1 {
			return "cert", "want one certificate, and nothing else"
		}
		return "", ""
	},
}

var removeReader = Action{
	Name: "remove_reader", Topic: Secrets, About: "Remove a reader of a closed service",
	titleTemplate: "Remove the reader {name}",
	template:      "Removes the reader {name}, who keeps what it has already fetched.",
	Fields:        []Field{readerName},
	Subject:       Subject{Noun: "reader", Table: tables.ReadersTable},
}
