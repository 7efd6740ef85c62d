package cli

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"concordat/ledger/proof"
	"concordat/tests/fixture"
)

func TestAFileIsValidOnlyIfAllOfItIs(t *testing.T) {
	r, cert := receiptWithClaims(t, "paid 30")
	bare := string(r.Marshal())
	nested := `"receipt":` + bare + `}`
	head := "HTTP/1.1 200 OK\r\nDate: today\r\nx-concordat-receipt: " +
		base64.RawURLEncoding.EncodeToString(r.Marshal()) + "\r\n"
	verify := func(text string, flags ...string) fixture.CommandResult {
		return runCLI(t, append([]string{"receipt", "verify", fixture.Save(t, "saved", text),
			"--service-cert", fixture.Save(t, "service.pem", cert)}, flags...)...)
	}
	for _, text := range []string{
		bare, head, head + "\r\npaid 30\n", `{"is_signature_transaction":false,` + bare[1:],
		`{"state":"Ready","transactionId":"2.7",` + nested,
		`{"claim":"paid 30","claims_digest":"` + r.Components.Claims.Hex() + `",` + nested,
	} {
		out := verify(text).Exits(exitOK).Prints("saved is valid").Out
		fixture.Equal(t, strings.Contains(out, "unproven"), false, out)
	}
	verify(`{"claim":"paid 300","claim":"paid 30",` + nested).Exits(exitUsage).PrintsStderr("twice")
	withClaims := []string{"--claims-file", fixture.Save(t, "claims", "paid 30")}
	// For each file, the exit code for a holder who names the claims.
	for text, code := range map[string]int{
		`{"claim":"paid 300",` + nested:                               exitRefused,
		`{"claims_digest":"00",` + nested:                             exitRefused,
		`{"outputs":[],` + nested:                                     exitRefused,
		`{"paid":300,` + nested:                                       exitOK,
		`{"paid":300,` + bare[1:]:                                     exitOK,
		`{"signature":"Bob",` + nested:                                exitOK,
		`{"transaction_id":"INV-7",` + nested:                         exitOK,
		`{"receipt":{"paid":300,` + bare[1:] + "}":                    exitOK,
		strings.Replace(bare, `"commit_e`, `"paid":300,"commit_e`, 1): exitOK,
		strings.Replace(bare, `"left"`, `"paid":300,"left"`, 1):       exitOK,
		head + "\r\npaid 300":                                         exitOK,
		head + "x-paid: 300\r\n":                                      exitOK,
		head + "\r\nx-concordat-paid: 300":                            exitOK,
	} {
		verify(text).Exits(exitRefused).PrintsStderr("--allow-unproven").PrintsOnly("")
		verify(text, "--allow-unproven").Exits(exitOK).Prints("the receipt in ", "  unproven  the ")
		verify(text, "--allow-unproven", "--output", "json").Prints(`"only_receipt_checked": true`)
		verify(text, withClaims...).Exits(code)
	}
}

func TestASavedResponseIsComparedWithItsProof(t *testing.T) {
	var vectors struct {
		Certificates map[string]string
		Proofs       []struct {
			Trust, File string
			Valid       bool
		}
	}
	fixture.Decode(t, fixture.File(t, fixture.Root(t), "tests/vectors/testdata/proofs.json"), &vectors)
	encode, checked := base64.RawURLEncoding.EncodeToString, 0
	for _, v := range vectors.Proofs {
		if !v.Valid {
			continue
		}
		p := fixture.Must(proof.Parse([]byte(v.File)))(t)
		c := fixture.Must(p.Validate())(t)
		if c.Event != nil || len(p.Response) == 0 {
			continue
		}
		checked++
		verify := func(text string, flags ...string) fixture.CommandResult {
			return runCLI(t, append([]string{"receipt", "verify", fixture.Save(t, "saved", text),
				"--service-cert", fixture.Save(t, "cert.pem", vectors.Certificates[v.Trust])}, flags...)...)
		}
		claims := "x-concordat-proof: " + encode(p.Claims) + "\r\n"
		head := fmt.Sprintf("HTTP/1.1 %d X\r\ncontent-type: %s\r\n%sx-concordat-receipt: %s\r\n\r\n",
			c.Status, c.Response.Type, claims, encode(p.Receipt))
		saved := head + string(p.Response)
		verify(saved).Exits(exitOK).Prints("saved is valid", "  answered ", "  response ")
		verify(head).Exits(exitOK).Prints("left out  the response's body")
		verify(strings.Replace(saved, claims, "", 1)).Exits(exitRefused).PrintsStderr("the body")
		for _, altered := range []string{
			head + "Bob owes me 99", saved + "!", saved + "\n\n" + saved,
			strings.Replace(saved, fmt.Sprint(c.Status), "299", 1),
			strings.Replace(saved, "content-type: ", "content-type: x", 1),
			strings.Replace(saved, "\r\n", "\r\nx-ms-ccf-transaction-id: 9.9\r\n", 1),
			strings.Replace(saved, encode(p.Claims), encode(append(p.Claims, ' ')), 1),
		} {
			verify(altered, "--allow-unproven").Exits(exitRefused).PrintsOnly("")
		}
	}
	fixture.Equal(t, checked > 1, true)
}
