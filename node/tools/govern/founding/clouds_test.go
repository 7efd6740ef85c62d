package founding

import (
	"encoding/hex"
	"strings"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/platform"
	"concordat/node/client"
	"concordat/node/host/config"
	"concordat/tests/fixture"
)

// verifiedAs is a verifier that finds these claims in any evidence.
type verifiedAs attest.Claims

func (c verifiedAs) Verify(*attest.Evidence) (*attest.Claims, error) {
	return (*attest.Claims)(&c), nil
}

func verifyClaims(code Code, c verifiedAs) error {
	return code.verifyEvidence(c, &client.Evidence{
		Format: string(c.Format), NodeID: hex.EncodeToString(c.ReportData[:32]),
	})
}

func founderConfig(t *testing.T, code Code) *config.Node {
	c := newCharter(t)
	c.Code = code
	fixture.Check(t, c.Code.validate())
	at := fixture.Must(NewAddresses(c.Address, "", ""))(t)
	n, ignored, err := config.Read(encodeFile(founderFiles(c, at, "").config))
	fixture.Check(t, err)
	fixture.Equal(t, len(ignored), 0)
	return n
}

func TestFoundingOnAzure(t *testing.T) {
	code := Code{Platform: platform.AzureSNP, HostData: strings.Repeat("ab", 32)}
	n := founderConfig(t, code)
	if n.Attestation.Platform != "AzureSNP" || len(n.Attestation.Servers) == 0 || n.Output.Sealed != "" {
		t.Errorf("%+v, sealed in %q", n.Attestation, n.Output.Sealed)
	}
	claims := verifiedAs{Format: attest.FormatAzureSNP, Measurement: "any", HostData: code.HostData}
	fixture.NoError(t, verifyClaims(code, claims))
	claims.HostData = strings.Repeat("cd", 32)
	fixture.Fails(t, verifyClaims(code, claims), "runs other code")
}

// The machine of `image run` has no other way to its processor's certificates.
func TestFoundingOnAServerNamesAMD(t *testing.T) {
	n := founderConfig(t, Code{
		Platform: platform.SNP, Measurement: strings.Repeat("5f", 48), HostData: strings.Repeat("0", 64),
	})
	if s := n.Attestation.Servers; len(s) != 1 || s[0].Type != "AMD" {
		t.Errorf("%+v", s)
	}
}

func TestFoundingWhereOnlyFirmwareIsMeasured(t *testing.T) {
	code := Code{
		Platform: platform.SNP, Measurement: strings.Repeat("5f", 48), HostData: strings.Repeat("0", 64),
	}
	claims := verifiedAs{
		Format: attest.FormatSNP, Measurement: code.Measurement, HostData: code.HostData,
		FirmwareOnly: true,
	}
	fixture.Fails(t, verifyClaims(code, claims), "only a cloud's firmware")
	code.Flaws = []string{"firmware-only"}
	fixture.NoError(t, verifyClaims(code, claims))
	if n := founderConfig(t, code); !n.Attestation.AllowFirmwareOnly || n.Output.Sealed != "" ||
		len(code.Allowed()) > 0 {
		t.Errorf("%+v, sealed in %q, allowed %q", n.Attestation, n.Output.Sealed, code.Allowed())
	}
}
