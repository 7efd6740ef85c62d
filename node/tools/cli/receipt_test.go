package cli

import (
	"crypto/sha256"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// recordedReceipt returns a receipt of a recorded service, and the certificate to check it.
func recordedReceipt(t *testing.T, service, name string) (*receipt.Receipt, string) {
	t.Helper()
	dir := fixture.Dir(t, "ccf-services", service)
	r := fixture.Must(receipt.Parse(fixture.File(t, dir, "receipts", name)))(t)
	return r, filepath.Join(dir, "common", "service_cert.pem")
}

func verifyFile(t *testing.T, r *receipt.Receipt, service string,
	flags ...string) fixture.CommandResult {
	name := fixture.Save(t, "receipt.json", r.Marshal())
	return runCLI(t,
		append([]string{"receipt", "verify", name, "--service-cert", service}, flags...)...)
}

// The output speaks of a transaction only if the receipt names one.
func TestReceiptVerifySaysWhatIsProven(t *testing.T) {
	whole, service := recordedReceipt(t, "recover_twice_log", "epoch2_6.83.json")
	signature, _ := recordedReceipt(t, "recover_twice_log", "epoch2_signature_2.12.json")
	inner := *whole // its path leads, after one step, to a digest of at least two transactions
	verifyFile(t, whole, service).Exits(exitOK).Prints("is valid: the service committed transaction 6.83\n")
	leaf := *whole
	leaf.Proof = whole.Proof[:1]
	up := leaf.Root()
	inner.Components, inner.Leaf, inner.Proof = nil, &up, whole.Proof[1:]
	for name, c := range map[string]struct {
		r      *receipt.Receipt
		want   string
		proves receipt.Proves
	}{
		"inner node":  {&inner, "proves no commit: digest " + up.Hex() + " is under a root that a node of the service signed; the receipt names no transaction\n", receipt.ProvesDigest},
		"a signature": {signature, "proves no commit: a node of the service signed digest " + signature.Leaf.Hex() + ", as it signs roots; the receipt names no transaction\n", receipt.ProvesSignature},
	} {
		verifyFile(t, c.r, service).Exits(exitRefused).PrintsOnly("").
			PrintsStderr("--allow-uncommitted")
		verifyFile(t, c.r, service, "--allow-unproven").Exits(exitRefused)
		verifyFile(t, c.r, service, "--allow-uncommitted").Exits(exitOK).Prints(c.want)
		var v receiptReport
		verifyFile(t, c.r, service, "--allow-uncommitted", "--output", "json").Decode(&v)
		if v.Proves != c.proves || v.Transaction != "" || v.Valid {
			t.Errorf("%+v", name)
		}
	}
}

// The proof also relies on the keys from before the recoveries.
func TestReceiptOfAnOlderService(t *testing.T) {
	r, service := recordedReceipt(t, "recover_twice_log", "epoch2_2.17.json")
	verifyFile(t, r, service).Exits(exitOK).Prints("endorsed  by the service before its recovery")
}

// The certificate of a recorded service on P-256 is self-signed, over a digest that could be a
// root.
func TestReceiptVerifyRefusesACertificate(t *testing.T) {
	service := filepath.Join(fixture.Dir(t, "ccf-services", "owner_p256"),
		"common", "service_cert.pem")
	text := fixture.File(t, service)
	cert := pki.Parse(t, text)
	leaf := ledger.Digest(sha256.Sum256(cert.RawTBSCertificate))
	r := &receipt.Receipt{
		Cert: string(text), NodeID: keys.CertKeyID(cert), Leaf: &leaf, Proof: []merkle.Step{},
		Signature: cert.Signature,
	}
	verifyFile(t, r, service).Exits(exitRefused).PrintsStderr("only nodes sign roots")
}

func TestReceiptsOfOtherServices(t *testing.T) {
	verify := func(name, anchor string) fixture.CommandResult {
		dir := fixture.Dir(t, "statements")
		return runCLI(t, "receipt", "verify", filepath.Join(dir, name),
			"--service-cert", filepath.Join(dir, anchor))
	}
	verify("mst-uvm.transparent.cose", "mst-uvm.service.pem").Exits(exitOK).
		Prints("the service registered it; its issuer's signature is not checked")
	verify("acl-claims.answer.json", "acl-claims.service.pem").Exits(exitOK).
		Prints("the receipt and its application claims (1)\n")
	verify("ccf7-a.receipt.cose", "ccf7-a.service-key.pem").Exits(exitOK).Prints("(COSE receipt)")
	verify("mst-uvm.receipt.cose", "ccf7-a.service-key.pem").Exits(exitRefused)
}
