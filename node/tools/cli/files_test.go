package cli

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// receiptWithClaims returns a receipt about claims, and the certificate of the service that gave
// it.
func receiptWithClaims(t *testing.T, claims string) (r *receipt.Receipt, service []byte) {
	t.Helper()
	days := keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 90)
	s, node := pki.Service(t, days), pki.Key(t)
	digest := ledger.Digest(sha256.Sum256([]byte(claims)))
	r = &receipt.Receipt{
		Cert: string(s.Endorse(t, node, days).PEM), NodeID: node.ID(),
		Proof: []merkle.Step{{Left: true, Hash: ledger.Digest{5}}},
		Components: &receipt.Components{
			WriteSetDigest: ledger.Digest{9}, CommitEvidence: "ce:2.7:00", Claims: &digest,
		},
	}
	root := r.Root()
	r.Signature = fixture.Must(node.SignDigestDER(rand.Reader, root[:]))(t)
	return r, s.PEM
}

// TestClaimsSavedByAnEditor: the digest shows which text it was, and the output names the
// difference of the file.
func TestClaimsSavedByAnEditor(t *testing.T) {
	const claims = "Alice paid Jürgen 30"
	r, cert := receiptWithClaims(t, claims)
	service := fixture.Save(t, "service.cer", bytes.ReplaceAll(cert, []byte("\n"), []byte("\r\n")))
	for what, tt := range map[string]struct{ file, want string }{
		"as it is":        {claims, "committed transaction 2.7\n"},
		"a last line end": {claims + "\n", "which is the digest of the file of the claims without its last line end\n"},
		"by Notepad":      {"\xef\xbb\xbf" + claims + "\r\n", "which is the digest of the file of the claims in UTF-8 and without a byte-order mark, without its last line end\n"},
	} {
		got := verifyFile(t, r, service, "--claims-file", fixture.Save(t, "claims.txt", tt.file)).
			Exits(exitOK).Prints(tt.want)
		fixture.Equal(t, strings.Contains(got.Out, "which is the digest of the file"),
			tt.file != claims, what, got)
	}
	for _, other := range []string{"", "\n", "Alice paid Jürgen 31\n"} {
		verifyFile(t, r, service, "--claims-file", fixture.Save(t, "claims.txt", other)).
			Exits(exitRefused).PrintsStderr("its claims digest is")
	}
}

// A digest may be of a file of any length.
func TestLongClaims(t *testing.T) {
	long := make([]byte, maxClaimsTextBytes+10)
	r, cert := receiptWithClaims(t, string(long))
	service, file := fixture.Save(t, "service.pem", cert), fixture.Save(t, "long", long)
	verifyFile(t, r, service, "--claims-file", file).Exits(exitOK)
	verifyFile(t, r, service, "--claims-file", fixture.Save(t, "other", long[1:])).
		Exits(exitRefused)
}

func TestClaimsAndTheirDigestMustBothHold(t *testing.T) {
	r, cert := receiptWithClaims(t, "paid")
	service, file := fixture.Save(t, "service.pem", cert), fixture.Save(t, "claims", "paid")
	for digest, want := range map[string]int{
		r.Components.Claims.Hex() + "\r": exitOK, strings.Repeat("0", 64): exitRefused,
	} {
		verifyFile(t, r, service, "--claims-file", file, "--claims-digest", digest).Exits(want)
	}
}
