package cli

import (
	"crypto/sha256"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/receipt"
	"concordat/ledger/scitt"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
)

// The statement is of another service, and has its content as the payload.
func TestReceiptVerifyChecksTheFileAndItsIssuer(t *testing.T) {
	statement := fixture.Read(t, "statements", "ccf7-a.statement.cose")
	transparent := fixture.Must(scitt.WithReceipt(statement,
		fixture.Read(t, "statements", "ccf7-a.receipt.cose")))(t)
	s := fixture.Must(scitt.Parse(statement))(t)
	verify := func(content []byte) fixture.CommandResult {
		return runCLI(t, "receipt", "verify", fixture.Save(t, "file.cose", transparent),
			"--file", fixture.Save(t, "file", content),
			"--service-cert", filepath.Join(fixture.Dir(t, "statements"), "ccf7-a.service-key.pem"))
	}
	verify(s.Payload).Exits(exitOK).Prints("it is about ", "issuer    did:x509:0:sha256:q1zW")
	verify([]byte("another")).Exits(exitRefused).PrintsStderr("about another file")
}

// A service may have registered anything.
func TestAFalseIssuerIsRefusedAndAnUnfamiliarOneIsNotNamed(t *testing.T) {
	by := fixture.Must(issuer.Generate("alice", time.Now()))(t)
	verify := func(did string) (*statementReport, error) {
		by.DID = did
		statement := fixture.Must(by.SignDigest("", "", sha256.Sum256([]byte("x")), time.Now()))(t)
		return verifyStatementFile("x.cose", statement, &receipt.Verdict{Statement: true},
			fixture.Save(t, "x", "x"))
	}
	fixture.Fails(t, fixture.Err(verify(by.DID+"x")), "the service registered it, but")
	var out strings.Builder
	fixture.Must(verify("did:web:example.com"))(t).writeText(&out)
	fixture.Contains(t, out.String(), "issuer    not checked")
	fixture.Equal(t, strings.Contains(out.String(), "did:web"), false)
}
