//go:build integration

package accounts

import (
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestAFormerCertificateLastsUntilTheNewOneIsUsed(t *testing.T) {
	s := service.Start(t, service.Options{Nodes: 3, App: service.WriteApp(t, metadata, module)})
	first, second, third := newUser(s), newCaller(s, 99), newCaller(s, 99)
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	expectPolicy := func(c caller, policy string) {
		t.Helper()
		for _, n := range append(s.Backups(), s.Leader()) {
			r := c.get(n.URL+"/js/who").Must(200).HasValue(policy, "caller", "policy")
			if policy == "user_cert" {
				r.HasValue(first.id, "account").HasValue(c.id, "caller", "id")
			}
		}
	}

	pass(s, "renew_user", service.Args{"user_id": first.id, "cert": second.pem, "until": until})
	expectPolicy(first, "user_cert")
	first.get(s.Leader().URL+"/gov/service/users/"+second.id+"?api-version=2024-07-01").
		HasValue(until, "formerCertificate", "until")
	_, users := service.Run(t, "gov", "users", "--url", s.Leader().URL,
		"--service-cert", s.File("service_cert.pem"))
	fixture.Contains(t, users, "lasts until this one is used, or "+until)
	stream := first.stream(s.Leader().URL + "/js/events")
	first.post(s.Leader().URL+"/js/emit?to="+first.id, "1").Must(200)
	stream.expect("1")

	// One read on a backup is enough.
	second.get(s.Backups()[0].URL+"/js/who").HasValue(first.id, "account")
	stream.expectEnd(401)
	expectPolicy(first, "any_cert")
	expectPolicy(second, "user_cert")

	// The former certificate is stolen before the new one is used.
	renewal := service.Args{"user_id": first.id, "cert": third.pem, "until": until}
	pass(s, "renew_user", renewal)
	expectPolicy(second, "user_cert")
	delete(renewal, "until")
	pass(s, "renew_user", renewal)
	expectPolicy(second, "any_cert")
	expectPolicy(third, "user_cert")

	code, out := service.Run(t, "ledger", "show", s.Leader().Dir+"/ledger", "--governance",
		"--replay", "--service-cert", s.File("service_cert.pem"))
	fixture.Equal(t, code, 0, out)
}
