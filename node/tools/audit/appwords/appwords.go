// Package appwords says what transactions of the built-in applications did, from their public
// tables. It knows the forms of the rows (docs/spec/feed.md), and does not import the applications,
// because it also runs in a browser.
package appwords

import (
	"strconv"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
)

const (
	statementsTable  = "public:scitt.entry"
	ledgerUsersTable = "public:ledger.users"

	// The label of CWT claims in a protected header, and two of those claims: RFC 9597.
	labelClaims, claimIssuer, claimSubject int64 = 15, 1, 2

	// maxQuoted bounds a text from users, and maxRows the rows of a table that are described.
	maxQuoted, maxRows = 200, 4
)

// Describe returns sentences about the writes to one table. There are none for a table of another
// application, and for rows of another form or number. They are safe to show.
func Describe(m *ledger.MapWrites) (says []string) {
	if m.Name != statementsTable && m.Name != ledgerUsersTable ||
		len(m.Writes)+len(m.Removes) > maxRows {
		return nil
	}
	for _, w := range m.Writes {
		text := ""
		if m.Name == statementsTable {
			text = describeStatement(w.Value)
		} else {
			text = describeRoles(w.Key, w.Value)
		}
		if text == "" {
			return nil
		}
		says = append(says, text)
	}
	for _, key := range m.Removes {
		if m.Name == statementsTable {
			return nil
		}
		says = append(says, "removes the ledger's user "+quote(string(key)))
	}
	return says
}

func describeStatement(row []byte) string {
	m, err := cose.ParseSign1(row)
	if err != nil {
		return ""
	}
	text := "registers a statement"
	claims, _ := m.Header.Map(labelClaims)
	if subject, ok := claims.Text(claimSubject); ok {
		text += " about " + quote(subject)
	}
	if issuer, ok := claims.Text(claimIssuer); ok {
		text += " by " + quote(issuer)
	}
	return text
}

func describeRoles(user, row []byte) string {
	doc, _ := jsondoc.Parse(row) // one of another form has no roles
	var roles []string
	for _, item := range doc.Get("roles").Items() {
		role, _ := item.Str()
		if role != "Reader" && role != "Contributor" && role != "Administrator" || len(roles) == 3 {
			return ""
		}
		roles = append(roles, role)
	}
	if len(roles) == 0 {
		return ""
	}
	who := quote(string(user))
	if issuer, ok := doc.Get("issuer").Str(); ok {
		who += " of " + quote(issuer)
	}
	return "makes the ledger's user " + who + " " + strings.Join(roles, " and ")
}

// quote keeps a text from users apart from the sentence around it.
func quote(text string) string {
	return escape.Line(strconv.Quote(escape.Truncate(text, maxQuoted)))
}
