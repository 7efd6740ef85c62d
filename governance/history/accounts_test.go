package history_test

import (
	"fmt"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestARenewalSaysWhoGetsTheAccount(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	accept := func(action, args string) {
		id := w.propose("alice", `{"actions":[{"name":"`+action+`","args":{`+args+`}}]}`)
		w.vote("alice", id, yes)
		w.vote("bob", id, yes)
	}
	first := pki.Authority(t, "dave")
	accept("set_user", fmt.Sprintf(`"cert":%q`, first.PEM))
	for _, name := range []string{"dave", "erin"} {
		accept("renew_user", fmt.Sprintf(`"user_id":%q,"cert":%q`,
			keys.CertID(first.Cert.Raw), pki.Authority(t, name).PEM))
	}
	w.sign()
	events := fixture.Must(w.history(nil))(t)
	fixture.SlicesEqual(t, discrepancies(events), nil)
	said := ""
	for _, e := range events {
		said += fmt.Sprint(*e)
	}
	fixture.Contains(t, said, "the certificate of dave was renewed", "erin was given the account of dave")
}
