package azure_test

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/google/go-tpm/tpm2"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/pin"
	"concordat/node/attest/snp"
	"concordat/tests/fixture"
	"concordat/tests/processor"
	"concordat/tests/simdevice"
)

var nodeKey = []byte("the key of a node")

// scenario is a simulated machine, with changes to what it shows.
type scenario struct {
	*simdevice.Azure
	message func(*tpm2.TPMSAttest) // before it is signed
	chain   func(*azure.Chain)     // after that
}

func newScenario(t testing.TB) *scenario {
	return &scenario{
		fixture.Must(simdevice.StartAzure("image"))(t), func(*tpm2.TPMSAttest) {}, func(*azure.Chain) {},
	}
}

func (s *scenario) evidence(t testing.TB) *attest.Evidence {
	data := attest.BindKey(nodeKey)
	chain := &azure.Chain{
		Paravisor: *fixture.Must(s.ReadParavisor())(t),
		Quote:     *fixture.Must(s.QuoteWith(data[:], s.message))(t),
	}
	s.chain(chain)
	return &attest.Evidence{
		Format: attest.FormatAzureSNP, Quote: chain.Encode(), Endorsements: s.Endorsements().PEM(),
	}
}

func (s *scenario) verifier() *azure.Verifier {
	return &azure.Verifier{SNP: &snp.Verifier{Now: time.Now, Roots: s.Roots()}}
}

func (s *scenario) verify(t testing.TB) (*attest.Claims, error) {
	return s.verifier().Verify(s.evidence(t))
}

func TestClaimsNameTheImageAndTheKey(t *testing.T) {
	s := newScenario(t)
	c := fixture.Must(s.verify(t))(t)
	fixture.Equal(t, c.Format, attest.FormatAzureSNP)
	fixture.Equal(t, c.HostData, s.HostData())
	fixture.Equal(t, *c.UVM, recordedParavisors[1])
	if !c.BoundTo(nodeKey) || c.BoundTo([]byte("another key")) || c.FirmwareOnly || c.TCB == nil {
		t.Errorf("%+v", c)
	}
	for i := range s.PCRs {
		s := newScenario(t)
		s.PCRs[i][0] ^= 1
		other := fixture.Must(s.verify(t))(t)
		fixture.Equal(t, !other.SameCode(c), i == 2 || i == 4 || i == 9, "other code by PCR", i)
	}
}

// selecting returns a change that names other registers, and leaves the digest of their values.
func selecting(banks ...tpm2.TPMSPCRSelection) func(*tpm2.TPMSAttest) {
	return func(m *tpm2.TPMSAttest) {
		info, _ := m.Attested.Quote()
		info.PCRSelect.PCRSelections = banks
	}
}

func TestEachFaultIsNamed(t *testing.T) {
	bank := func(hash tpm2.TPMIAlgHash, bits ...byte) tpm2.TPMSPCRSelection {
		return tpm2.TPMSPCRSelection{Hash: hash, PCRSelect: bits}
	}
	otherTPM := newScenario(t)
	otherTPM.Key = fixture.Must(rsa.GenerateKey(rand.Reader, 1024))(t)
	otherQuote := fixture.Must(otherTPM.Quote(nil))(t)
	for name, c := range map[string]struct {
		change func(*scenario)
		cause  string
	}{
		"debugging":           {func(s *scenario) { s.Policy = processor.PolicyDebug }, "allows debugging"},
		"the guest's level":   {func(s *scenario) { s.VMPL = 2 }, "not the paravisor (VMPL 2)"},
		"no ID key":           {func(s *scenario) { s.IDKeyDigest = [48]byte{} }, "has no ID key"},
		"another ID key":      {func(s *scenario) { s.IDKeyDigest[47]++ }, "unknown ID key"},
		"an old paravisor":    {func(s *scenario) { s.GuestSVN = 9 }, "older than 10"},
		"an old one on Genoa": {func(s *scenario) { s.GuestSVN = 1<<16 | 9 }, "older than 10"},
		"no kernel":           {func(s *scenario) { s.PCRs[9] = [32]byte{} }, "PCR 9 is zero"},
		"a short key":         {func(s *scenario) { s.Key = otherTPM.Key }, "not RSA of 2048"},
		"other claims": {func(s *scenario) {
			s.chain = func(c *azure.Chain) { c.Claims = append(c.Claims, ' ') }
		}, "about other claims"},
		"another TPM's quote": {func(s *scenario) {
			s.chain = func(c *azure.Chain) { c.Quote = *otherQuote }
		}, "did not sign the quote"},
		"bytes behind the signature": {func(s *scenario) {
			s.chain = func(c *azure.Chain) { c.Signature = append(c.Signature, 0) }
		}, "did not sign the quote"},
		"other values": {func(s *scenario) {
			s.chain = func(c *azure.Chain) { c.PCRs[4*32] ^= 1 }
		}, "do not have the values"},
		"fewer values": {func(s *scenario) {
			s.chain = func(c *azure.Chain) { c.PCRs = c.PCRs[:9*32] }
		}, "16 or 24 registers"},
		"the guest's own bytes": {func(s *scenario) {
			s.message = func(m *tpm2.TPMSAttest) { m.Magic = 0 }
		}, "not one that the TPM made"},
		"another statement": {func(s *scenario) {
			s.message = func(m *tpm2.TPMSAttest) {
				m.Type = tpm2.TPMSTAttestCertify
				m.Attested = tpm2.NewTPMUAttest(m.Type, &tpm2.TPMSCertifyInfo{})
			}
		}, "not a quote"},
		"long data": {func(s *scenario) {
			s.message = func(m *tpm2.TPMSAttest) { m.ExtraData.Buffer = make([]byte, 65) }
		}, "more than 64 bytes"},
		"later registers": {func(s *scenario) {
			s.message = selecting(bank(tpm2.TPMAlgSHA256, 0, 0xff, 0xff))
		}, "about other registers"},
		"another bank": {func(s *scenario) {
			s.message = selecting(bank(tpm2.TPMAlgSHA1, 0xff, 0xff, 0))
		}, "about other registers"},
		"another order": {func(s *scenario) {
			s.message = selecting(bank(tpm2.TPMAlgSHA256, 0, 0xff, 0),
				bank(tpm2.TPMAlgSHA256, 0xff, 0, 0))
		}, "about other registers"},
	} {
		s := newScenario(t)
		c.change(s)
		fixture.Fails(t, fixture.Err(s.verify(t)), c.cause, name)
	}
	s := newScenario(t)
	e := s.evidence(t)
	amd := &azure.Verifier{SNP: &snp.Verifier{Now: time.Now}}
	fixture.Fails(t, fixture.Err(amd.Verify(e)), "SEV-SNP", "under AMD's roots")
	e.UVMEndorsements = []byte{1}
	fixture.Fails(t, fixture.Err(s.verifier().Verify(e)), "no UVM endorsement")
}

// Microsoft updates the paravisor without asking, so a pin has its least version, and no
// measurement. The same paravisor under another ID key is somebody else's.
func TestAPinHasTheParavisorAndTheImage(t *testing.T) {
	p := &pin.Pin{}
	fixture.Check(t, p.Add(fixture.Must(newScenario(t).verify(t))(t)))
	for name, c := range map[string]struct {
		change  func(*scenario)
		allowed bool
	}{
		"an update":      {func(s *scenario) { s.GuestSVN++; s.Measurement[0]++ }, true},
		"an older one":   {func(s *scenario) { s.GuestSVN-- }, false},
		"another family": {func(s *scenario) { s.FamilyID[0]++ }, false},
		"another ID key": {func(s *scenario) { s.IDKeyDigest[0]++ }, false},
		"another image":  {func(s *scenario) { s.PCRs[4][0]++ }, false},
	} {
		s := newScenario(t)
		c.change(s)
		v := s.verifier()
		v.AnyParavisor = true
		err := p.Allows(fixture.Must(v.Verify(s.evidence(t)))(t, name))
		fixture.Equal(t, err == nil, c.allowed, name, err)
	}
}

// The host data was computed with Python's hashlib. PCR 2 is that of the recordings.
func TestListedValues(t *testing.T) {
	empty := azure.EmptyPCR2()
	fixture.Equal(t, hex.EncodeToString(empty[:]),
		"3d458cfe55cc03ea1f443f1562beec8df51c75e14a9fcf9a7234a13f198e7969")
	fixture.Equal(t, azure.HostData(empty, [32]byte{4}, [32]byte{9}),
		"a99966f220c9576e7c3de762ccc19b6bfd93a225f6fc62404e63571bc629367f")
}

func TestOtherMachinesOfAzure(t *testing.T) {
	s := newScenario(t)
	const words = 32 + snp.ReportSize
	for cause, c := range map[string]struct{ at, value int }{
		"not a report":               {0, 'X'},
		"is not confidential":        {words + 8, 1},
		"this kind is not supported": {words + 8, 4},
		"not SHA-256":                {words + 12, 2},
		"ends before its claims":     {words + 19, 0xff},
	} {
		report := fixture.Must(s.ParavisorReport(&s.Key.PublicKey))(t)
		report[c.at] = byte(c.value)
		fixture.Fails(t, fixture.Err(azure.ParseParavisor(report)), cause)
	}
	fixture.Fails(t, fixture.Err(azure.ParseChain([]byte(strings.Repeat("a", 1<<15)))), "at most")
}
