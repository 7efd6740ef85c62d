package action

import (
	"fmt"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
)

// maxTablesBytes is MAX_TABLES_BYTES of disclosures.js.
const maxTablesBytes = 800

var grantName = Field{
	Name: "name", Kind: Name, Required: true, Example: "audit-2026-03", About: "the grant's name",
}

var setDisclosure = Action{
	Name: "set_disclosure", Topic: Secrets,
	About:         "Let one reader fetch the rows of some tables for one period",
	titleTemplate: "Disclose {tables} to {reader}",
	describe:      describeDisclosure, checkArgs: checkDisclosure,
	Fields: []Field{
		grantName,
		{Name: "reader", Kind: Certificate, Required: true, Example: "auditor_cert.pem", About: "the reader's certificate, who need not be a user or member"},
		{Name: "tables", Flag: "table", Kind: List, Required: true, Example: "bank.transfers", About: "a table that the reader may fetch"},
		{Name: "from", Kind: Time, bound: atStart, Required: true, Example: "2026-03", About: "the month, day or time with which the period begins, in UTC"},
		{Name: "to", Kind: Time, bound: atEnd, Required: true, Example: "2026-03", About: "the last month or day of the period, or the first time after it"},
		{Name: "expires", Kind: Time, bound: atStart, Required: true, Example: "2027-06-30", About: "the day or time from which the reader gets nothing more"},
	},
}

var removeDisclosure = Action{
	Name: "remove_disclosure", Topic: Secrets, About: "End a reader's grant",
	titleTemplate: "End the grant {name}",
	template:      "Ends the grant {name}, whose reader keeps what it has already fetched.",
	Fields:        []Field{grantName},
	Subject:       Subject{Noun: "grant", Table: tables.DisclosuresTable},
}

func checkDisclosure(v Args) (field, why string) {
	if pem, _ := v["reader"].(string); strings.Count(pem, "-----BEGIN ") != 1 {
		return "reader", "want one certificate, and nothing else"
	}
	if why := checkDisclosedTables(v); why != "" {
		return "tables", why
	}
	times := map[string]time.Time{}
	for _, name := range []string{"from", "to", "expires"} {
		text := v.clippedText(name)
		at, err := time.Parse(time.RFC3339, text)
		if err != nil || !deadlineForm.MatchString(text) {
			return name, "want a time in whole seconds, as 2026-01-31T12:00:00Z"
		}
		times[name] = at
	}
	if !times["from"].Before(times["to"]) {
		return "to", "the period must end after it begins"
	}
	return "", ""
}

func checkDisclosedTables(v Args) (why string) {
	list, _ := v["tables"].([]any)
	if len(list) == 0 {
		return "name at least one table"
	}
	if len(formatTables(v)) > maxTablesBytes {
		return fmt.Sprintf("want at most %d bytes: make several grants", maxTablesBytes)
	}
	for _, item := range list {
		switch name, _ := item.(string); {
		case name == "":
			return "the name of a table is empty"
		case tables.IsPrivateFrameworkTable(name):
			return "the private tables of the framework cannot be disclosed"
		}
	}
	return ""
}

func formatTables(v Args) string {
	text, _ := jsondoc.MarshalInOrder(v["tables"]) // it was read from JSON
	return string(text)
}

func describeDisclosure(v Args) string {
	short := func(name string) string { return escape.Truncate(v.clippedText(name), idDigits) }
	return fmt.Sprintf("Lets the holder of %s read every key and value that is written to the tables %s, and every key that is removed from them, from %s to just before %s. "+
		"That includes the rows of all users, whatever the app allows. This grant opens no other table or period. "+
		"The reader can fetch until %s, keeps what it has fetched, and can prove each row to others. This replaces any grant named %s.",
		v.describeCert("reader", false), escape.Truncate(formatTables(v), maxTablesBytes),
		short("from"), short("to"), short("expires"), short("name"))
}
