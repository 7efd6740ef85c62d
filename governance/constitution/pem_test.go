package constitution_test

import (
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// dressed are the ways in which tools write one certificate.
var dressed = map[string]func(pem string) string{
	"of Windows": func(pem string) string {
		return strings.ReplaceAll(pem, "\n", "\r\n")
	},
	"of Windows, cut": func(pem string) string {
		return strings.TrimSpace(strings.ReplaceAll(pem, "\n", "\r\n"))
	},
	"with text above": func(pem string) string {
		return "Certificate:\n    Data:\n        Version: 3 (0x2)\n" + pem
	},
	"with text on both sides": func(pem string) string {
		return "Bag Attributes\r\n    localKeyID: 01\r\n\r\n" + pem + "\nthe end"
	},
	"indented": func(pem string) string {
		return "\n" + strings.ReplaceAll(pem, "\n", "  \n")
	},
}

const publicKey = `-----BEGIN PUBLIC KEY-----
MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAqjgU3zMb2qNTZ0Yud/Ta
eP9fZT6WAsmub05fry72JAw/WdV0P5Y1oriV4FFC8Gc4A6yYZn/+L8qpZ8/JUBzd
n/QDBEtpFzacvXqnf24jF+MsUPIxgqssC+HJkLMD/2IuNGC9+VlwVDsiyPPV1DXu
cB8aE2Z6ZAY+oF9YfY1pnIcClHU2mxhnJsx48WXMHFq+j2k6NhvfSIFCWTx6LXdi
i8h64iW/Dk2ligx8+cZmMUkxjs4TPvK88fwECOmsESUQjDWEDMaKhk8/UQAj8rfJ
uWK6UTzy74k2ttuedDqTkxfznd3gGIM0LKObnPZej4dSr3D7snrEdOigdCe8TMeL
QQIDAQAB
-----END PUBLIC KEY-----
`

// modulus has 2048 bits.
var modulus = "w" + strings.Repeat("A", 340) + "Q"

// Text around a certificate does not matter, and the tables do not keep it.
func TestCertificatesOfEveryTool(t *testing.T) {
	scripts := newScripts(t)
	for name, dress := range dressed {
		c := newConsortium(t, scripts)
		cert := func(who string) string { return quote(dress(c.certs[who])) }
		if cert, err := keys.ParseCertPEM([]byte(dress(c.certs["frank"]))); err != nil ||
			keys.CertID(cert.Raw) != c.ids["frank"] {
			t.Fatalf("%s: other programs read %v, %v", name, cert, err)
		}
		for _, x := range []struct{ action, args, want string }{
			{"set_user", `{"cert":` + cert("frank") + `}`, "users.certs @frank = $frank\nusers.info @frank removed\n"},
			{"set_member", `{"cert":` + cert("frank") + `}`, "members.certs @frank = $frank\n"},
			{"set_member", `{"cert":` + cert("frank") + `,"encryption_pub_key":` + quote(dress(publicKey)) + `}`, "members.encryption_public_keys @frank = $rsakey\n"},
			{"set_ca_cert_bundle", `{"name":"n","cert_bundle":` + cert("root") + `}`, "tls.ca_cert_bundles n = $root\n"},
			{"transition_service_to_open", `{"next_service_identity":` + cert("service") + `,"previous_service_identity":` + cert("frank") + `}`, "node: open false $frank $service\n"},
			{"assert_service_identity", `{"service_identity":` + cert("service") + `}`, "nothing\n"},
			{"assert_service_identity", `{"service_identity":` + cert("frank") + `}`, "refused: Error: Service identity certificate mismatch\n"},
		} {
			got := c.act(withRoles(), x.action,
				singleActionProposal(x.action, x.args))
			fixture.Contains(t, got, x.want)
		}
	}
}

// A text is refused if programs could read different certificates in it.
func TestAmbiguousCertificates(t *testing.T) {
	scripts := newScripts(t)
	c := newConsortium(t, scripts)
	alice, bob := c.certs["alice"], c.certs["bob"]
	for name, text := range map[string]string{
		"the first has headers": "\n" +
			strings.Replace(alice, "-----\n", "-----\nName: alice\n\n", 1) + bob,
		"the first begins within a line": "alice: " + alice + bob,
		"the first has an end of its own": "\n" +
			strings.Replace(alice, "-----END CERTIFICATE-----", "-----END CERTIFICATE----- .", 1) +
			bob,
		"the first has odd characters": "\n" + strings.Replace(alice, "M", "\f", 1) + bob,
		"a key beside it":              "\n-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n" + alice,
		"lines of old computers":       strings.ReplaceAll(alice, "\n", "\r"),
	} {
		got := c.act(withRoles(), "set_user",
			`{"actions":[{"name":"set_user","args":{"cert":`+quote(text)+`}}]}`)
		if !strings.HasPrefix(got, "refused: Error: cert must be a valid X509") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
