package attest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/ledger/cose"
	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/node/attest/snp"
	"concordat/node/client/attested"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/maa"
)

// checkPolicy adds what only recorded evidence needs.
type checkPolicy struct {
	cmdutil.EvidenceFlags
	issuer string // of tokens
	// fetchKey returns the issuer's keys if no file has them.
	fetchKey func(id string) (*maa.Key, error)
}

type checkFlags struct {
	format, evidence string
	collateral       []string
	cache            string
	policy           checkPolicy
}

func (a app) checkCmd() *cobra.Command {
	var f checkFlags
	c := &cobra.Command{
		Use:   "check --format FORMAT --evidence FILE",
		Short: "Verify recorded evidence, offline",
		Long: "Verifies a quote or report up to the vendor's root key, which is built in, and prints what it proves. Exit code 4\n" +
			"means that the evidence does not verify, and 2 that a file is malformed or collateral is missing.\n\n" +
			"--collateral names the files that belong to the evidence, in any order:\n" +
			"  * sgx, tdx: Open Enclave's endorsements, a dump of Intel's library, or TCB info, QE identity, issuer chains and lists of\n" +
			"    revoked certificates, each in a file.\n" +
			"  * snp: the three certificates (PEM) and, if there are any, AMD's list of revoked ones (DER) and the UVM endorsement.\n" +
			"  * azure: the same certificates. The evidence is a node's, or the paravisor's report; that needs the TPM's quote, its\n" +
			"    signature and the registers' values too.\n" +
			"  * uvm: the report that is endorsed, or nothing.\n" +
			"  * maa: the issuer's keys (JWKS). Without this file they are fetched from ISSUER/certs, where ISSUER is the address in\n" +
			"    --issuer, never one from the token. Nothing else is fetched.",
		Example: "  concordat attest check --format snp --evidence report.bin --collateral chain.pem --collateral uvm.cose\n" +
			"  concordat attest check --format tdx --evidence quote.bin --collateral collateral.bin --at 2026-06-20T00:00:00Z --allow OutOfDate --output json\n" +
			"  concordat attest check --format maa --evidence token.jwt --issuer https://sharedeus.eus.attest.azure.net",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error { return a.runCheck(c.Context(), f) },
	}
	c.Flags().StringVar(&f.format, "format", "",
		"sgx, tdx, snp, azure, uvm, maa or virtual (proves nothing)")
	c.Flags().StringVar(&f.evidence, "evidence", "",
		"file of the quote, report, endorsement or token")
	c.Flags().StringArrayVar(&f.collateral, "collateral", nil,
		"file that belongs to the evidence, such as certificates; may be repeated")
	f.policy.AddFlags(c)
	c.Flags().StringVar(&f.policy.issuer, "issuer", "",
		"with maa: address of the service that signed the token, e.g. https://sharedeus.eus.attest.azure.net;\nwith uvm and snp: issuer of the machine's endorsement (did:x509:...), if it is not Microsoft")
	c.Flags().StringVar(&f.cache, "cache", "",
		"with maa: folder that keeps fetched keys for a day; anybody who can write there can forge tokens")
	return c
}

// maxEvidenceBytes bounds each file, in bytes.
const maxEvidenceBytes = 64 << 20

// fetchAttempts is the number of attempts to get an issuer's keys.
const fetchAttempts = 3

func (a app) runCheck(ctx context.Context, f checkFlags) error {
	if f.evidence == "" {
		return cmdutil.Usagef("--evidence is missing: name the file of the quote, report, endorsement or token")
	}
	if _, err := f.policy.Verifiers(nil); err != nil { // not all formats read the flags
		return err
	}
	evidence, err := textfile.ReadBounded(f.evidence, maxEvidenceBytes)
	if err != nil {
		return fmt.Errorf("--evidence: %w", err)
	}
	var collateral [][]byte
	for _, name := range f.collateral {
		b, err := textfile.ReadBounded(name, maxEvidenceBytes)
		if err != nil {
			return fmt.Errorf("--collateral: %w", err)
		}
		collateral = append(collateral, b)
	}
	verify, ok := formatVerifiers[f.format]
	if !ok {
		return cmdutil.Usagef("--format %q: this kind is not supported: want sgx, tdx, snp, azure, uvm, maa or virtual", f.format)
	}
	fetcher := &fetch.Fetcher{
		Dir: f.cache, MaxAttempts: fetchAttempts, Now: time.Now,
		Log: slog.New(slog.NewTextHandler(a.Err, nil)),
	}
	f.policy.fetchKey = maa.FetchKeys(ctx, fetcher, f.policy.issuer)
	c, err := verify(&f.policy, evidence, collateral)
	if err != nil {
		return err
	}
	if err := f.policy.checkEndorser(c.UVM); err != nil {
		return cmdutil.Refused(err)
	}
	if f.policy.issuer != "" && f.format != "maa" && c.UVM == nil {
		return cmdutil.Refused(errors.New("--issuer names who must have endorsed the machine, but this evidence has no endorsement: give it with --collateral"))
	}
	out := newClaimsView(c)
	return a.Print(out, func(w io.Writer) {
		fmt.Fprintln(w, "the evidence verifies:")
		out.writeText(w)
	})
}

// checkEndorser returns an error if the endorser of a machine is neither the one that the user
// names nor Microsoft. An endorsement itself names the authority under which it verifies.
func (p *checkPolicy) checkEndorser(c *attest.UVMClaims) error {
	if c == nil || p.issuer == c.DID ||
		p.issuer == "" && (snp.IsMicrosoftUVM(c) || azure.IsParavisor(c)) { // that has --allow
		return nil
	}
	return fmt.Errorf("the machine is endorsed by %q as %.64q, version %s, and not by %s: anybody can make such an endorsement; if you expect this one, name it with --issuer",
		c.DID, c.Feed, c.SVN, cmp.Or(p.issuer, "Microsoft"))
}

// formatVerifier verifies evidence with its collateral. A usage error is returned as it is, and
// evidence that does not verify as cmdutil.Refused.
type formatVerifier func(p *checkPolicy, evidence []byte,
	collateral [][]byte) (*attest.Claims, error)

var formatVerifiers = map[string]formatVerifier{
	"sgx": func(p *checkPolicy, e []byte, c [][]byte) (*attest.Claims, error) {
		return verifyIntel(p, attest.FormatSGX, dcap.SGX, e, c)
	},
	"tdx": func(p *checkPolicy, e []byte, c [][]byte) (*attest.Claims, error) {
		return verifyIntel(p, attest.FormatTDX, dcap.TDX, e, c)
	},
	"snp":   verifySNP,
	"azure": verifyAzure,
	"uvm":   verifyUVM,
	"maa":   verifyMAA,
	// For development nodes: anybody can write such evidence.
	"virtual": func(p *checkPolicy, e []byte, _ [][]byte) (*attest.Claims, error) {
		return verifyEvidence(p, &attest.Evidence{Format: attest.FormatVirtual, Quote: e})
	},
}

// verifyEvidence verifies evidence under the policy, and marks a failure as refused.
func verifyEvidence(p *checkPolicy, e *attest.Evidence) (*attest.Claims, error) {
	r, err := p.Verifiers(nil)
	if err != nil {
		return nil, err
	}
	if err := validateEvidence(e); err != nil {
		return nil, err
	}
	c, err := r.Verify(e)
	if err != nil {
		return nil, cmdutil.Refused(err)
	}
	return c, nil
}

func verifyIntel(p *checkPolicy, format attest.Format, tee dcap.TEE, evidence []byte,
	files [][]byte) (*attest.Claims, error) {
	endorsements, err := assembleCollateral(tee, files)
	if err != nil {
		return nil, err
	}
	return verifyEvidence(p, &attest.Evidence{
		Format: format, Quote: evidence, Endorsements: endorsements,
	})
}

func verifySNP(p *checkPolicy, evidence []byte, files [][]byte) (*attest.Claims, error) {
	e := &attest.Evidence{Format: attest.FormatSNP, Quote: evidence}
	for _, b := range files {
		if _, err := snp.ParseEndorsements(b); err == nil {
			e.Endorsements = b
		} else if list, err := x509.ParseRevocationList(b); err == nil {
			p.CRLs = append(p.CRLs, list)
		} else if e.UVMEndorsements == nil {
			e.UVMEndorsements = b
		} else {
			return nil, cmdutil.Usagef("--collateral: only one file can be the UVM endorsement; the others must be certificates or a list of revoked ones")
		}
	}
	if e.Endorsements == nil {
		return nil, errNoAMDCertificates()
	}
	return verifyEvidence(p, e)
}

func errNoAMDCertificates() error {
	return cmdutil.Usagef("--collateral: name the file with the processor's certificates (VCEK, ASK and ARK in PEM)")
}

// verifyUVM verifies an endorsement alone, or also that it is about a report.
func verifyUVM(_ *checkPolicy, evidence []byte, files [][]byte) (*attest.Claims, error) {
	if _, err := cose.ParseSign1(evidence); err != nil {
		return nil, errMalformedEvidence(err)
	}
	c, measurement, err := snp.OpenUVM(evidence)
	if err != nil {
		return nil, cmdutil.Refused(err)
	}
	for _, b := range files {
		r, err := snp.ParseReport(b)
		if err != nil {
			return nil, cmdutil.Usagef("--collateral: want the report that was endorsed: %w", err)
		}
		if string(r.Measurement[:]) != string(measurement) {
			return nil, cmdutil.Refused(snp.ErrMeasurement)
		}
	}
	return &attest.Claims{
		Format: attest.FormatSNP, Measurement: fmt.Sprintf("%x", measurement), UVM: c,
	}, nil
}

func verifyMAA(p *checkPolicy, token []byte, files [][]byte) (*attest.Claims, error) {
	if p.issuer == "" || len(files) > 1 {
		return nil, cmdutil.Usagef("a token needs --issuer with the address of the service that signed it, and at most one --collateral, with the issuer's keys")
	}
	find := p.fetchKey
	if len(files) == 0 && !strings.HasPrefix(p.issuer, "https://") {
		return nil, cmdutil.Usagef("--issuer %q: keys are only fetched from https:// addresses: name one, or a file with the keys as --collateral", p.issuer)
	}
	if len(files) == 1 {
		text, err := textfile.DecodeJSON(files[0])
		if err != nil {
			return nil, cmdutil.Usagef("--collateral: %w", err)
		}
		keys, err := maa.ParseKeys(text)
		if err != nil {
			return nil, cmdutil.Usagef("--collateral: %w", err)
		}
		find = keys.Find
	}
	now, err := p.Clock()
	if err != nil {
		return nil, err
	}
	if token, err = textfile.Decode(token); err != nil {
		return nil, errMalformedEvidence(err)
	}
	token = bytes.TrimSpace(token)
	if !tokenForm.Match(token) {
		return nil, errMalformedEvidence(errors.New("a token has three parts in base64url"))
	}
	v := &maa.Verifier{
		Now: now, Issuer: p.issuer, Keys: find, AllowDebug: p.Allows(attested.AllowDebug),
	}
	c, err := v.Verify(&attest.Evidence{Format: attest.FormatMAA, Quote: token})
	if errors.Is(err, maa.ErrKeys) {
		// not %w: its advice is for services
		return nil, cmdutil.NotReady(fmt.Errorf("%v: try again, or name a file with them as --collateral", err))
	}
	if err != nil {
		return nil, cmdutil.Refused(err)
	}
	return c, nil
}
