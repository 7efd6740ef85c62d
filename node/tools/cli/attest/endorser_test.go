package attest

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"path/filepath"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"concordat/ledger/cose"
	"concordat/node/attest/snp"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// endorse makes an endorsement of a machine that looks like Microsoft's, under a made-up authority.
func endorse(t *testing.T, measurement []byte) (did string, endorsement []byte) {
	t.Helper()
	ca := pki.Authority(t, "Microsoft Supply Chain RSA Root CA 2022")
	signer := pki.Issue(t, x509.Certificate{
		Subject:            pkix.Name{CommonName: "ContainerPlat"},
		UnknownExtKeyUsage: []asn1.ObjectIdentifier{{1, 3, 6, 1, 4, 1, 311, 76, 59, 1, 2}},
	}, ca)
	sum := sha256.Sum256(ca.Cert.Raw)
	did = "did:x509:0:sha256:" + base64.RawURLEncoding.EncodeToString(sum[:]) +
		"::eku:1.3.6.1.4.1.311.76.59.1.2"
	protected := fixture.Must(cbor.Marshal(map[any]any{
		1: cose.ES384, 33: []any{signer.Cert.Raw, ca.Cert.Raw}, 259: "application/octet-stream",
		15: map[any]any{1: did, 2: "ContainerPlat-AMD-UVM", "svn": 104},
	}))(t)
	digest := fixture.Must(cose.ToBeSigned(cose.ES384, protected, measurement))(t)
	signature := fixture.Must(signer.Key.SignRaw(rand.Reader, digest))(t)
	return did, (&cose.Sign1{
		Protected: protected, Unprotected: []byte{0xa0}, Payload: measurement, Signature: signature,
	}).Marshal()
}

// TestAnybodyCanEndorseAMachine: so the endorser must be Microsoft, or the one that the user named.
func TestAnybodyCanEndorseAMachine(t *testing.T) {
	report := fixture.Read(t, "attestation", "snp", "npm.bin")
	r := fixture.Must(snp.ParseReport(report))(t)
	did, endorsement := endorse(t, r.Measurement[:])
	forged, dir := fixture.Save(t, "uvm.cose", endorsement), fixture.Dir(t, "attestation", "snp")

	for _, args := range [][]string{
		{"check", "--format=uvm", "--evidence", forged},
		{"check", "--format=uvm", "--evidence", forged, "--collateral", filepath.Join(dir, "npm.bin")},
		{"check", "--format=snp", "--evidence", filepath.Join(dir, "npm.bin"), "--collateral", filepath.Join(dir, "npm.pem"), "--collateral", forged},
	} {
		runCLI(t, args...).Exits(cmdutil.ExitRefused).PrintsOnly("").PrintsStderr(did, "--issuer")
		runCLI(t, append(args, "--issuer", did+":other")...).Exits(cmdutil.ExitRefused)
		runCLI(t, append(args, "--issuer", did)...).Exits(cmdutil.ExitOK).Prints(did)
	}
	runCLI(t, "check", "--format=uvm", "--evidence", filepath.Join(dir, "npm.uvm.cose"), "--issuer",
		did).Exits(cmdutil.ExitRefused)
	runCLI(t, "check", "--format=snp", "--evidence", filepath.Join(dir, "npm.bin"), "--collateral",
		filepath.Join(dir, "npm.pem"), "--issuer", did).Exits(cmdutil.ExitRefused).
		PrintsStderr("has no endorsement")
}
