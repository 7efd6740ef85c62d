package dcap_test

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"reflect"
	"slices"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/tests/fixture"
	"concordat/tests/processor"
)

// mintedCase is one piece of evidence below a test's own root: how it differs, and the verifier's
// answer. An empty refusal means that it is accepted.
type mintedCase struct {
	name    string
	tee     dcap.TEE
	change  func(*mint)
	options func(*dcap.Options)
	refusal string
	status  dcap.Status // if accepted; UpToDate if empty
}

func runMinted(t *testing.T, cases []mintedCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			m := newMint(t, c.tee)
			if c.change != nil {
				c.change(m)
			}
			claims, err := m.verify(c.options, m.Evidence())
			if c.refusal != "" {
				if !fixture.ErrorContains(err, c.refusal) {
					t.Fatalf("%+v, %v; want an error with %q", claims, err, c.refusal)
				}
				return
			}
			fixture.Check(t, err)
			want := string(c.status)
			if want == "" {
				want = "UpToDate"
			}
			if claims.Status != want || !bytes.HasPrefix(claims.ReportData[:],
				processor.Digest("report data")) {
				t.Errorf("claims %+v, want status %s", claims, want)
			}
		})
	}
}

func TestQuoteVersions(t *testing.T) {
	version := func(v uint16) func(*mint) { return func(m *mint) { m.Version = v } }
	runMinted(t, []mintedCase{
		{name: "SGX, version 3"},
		{name: "SGX, version 4", change: version(4)},
		{name: "SGX, version 5", change: version(5)},
		{name: "TDX, version 4", tee: dcap.TDX},
		{name: "TDX 1.0, version 5", tee: dcap.TDX, change: version(5)},
		{name: "TDX 1.5, version 5", tee: dcap.TDX, change: func(m *mint) { m.Version, m.Body = 5, append(m.Body, make([]byte, 64)...) }},
		{name: "version 2", change: version(2), refusal: "version 2; 3 to 5 are known"},
		{name: "version 6", change: version(6), refusal: "version 6; 3 to 5 are known"},
		{name: "a report too long", change: func(m *mint) { m.Version, m.Body = 5, append(m.Body, 0) }, refusal: "not known"},
		{name: "a processor of the other authority", change: func(m *mint) {
			m.PCK, m.CRLFrom = m.Certify(m.Processor), m.Processor
		}},
	})
}

// A certificate below the trusted root is not enough to sign a document.
func TestSignersAreWhoTheyMustBe(t *testing.T) {
	runMinted(t, []mintedCase{
		{name: "a processor signs TCB info", change: func(m *mint) { m.InfoSigner = m.PCK }, refusal: "may not sign what is said about platforms"},
		{name: "a processor signs the identity", change: func(m *mint) { m.IdentitySigner = m.PCK }, refusal: "may not sign what is said about platforms"},
		{name: "an authority signs TCB info", change: func(m *mint) { m.InfoSigner = m.Platform }, refusal: "may not sign what is said about platforms"},
		{name: "the signer of documents plays processor", change: func(m *mint) { m.PCK = m.Signing }, refusal: "does not issue certificates for processors"},
		{name: "a processor without a platform", change: func(m *mint) { m.PCK = m.Issue("Intel SGX PCK Certificate", m.Platform, nil, false) }, refusal: "does not say which platform"},
		{name: "an authority that may not be one", change: func(m *mint) { m.Platform = m.Issue("Intel SGX PCK Platform CA", m.Root, nil, false) }, refusal: "is not signed by the next one in the chain"},
		{name: "a list of another authority", change: func(m *mint) { m.CRLFrom = m.Processor }, refusal: `is of "Intel SGX PCK Processor CA", not of "Intel SGX PCK Platform CA"`},
		{name: "another quoting enclave", change: func(m *mint) { m.QE[130]++ }, refusal: "another enclave than Intel's"},
		{name: "a quoting enclave in debug mode", change: func(m *mint) { m.QE[48] |= 2 }, refusal: "another enclave than Intel's"},
		{name: "another product of the same author", change: func(m *mint) { m.QE[256]++ }, refusal: "another enclave than Intel's"},
		{name: "another root", options: func(o *dcap.Options) { o.Root[0]++ }, refusal: "do not lead to the trusted root"},
		{name: "Intel's root", options: func(o *dcap.Options) { o.Root = [32]byte{} }, refusal: "do not lead to the trusted root"},
	})
}

func TestRevoked(t *testing.T) {
	runMinted(t, []mintedCase{
		{name: "the processor", change: func(m *mint) { m.RevokedPCK = append(m.RevokedPCK, m.Signing.Cert, m.PCK.Cert) }, refusal: `"Intel SGX PCK Certificate" was revoked`},
		{name: "another processor", change: func(m *mint) { m.RevokedPCK = append(m.RevokedPCK, m.Signing.Cert) }},
		{name: "its authority", change: func(m *mint) { m.RevokedRoot = append(m.RevokedRoot, m.Platform.Cert) }, refusal: `"Intel SGX PCK Platform CA" was revoked`},
		{name: "lists of changes only", change: func(m *mint) { // RFC 5280, section 5.2.4
			m.CRLMore = []pkix.Extension{{
				Id: asn1.ObjectIdentifier{2, 5, 29, 27}, Critical: true, Value: []byte{2, 1, 1},
			}}
		}, refusal: "may be incomplete"},
		{name: "the signer of documents", change: func(m *mint) { m.RevokedRoot = append(m.RevokedRoot, m.Signing.Cert) }, refusal: `"Intel SGX TCB Signing" was revoked`},
	})
}

func TestValidityPeriods(t *testing.T) {
	at := func(days int) func(*dcap.Options) {
		return func(o *dcap.Options) {
			o.Now = func() time.Time { return today.AddDate(0, 0, days) }
		}
	}
	lax := func(days int) func(*dcap.Options) {
		return func(o *dcap.Options) { at(days)(o); o.Policy.Expired = true }
	}
	longer := func(name string) func(*mint) {
		return func(m *mint) {
			map[string]map[string]any{"info": m.Info, "identity": m.Identity}[name]["nextUpdate"] =
				today.AddDate(1, 0, 0)
			m.CRLUntil = today.AddDate(1, 0, 0)
		}
	}
	runMinted(t, []mintedCase{
		{name: "the last day", options: at(28)},
		{name: "TCB info ended", change: longer("identity"), options: at(30), refusal: "the TCB info expired at 2030-07-14T12:00:00Z: fetch newer collateral"},
		{name: "the identity ended", change: longer("info"), options: at(30), refusal: "the quoting enclave's identity expired at"},
		{name: "the lists ended", options: at(31), refusal: "the root's list of revoked certificates expired at"},
		{name: "ended, allowed", options: lax(400)},
		{name: "before the collateral", options: at(-3), refusal: "is not valid before"},
		{name: "before the collateral, allowed to be old", options: lax(-3), refusal: "is not valid before"},
		{name: "the processor's certificate ended, which no policy allows", options: lax(365 * 4), refusal: `the certificate "Intel SGX PCK Certificate" expired at`},
		{name: "evaluation as demanded", options: func(o *dcap.Options) { o.Policy.MinEvaluation = 30 }},
		{name: "an old TCB info", options: func(o *dcap.Options) { o.Policy.MinEvaluation = 31 }, refusal: "the TCB info is of evaluation 30, the policy demands 31"},
		{name: "an old identity", change: func(m *mint) { m.Identity["tcbEvaluationDataNumber"] = 29 }, options: func(o *dcap.Options) { o.Policy.MinEvaluation = 30 }, refusal: "identity is of evaluation 29"},
	})
}

func TestLevels(t *testing.T) {
	accept := func(s ...dcap.Status) func(*dcap.Options) {
		return func(o *dcap.Options) { o.Policy.Statuses = s }
	}
	advisories := func(a ...string) func(*dcap.Options) {
		return func(o *dcap.Options) {
			o.Policy = dcap.Policy{Statuses: []dcap.Status{dcap.HardeningNeeded}, Advisories: a}
		}
	}
	hardening := func(m *mint) {
		m.SetTCBLevel("SWHardeningNeeded", "INTEL-SA-00615", "INTEL-SA-00657")
	}
	runMinted(t, []mintedCase{
		{name: "flaws that code works around", change: hardening, refusal: "the platform is SWHardeningNeeded, not UpToDate (INTEL-SA-00615, INTEL-SA-00657)"},
		{name: "the same, accepted", change: hardening, options: accept(dcap.HardeningNeeded), status: dcap.HardeningNeeded},
		{name: "each flaw accepted", change: hardening, options: advisories("INTEL-SA-00657", "INTEL-SA-00615"), status: dcap.HardeningNeeded},
		{name: "one flaw accepted", change: hardening, options: advisories("INTEL-SA-00657"), refusal: "flaws that the policy does not accept (INTEL-SA-00615)"},
		{name: "no flaw accepted", change: hardening, options: advisories([]string{}...), refusal: "(INTEL-SA-00615, INTEL-SA-00657)"},
		{name: "a revoked platform", change: func(m *mint) { m.SetTCBLevel("Revoked") }, options: accept(dcap.Statuses[:len(dcap.Statuses)-1]...), refusal: "the platform is Revoked"},
		{name: "a status that nobody knows", change: func(m *mint) { m.SetTCBLevel("Splendid") }, refusal: "the platform is Splendid"},
		{name: "older than all levels", change: func(m *mint) {
			m.Info["tcbLevels"].([]any)[0].(map[string]any)["tcb"].(map[string]any)["pcesvn"] = 12
		}, refusal: "older than any that Intel knows"},
		{name: "a component older than all levels", change: func(m *mint) {
			m.Info["tcbLevels"].([]any)[0].(map[string]any)["tcb"].(map[string]any)["sgxtcbcomponents"].([]any)[15] = map[string]any{"svn": 5}
		}, refusal: "older than any that Intel knows"},
		{name: "an old quoting enclave", change: func(m *mint) { m.QE[258] = 6 }, refusal: "the platform is OutOfDate, not UpToDate (INTEL-SA-00477)"},
		{name: "a revoked quoting enclave", change: func(m *mint) { m.QE[258] = 3 }, options: accept(dcap.OutOfDate), refusal: "the platform is Revoked"},
		{name: "an ancient quoting enclave", change: func(m *mint) { m.QE[258] = 0 }, refusal: "the quoting enclave is older than any"},
		{name: "another processor's TCB info", change: func(m *mint) { m.Info["fmspc"] = "00906ED50001" }, refusal: "about processors"},
		{name: "another provisioning enclave's TCB info", change: func(m *mint) { m.Info["pceId"] = "0001" }, refusal: "about processors"},
		{name: "levels of another type", change: func(m *mint) { m.Info["tcbType"] = 1 }, refusal: "which is not known here"},
		{name: "TCB info for TDX", change: func(m *mint) { m.Info["id"] = "TDX" }, refusal: `TCB info about "TDX"`},
		{name: "the quoting enclave of TDX", change: func(m *mint) { m.Identity["id"] = "TD_QE" }, refusal: `it identifies "TD_QE"`},
		{name: "debug", change: func(m *mint) { m.Body[48] |= 2 }, refusal: "can read the memory"},
		{name: "64-bit code in 32 bits", change: func(m *mint) { m.Body[48] &^= 4 }, refusal: "a mode that it was not written for"},
		{name: "an enclave that was not begun", change: func(m *mint) { m.Body[48] &^= 1 }, refusal: "a mode that it was not written for"},
		{name: "debug, allowed", change: func(m *mint) { m.Body[48] |= 2 }, options: func(o *dcap.Options) { o.Policy.Debug = true }},
	})
}

func TestTDXMachines(t *testing.T) {
	set := func(place int, value byte) func(*mint) {
		return func(m *mint) { m.Body[place] = value }
	}
	oldModule := func(m *mint) { m.Body[processor.TDSVN] = 4 }
	// The machine was started under an old module, which the host has replaced since.
	below := func(module byte) func(*mint) {
		return func(m *mint) {
			oldModule(m)
			m.Version, m.Body = 5, append(m.Body, make([]byte, 64)...)
			copy(m.Body[processor.TDSVNNow:], m.Body[:16])
			m.Body[processor.TDSVNNow] = module
		}
	}
	const migratable = 1 << 5
	runMinted(t, []mintedCase{
		{name: "started before its host was updated", tee: dcap.TDX, change: below(5), refusal: "the platform is OutOfDate, not UpToDate (INTEL-SA-01314); it is enough to start this machine again"},
		{name: "with a history of moves", tee: dcap.TDX, change: func(m *mint) { m.Version, m.Body = 5, append(m.Body, make([]byte, 301)...) }, refusal: "start it without the attribute SERVTD_EXT"},
		{name: "debug", tee: dcap.TDX, change: set(processor.TDAttributes, 1), refusal: "can read the memory"},
		{name: "another kind of debug", tee: dcap.TDX, change: set(processor.TDAttributes, 0x80), refusal: "can read the memory"},
		{name: "may move to who knows where", tee: dcap.TDX, change: set(processor.TDAttributes+3, migratable), refusal: "another machine may get a copy"},
		{name: "may move, and says where", tee: dcap.TDX, change: func(m *mint) {
			m.Version, m.Body = 5, append(m.Body, make([]byte, 64)...)
			m.Body[processor.TDAttributes+3] = migratable
			copy(m.Body[processor.TDServiceTD:], processor.Digest("mover"))
		}},
		{name: "an old module", tee: dcap.TDX, change: oldModule, refusal: "the platform is OutOfDate, not UpToDate (INTEL-SA-01314)"},
		{name: "an old module, accepted", tee: dcap.TDX, change: oldModule, options: func(o *dcap.Options) { o.Policy.Statuses = []dcap.Status{dcap.OutOfDate} }, status: dcap.OutOfDate},
		{name: "an ancient module", tee: dcap.TDX, change: set(processor.TDSVN, 1), refusal: "the TDX module is older than any"},
		{name: "an unknown module", tee: dcap.TDX, change: set(processor.TDSVN+1, 0xab), refusal: "does not know the TDX module TDX_AB"},
		{name: "another author's module", tee: dcap.TDX, change: set(processor.TDModule, 1), refusal: "another TDX module than Intel's"},
		{name: "a module with attributes", tee: dcap.TDX, change: set(processor.TDAttributes-1, 1), refusal: "another TDX module than Intel's"},
		{name: "the first module", tee: dcap.TDX, change: set(processor.TDSVN+1, 0)},
		{name: "another author's first module", tee: dcap.TDX, change: func(m *mint) { m.Body[processor.TDSVN+1], m.Body[processor.TDModule] = 0, 1 }, refusal: "another TDX module than Intel's"},
		{name: "TCB info for SGX", tee: dcap.TDX, change: func(m *mint) { m.Info["id"] = "SGX" }, refusal: `TCB info about "SGX"`},
	})
}

// TestTheMeasurementOfAMachineCoversWhatItRuns: it has more than the firmware's digest, which would
// not cover the kernel.
func TestTheMeasurementOfAMachineCoversWhatItRuns(t *testing.T) {
	seen := map[string]int{}
	for _, place := range []int{
		-1, processor.TDMRTD, processor.TDRTMR1 - 48, processor.TDRTMR1, processor.TDRTMR1 + 48,
		processor.TDRTMR1 + 96, processor.TDServiceTD,
	} {
		m := newMint(t, dcap.TDX)
		m.Version, m.Body = 5, append(m.Body, make([]byte, 64)...)
		if place >= 0 {
			m.Body[place]++
		}
		c := fixture.Must(m.verify(nil, m.Evidence()))(t)
		if other, found := seen[c.Measurement]; found || len(c.Measurement) != 96 {
			t.Errorf("%q is the measurement with byte %d changed, and with %d",
				c.Measurement, place, other)
		}
		seen[c.Measurement] = place
	}
}

func TestWhichCollateralIsNeeded(t *testing.T) {
	m := newMint(t, dcap.SGX)
	e := m.Evidence()
	e.Endorsements = nil
	fixture.Fails(t, fixture.Err(m.verify(nil, e)), "no collateral", "without any")
	want := dcap.CollateralID{TEE: dcap.SGX, FMSPC: "00906ed50000", CA: "platform"}
	fixture.Equal(t, fixture.Must(dcap.RequiredCollateral(e.Quote))(t), want)
}

// TestCollateralInEachForm: it accepts lists as DER, PEM and hexadecimal digits, and sets in both
// kinds of file. A missing part is refused.
func TestCollateralInEachForm(t *testing.T) {
	m := newMint(t, dcap.SGX)
	e, set := m.Evidence(), m.Collateral()
	der := set.PCKCRL
	text := bytes.ReplaceAll(keys.CertPEM(der), []byte("CERTIFICATE"), []byte("X509 CRL"))
	mixed := bytes.ToUpper([]byte(hex.EncodeToString(der)))
	mixed[1] = '0'
	mixed[bytes.IndexAny(mixed, "ABCDEF")] |= 0x20
	for name, c := range map[string]struct {
		list []byte
		ok   bool
	}{
		"DER": {der, true}, "DER with a zero": {append(bytes.Clone(der), 0), true}, "DER with two": {append(bytes.Clone(der), 0, 0), false}, "PEM": {text, true}, "small digits": {[]byte(hex.EncodeToString(der)), true}, "capital digits": {bytes.ToUpper([]byte(hex.EncodeToString(der))), true},
		"both digits": {mixed, false}, "two lists": {append(bytes.Clone(text), text...), false}, "none": {nil, false}, "junk": {[]byte("30xx"), false},
	} {
		set.PCKCRL = c.list
		for _, tee := range []dcap.TEE{dcap.SGX, dcap.TDX} { // kind of file; each can have any set
			e.Endorsements = set.Marshal(tee)
			if again, err := dcap.ParseCollateral(e.Endorsements); err != nil ||
				c.list != nil && !reflect.DeepEqual(again, set) {
				t.Errorf("%s: does not come back from the file for %s: %v", name, tee, err)
			}
			if _, err := m.verify(nil, e); c.ok != (err == nil) {
				t.Errorf("%s in the file for %s: %v", name, tee, err)
			}
		}
	}
	set.PCKCRL, set.PCKCRLChain = der, nil
	e.Endorsements = set.Marshal(dcap.SGX)
	fixture.NoError(t, fixture.Err(m.verify(nil, e)),
		"without the list's certificates, which the quote has")
	set.PCKCRLChain = m.Chain(m.Processor)
	e.Endorsements = set.Marshal(dcap.SGX)
	if _, err := m.verify(nil, e); err == nil {
		t.Error("the list's certificates are of another authority, and nobody minds")
	}
}

func TestInvalidPolicies(t *testing.T) {
	for _, s := range []dcap.Status{dcap.Revoked, "revoked", ""} {
		if _, err := dcap.New(dcap.Options{
			Now: time.Now, Policy: dcap.Policy{Statuses: []dcap.Status{s}},
		}); err == nil {
			t.Errorf("a policy accepts %q", s)
		}
	}
	if _, err := dcap.New(dcap.Options{}); err == nil {
		t.Error("a verifier without a clock")
	}
}

// The format of the evidence decides which tables of trusted code apply, so it must match the
// quote.
func TestWrongKindOfEvidence(t *testing.T) {
	for tee, format := range map[dcap.TEE]attest.Format{
		dcap.SGX: attest.FormatTDX, dcap.TDX: attest.FormatSGX,
	} {
		m := newMint(t, tee)
		e := m.Evidence()
		e.Format = format
		fixture.Fails(t, fixture.Err(m.verify(nil, e)), "as evidence of", "a quote about", tee,
			"as", format)
		e.Format = attest.FormatSNP
		if _, err := m.verify(nil, e); err == nil {
			t.Errorf("a quote about %s as one of SEV-SNP", tee)
		}
	}
}

// Certificates and parts of the quote in another order are refused.
func TestReordered(t *testing.T) {
	m := newMint(t, dcap.SGX)
	e := m.Evidence()
	q := e.Quote
	begin := []byte("-----BEGIN CERTIFICATE-----")
	at := bytes.Index(q, begin)
	certs := bytes.SplitAfter(q[at:], []byte("-----END CERTIFICATE-----\n"))[:3]
	for _, order := range [][]int{{0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		e.Quote = slices.Clone(q[:at])
		for _, i := range order {
			e.Quote = append(e.Quote, certs[i]...)
		}
		if _, err := m.verify(nil, e); err == nil {
			t.Errorf("certificates in the order %d are accepted", order)
		}
	}
	e.Quote = slices.Concat(q[:48], q[436:500], q[112:436], q[48:112], q[500:])
	if _, err := m.verify(nil, e); err == nil {
		t.Error("parts of the quote change places, and nobody minds")
	}
}

func init() {
	dcap.Mint = func(t testing.TB, tee dcap.TEE) ([]byte, *dcap.Collateral) {
		m := newMint(t, tee)
		return m.Evidence().Quote, m.Collateral()
	}
}

// A bit changes in each byte of a quote before its certificates, and in some of Intel's documents.
func TestFlippedBitsOfMintedEvidenceAreDetected(t *testing.T) {
	for _, tee := range []dcap.TEE{dcap.SGX, dcap.TDX} {
		m := newMint(t, tee)
		e, v := m.Evidence(), fixture.Must(dcap.New(m.options()))(t)
		set := fixture.Must(dcap.ParseCollateral(e.Endorsements))(t) // it refers to e
		flip := func(part string, b []byte, every int) {
			for at := 0; at < len(b); at += every {
				b[at] ^= 1
				if _, err := v.Verify(e); err == nil {
					t.Errorf("%v: byte %d of the %s is not covered", tee, at, part)
				}
				b[at] ^= 1
			}
		}
		flip("quote", e.Quote[:bytes.Index(e.Quote, []byte("-----BEGIN"))], 1)
		flip("TCB info", set.TCBInfo, 13)
		flip("QE identity", set.QEIdentity, 13)
		fixture.Must(v.Verify(e))(t, "after the last flip was undone")
	}
}
