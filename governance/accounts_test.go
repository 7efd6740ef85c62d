package governance_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAnAccountHasOneCertificateAtATime(t *testing.T) {
	w := openThree(t, 2)
	var ids, pems []string
	for range 4 {
		user := pki.Issue(t, x509.Certificate{
			Subject:   pkix.Name{CommonName: "erin"},
			NotBefore: time.Unix(0, 0), NotAfter: time.Unix(4e9, 0),
		}, nil)
		untidy := "subject=erin\r\n" + strings.ReplaceAll(string(user.PEM), "\n", " \r\n")
		ids, pems = append(ids, keys.CertID(user.Cert.Raw)), append(pems, untidy)
	}
	add := func(i int) string { return actionJSON("set_user", object{"cert": pems[i]}) }
	remove := func(i int) string {
		return actionJSON("remove_user", object{"user_id": strings.ToUpper(ids[i])})
	}
	renew := func(from, to int) string {
		return actionJSON("renew_user", object{"user_id": strings.ToUpper(ids[from]), "cert": pems[to]})
	}
	try := func(actions ...string) *preview.Result {
		return w.previewText(proposalJSON(actions...), preview.Nodes{Now: time.Now()})
	}
	expect := func(current int, data string) {
		t.Helper()
		tx := w.store.Begin()
		defer tx.Release()
		fixture.SlicesEqual(t, tables.UserCerts.Keys(tx), ids[current:current+1])
		fixture.Equal(t, tables.AccountOf(tx, ids[current]), ids[0])
		fixture.Equal(t, tables.CurrentUserID(tx, ids[1]), ids[current])
		info, _, _ := tables.Users.Get(tx, ids[current])
		fixture.Equal(t, string(info.UserData), data)
	}

	fixture.Contains(t, try(renew(0, 1)).Failure, "There is no user")
	w.acceptActions(add(0))
	checkWarnings(t, try(renew(0, 1)).Warnings, "")
	w.acceptActions(renew(0, 1))
	expect(1, "")

	const data = `{"limit":9007199254740993}`
	w.acceptActions(actionJSON("set_user_data",
		object{"user_id": ids[0], "user_data": json.RawMessage(data)}), renew(0, 2))
	expect(2, data)

	fixture.Contains(t, try(add(0)).Failure, "was replaced by "+ids[2])
	fixture.Contains(t, try(add(1)).Failure, "was replaced by "+ids[2])
	fixture.Contains(t, try(renew(2, 2)).Failure, "is a user already")
	fixture.Contains(t, try(add(3), renew(2, 3)).Failure, "is a user already")
	fixture.Contains(t, try(add(3), renew(3, 0)).Failure, "belongs to another account")
	fixture.Contains(t, try(remove(2), renew(2, 3)).Failure, "There is no user")

	// By a renewal there and back, the account would get the rights of somebody else's certificate.
	modelOf := func(owner int) string {
		return actionJSON("set_model", object{
			"name": "m", "digest": strings.Repeat("5", 64), "size": 9, "licence": "MIT",
			"owner": ids[owner],
		})
	}
	pems = append(pems, string(w.person("bob").cert))
	fixture.Contains(t, try(modelOf(3), renew(2, 3)).Failure, "a model names it")
	fixture.Contains(t, try(renew(2, 4)).Failure, "is a member's")

	w.acceptActions(modelOf(0), renew(2, 0))
	expect(0, data)
	checkWarnings(t, try(remove(1)).Warnings, preview.NoUserLeft)
	w.acceptActions(remove(1))
	w.acceptActions(add(2))
	expect(2, "")
}
