package proof

import (
	"crypto/rand"
	"strings"
	"testing"

	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAProofSaysWhatItsCallerDidNotSign(t *testing.T) {
	const signs = "user_cose_sign1"
	key := pki.Key(t)
	for _, tt := range []struct{ policy, method, target, want string }{
		{signs, "POST", "/app/pay?a", ""}, {signs, "", "", "method target"},
		{signs, "GET", "/app/pay?a", "method"}, {signs, "POST", "/app/pay", "target"},
		{"user_cert", "POST", "/app/pay?a", "method target body"}, // no node verified the signature
	} {
		h := cose.RequestHeader{Kid: "user", Method: tt.method, Target: tt.target}
		p := &Proof{Request: fixture.Must(cose.SignUser(rand.Reader, key, h, []byte("x")))(t)}
		claims := &answer.Claims{
			Caller: []answer.Credential{{Policy: tt.policy}}, Method: "POST", Target: "/app/pay?a",
		}
		fixture.Equal(t, strings.Join(p.Unsigned(claims), " "), tt.want, tt)
	}
}
