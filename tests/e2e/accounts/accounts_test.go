//go:build integration

package accounts

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func testPolicies(s *service.Service) {
	issuer := pki.NewTokenIssuer(s, "https://a.example")
	pass(s, "set_jwt_issuer", issuer.Args(s))
	bearer := func(c caller, subject string) caller {
		return c.with("authorization", "Bearer "+issuer.Token(s, service.Args{"sub": subject}))
	}
	digest := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	user, stranger, nobody := newUser(s), newCaller(s, 1), known(s, "")
	token := "jwt:" + digest("17:https://a.example,17:https://a.example,4:erin,")
	for _, c := range []struct {
		caller
		account string
	}{
		{user, user.id},
		{known(s, "member0"), "member:" + service.CertID(s, s.Read("member0_cert.pem"))},
		{stranger, "cert:" + stranger.id},
		{bearer(nobody, "erin"), token},
		{bearer(user, "erin"), "all:" + digest("68:"+token+",64:"+user.id+",")},
		{bearer(nobody, ""), ""}, {bearer(user, ""), ""}, {nobody, ""},
	} {
		for _, language := range languages {
			r := c.get(s.Leader().URL + language + "/who").Must(200)
			fixture.Equal(s, r.Str("account"), c.account, language)
			shown := fmt.Sprint(r.Value("caller"), r.Value("copy"))
			fixture.Equal(s, strings.Contains(shown, "account"), false, shown)
		}
	}
}

func testRenewal(s *service.Service) {
	url := s.Leader().URL
	tool := func(want string, args ...string) {
		s.Helper()
		args = append(args, "--url", url, "--service-cert", s.File("service_cert.pem"))
		service.RetryUntil(s, want, func() error {
			if _, out := service.Run(s, args...); !strings.Contains(out, want) {
				return fmt.Errorf("%s", out)
			}
			return nil
		})
	}
	expired, second, third := newCaller(s, -1), newCaller(s, 29), newCaller(s, 31)
	account := expired.id
	pass(s, "set_user", service.Args{"cert": expired.pem, "user_data": service.Args{"role": "clerk"}})
	tool("user dave ("+account[:8]+") expired at", "status")

	pass(s, "renew_user", service.Args{"user_id": account, "cert": second.pem})
	tool("user dave ("+second.id[:8]+") is valid only until", "status")
	tool("(expires soon)  "+account, "gov", "users")
	emit := url + "/js/emit?to=" + account
	written := second.with("idempotency-key", "k").post(emit, "1").Must(200).TxID()
	old := second.stream(url + "/js/events")
	old.expect("1")

	pass(s, "renew_user", service.Args{"user_id": second.id, "cert": third.pem})
	old.expectEnd(401)
	tool("none expires soon", "status")
	third.get(url+"/go/who").HasValue(account, "account")
	third.get(url+"/js/who").HasValue(account, "account").HasValue(third.id, "caller", "id").
		HasValue("clerk", "caller", "data", "role")
	fixture.Equal(s, third.with("idempotency-key", "k").post(emit, "1").TxID(), written)
	cursor := third.expectPage(url+"/js/events", "1")

	open := third.stream(url + "/go/events?after=" + cursor)
	pass(s, "remove_user", service.Args{"user_id": account})
	open.expectEnd(401)
}
