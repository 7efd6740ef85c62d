package cli

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/ledger/cosign"
	"concordat/ledger/receipt"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/receiptfile"
	"concordat/node/tools/cli/cmdutil"
)

func (a *app) receiptCmd() *cobra.Command {
	return a.groupCmd("receipt", "Check receipts, offline", "",
		"  concordat receipt verify receipt.json --service-cert service_cert.pem",
		a.receiptVerifyCmd(), a.receiptAnchorsCmd())
}

type receiptFlags struct {
	serviceCert, claims, digest, txid string
	anchors, file                     string
	require                           []string
	proof                             proofFlags
	inference                         bool
	demands                           receiptfile.Demands
}

func (a *app) receiptVerifyCmd() *cobra.Command {
	var f receiptFlags
	c := &cobra.Command{
		Use:   "verify FILE",
		Short: "Check that a service committed a transaction",
		Long: "FILE is a receipt, JSON or COSE; - reads standard input. The service's certificate is all that is trusted. The first\n" +
			"line says what is proven. Exit code 4 means that the receipt is false, that it proves no commit, or that the file has\n" +
			"more than the receipt proves, and 2 that an input is malformed. For an answer of a model, give --inference.\n\n" +
			"For the proof that `call --save-receipt` saves at a provable endpoint, it also says what was asked and answered, and by\n" +
			"which app. --app or --pin demand that app.\n\n" +
			"The receipt may be in base64, in the header x-concordat-receipt, or in a saved response. If that response has the header\n" +
			"x-concordat-proof, its status and body are verified too. If you name the claims, the rest of a response may be unproven.\n" +
			"FILE may also be a transparent statement (SCITT), or a receipt with its application claims. Both are checked against\n" +
			"the claims digest. --service-cert also takes the service's public key, or a set of its keys: PEM, JWK or COSE_Key.\n\n" +
			"Every node holds the key of that certificate. --require asks for further signatures: majority, by most of the nodes\n" +
			"that were trusted, and mldsa, by the service's post-quantum key. Both are checked against --anchors.",
		Example: "  concordat receipt verify receipt.json --service-cert service_cert.pem\n" +
			"  concordat receipt verify receipt.json --service-cert service_cert.pem --require majority,mldsa --anchors anchors.json\n" +
			"  concordat receipt verify receipt.cose --service-cert service_cert.pem --claims-file statement.txt\n" +
			"  concordat receipt verify tool.tgz.cose --service-cert service_cert.pem --file tool.tgz",
		Args: exactArgs(1, "the receipt's file, or -"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := a.checkFlagRules(c, receiptRules); err != nil {
				return err
			}
			if err := f.proof.load(a, c); err != nil {
				return err
			}
			cmdutil.AdoptKnownCert(c)
			return a.verifyReceipt(f, args[0])
		},
	}
	cmdutil.AddKnownCertFlag(c, &f.serviceCert,
		"certificate of the service or of its authority, or its public key, or a set of its keys")
	c.Flags().StringVar(&f.claims, "claims-file", "",
		"file whose SHA-256 must be the claims digest in the receipt")
	c.Flags().StringVar(&f.digest, "claims-digest", "",
		"claims digest that must be in the receipt, in hex")
	c.Flags().StringVar(&f.file, "file", "",
		"file that the transparent statement must be about; also checks the issuer's signature")
	c.Flags().BoolVar(&f.inference, "inference", false,
		"the claims must be those of an inference that a node computed")
	c.Flags().StringVar(&f.txid, "transaction", "", "transaction id the receipt must be about")
	c.Flags().StringSliceVar(&f.require, "require", nil,
		"co-signatures that the receipt must carry: majority, mldsa")
	c.Flags().StringVar(&f.anchors, "anchors", "anchors.json",
		"file with the anchors that verify co-signatures")
	c.Flags().BoolVar(&f.demands.AllowUnproven, "allow-unproven", false,
		"accept a file that has more than its receipt proves, and list those parts")
	c.Flags().BoolVar(&f.demands.AllowUncommitted, "allow-uncommitted", false,
		"accept a receipt that proves no commit: that of a signature, or one of an old release of CCF")
	f.proof.addFlags(c)
	a.AddCCFFlag(c)
	return c
}

func (f *receiptFlags) verifyOptions() (o receipt.Options, err error) {
	if f.digest != "" {
		digits, err := cmdutil.ParseHex("--claims-digest", f.digest, 2*sha256.Size)
		if err != nil {
			return o, err
		}
		b, _ := hex.DecodeString(digits) // ParseHex returns nothing else
		o.ClaimsDigest = (*ledger.Digest)(b)
	}
	if f.inference && f.claims == "" && f.digest == "" {
		return o, usage("--inference: name the claims with --claims-file or --claims-digest")
	}
	if f.txid != "" {
		if o.TxID, err = ledger.ParseTxID(strings.TrimSpace(f.txid)); err != nil {
			return o, usage("--transaction %q: %w", f.txid, err)
		}
	}
	return o, f.parseRequire(&o)
}

// parseRequire reads the values of --require.
func (f *receiptFlags) parseRequire(o *receipt.Options) (err error) {
	for _, what := range f.require {
		switch what {
		case "majority":
			o.Majority = true
		case "mldsa":
			o.Quantum = true
		default:
			return usage("--require %q: want majority or mldsa", what)
		}
	}
	if len(f.require) > 0 {
		o.Anchors, err = readAnchors(f.anchors)
	}
	return err
}

// receiptReport is the output of receipt verify.
type receiptReport struct {
	Valid       bool           `json:"valid"`
	Form        string         `json:"form"`
	Proves      receipt.Proves `json:"proves"`
	Transaction string         `json:"transaction_id,omitempty"`
	Digest      string         `json:"digest,omitempty"`
	Root        string         `json:"root"`
	SignedBy    string         `json:"signed_by"`
	Older       int            `json:"older_identities,omitempty"`
	Claims      string         `json:"claims_digest,omitempty"`
	// ClaimsRead is the difference between the claims and their file, "" if there is none.
	ClaimsRead string `json:"claims_read,omitempty"`
	// ClaimsMatch: the claims are those that the caller named.
	ClaimsMatch bool `json:"claims_match,omitempty"`
	// Inference: the claims are those of an inference that a node computed.
	Inference bool `json:"inference,omitempty"`
	// Cosigned has the co-signatures that --require demanded and that were found.
	Cosigned []string `json:"cosigned,omitempty"`
	// Wrapped: the file has more than the receipt proves. Unproven names those parts.
	Wrapped  bool     `json:"only_receipt_checked,omitempty"`
	Unproven []string `json:"unproven,omitempty"`
	// ApplicationClaims counts the claims that came with the receipt and are proven by it.
	ApplicationClaims int `json:"application_claims,omitempty"`
	// Statement: the file is a transparent statement, and the receipt is of that statement.
	Statement bool `json:"transparent_statement,omitempty"`
	// About is the result of --file.
	About *statementReport `json:"statement,omitempty"`
	// Event is what the proof of an event proves.
	Event *eventReport `json:"event,omitempty"`
	// Answer is what the proof of an answer proves.
	Answer  *answerReport `json:"answer,omitempty"`
	anchors string
}

// receiptVerifier checks receipts against one trust anchor.
type receiptVerifier func(text []byte, o receipt.Options) (*receipt.Verdict, error)

// loadTrustAnchor reads the service's certificate, or else its keys.
func loadTrustAnchor(name string) (receiptVerifier, error) {
	content, err := textfile.ReadBounded(name, receipt.MaxKeySet)
	if err != nil {
		return nil, err
	}
	cert, notCert := credential.Reader{}.ParseCert(name, content)
	if notCert == nil {
		return func(text []byte, o receipt.Options) (*receipt.Verdict, error) {
			return receipt.Verify(text, cert, o)
		}, nil
	}
	trusted, err := receipt.ParseKeys(content)
	if errors.Is(err, receipt.ErrNoKeys) {
		return nil, notCert
	}
	if err != nil {
		return nil, fmt.Errorf("%s is neither a certificate nor a set of keys: %w", name, err)
	}
	return func(text []byte, o receipt.Options) (*receipt.Verdict, error) {
		return receipt.VerifyWithKeys(text, trusted, o)
	}, nil
}

func (a *app) verifyReceipt(f receiptFlags, name string) error {
	o, err := f.verifyOptions()
	if err != nil {
		return err
	}
	text, err := a.ReadAtMost(name, receiptfile.MaxSize)
	if err != nil {
		return err
	}
	service, err := f.loadVerifier()
	if err != nil {
		return err
	}
	file, err := receiptfile.Parse(text)
	if err != nil {
		return withReceiptExitCode(name, err)
	}
	service, answered, err := f.proof.extendVerifier(service, file)
	if err != nil {
		return withReceiptExitCode(name, err)
	}
	v, how, err := f.verifyWithClaims(file.Receipt, service, o)
	var unproven []string
	if f.demands.HasClaims = f.claims != "" || f.digest != ""; err == nil {
		unproven, err = file.Judge(v, f.demands)
	}
	if err != nil {
		return withReceiptExitCode(name, err)
	}
	if f.inference && !v.Inference && f.claims == "" && answered == nil { // it may be the stamp
		return refused(fmt.Errorf("%s: --claims-digest is the digest in the receipt itself, and a stamp cannot be checked without the claims or their SHA-256: give --claims-file, which `concordat model replay` writes", name))
	}
	if f.inference && !v.Inference {
		return refused(fmt.Errorf("%s: an application set these claims, and no model gave them", name))
	}
	out := receiptReport{
		Valid: v.Proves == receipt.ProvesTransaction, Form: string(v.Form), Proves: v.Proves,
		Root: v.Root.Hex(), Unproven: unproven,
		SignedBy: v.SignedBy, Older: v.Older, Cosigned: f.require, anchors: f.anchors,
		ClaimsMatch: f.demands.HasClaims,
		ClaimsRead:  how, Inference: v.Inference, Wrapped: len(unproven) > 0,
		ApplicationClaims: v.ApplicationClaims, Statement: v.Statement, Answer: answered,
	}
	if f.file != "" {
		if out.About, err = verifyStatementFile(name, file.Receipt, v, f.file); err != nil {
			return err
		}
	}
	if v.Proves == receipt.ProvesTransaction {
		out.Transaction = v.TxID.String()
	} else {
		out.Digest = v.Digest.Hex()
	}
	if !v.Claims.IsZero() {
		out.Claims = v.Claims.Hex()
	}
	return a.print(out.forJSON(), func(w io.Writer) { out.writeText(w, escape.Line(name)) })
}

// forJSON keeps a script from taking an event for an answer.
func (v *receiptReport) forJSON() receiptReport {
	out := *v
	if v.Answer != nil && v.Answer.event != nil {
		out.Answer, out.Event = nil, v.Answer.event
	}
	return out
}

// withReceiptExitCode tells a receipt that is false from a file that is no receipt.
func withReceiptExitCode(name string, err error) error {
	switch {
	case errors.Is(err, receipt.ErrInvalid):
		return refused(fmt.Errorf("%s: %w", name, err))
	case errors.Is(err, receiptfile.ErrUnproven):
		return refused(fmt.Errorf("%s: %w. To rely on the receipt alone, add --allow-unproven", name, err))
	case errors.Is(err, receiptfile.ErrUncommitted):
		return refused(fmt.Errorf("%s: %w. Fetch the receipt of a write, or see what this one proves with --allow-uncommitted", name, err))
	case errors.Is(err, receipt.ErrMalformed):
		return usage("%s: %w", name, err)
	}
	return err
}

// verifyWithClaims checks a receipt, and the claims if a file has them. Editors add line ends and
// other bytes to a text. So it tries all texts from which the file may have been saved, and the
// digest shows the right one.
func (f *receiptFlags) verifyWithClaims(text []byte, service receiptVerifier,
	o receipt.Options) (*receipt.Verdict, string, error) {
	if f.claims == "" {
		v, err := service(text, o)
		return v, "", err
	}
	if o.ClaimsDigest != nil { // the file takes its place below, and both must hold
		if _, err := service(text, o); err != nil {
			return nil, "", err
		}
	}
	in, err := os.Open(f.claims)
	if err != nil {
		return nil, "", err
	}
	defer in.Close()
	claims, err := io.ReadAll(io.LimitReader(in, maxClaimsTextBytes+1))
	if err != nil {
		return nil, "", err
	}
	if len(claims) > maxClaimsTextBytes {
		if o.ClaimsDigest, err = hashReader(io.MultiReader(bytes.NewReader(claims), in)); err !=
			nil {
			return nil, "", err
		}
		v, err := service(text, o)
		return v, "", err
	}
	var first error
	for reading, how := range textfile.Variants(claims) {
		o.Claims = append([]byte{}, reading...) // not nil, which would check nothing
		v, err := service(text, o)
		if err == nil {
			return v, how, nil
		}
		if first == nil {
			first = err
		}
	}
	return nil, "", first
}

// maxClaimsTextBytes is the largest file of claims that may be a text from an editor. A longer one
// counts unchanged.
const maxClaimsTextBytes = 16 << 20

func hashReader(in io.Reader) (*ledger.Digest, error) {
	h := sha256.New()
	_, err := io.Copy(h, in)
	return (*ledger.Digest)(h.Sum(nil)), err
}

// provenFormats state what is proven, and no more.
var provenFormats = map[receipt.Proves]string{
	receipt.ProvesTransaction: "is valid: the service committed transaction %s",
	receipt.ProvesDigest:      "proves no commit: digest %s is under a root that a node of the service signed; the receipt names no transaction",
	receipt.ProvesSignature:   "proves no commit: a node of the service signed digest %s, as it signs roots; the receipt names no transaction",
}

func (v *receiptReport) writeText(w io.Writer, name string) {
	if v.Wrapped {
		name = "the receipt in " + name
	}
	fmt.Fprintf(w, "%s "+provenFormats[v.Proves]+"\n", name, v.Transaction+v.Digest)
	if v.Answer != nil {
		v.Answer.writeText(w)
	}
	if v.Proves != receipt.ProvesSignature {
		fmt.Fprintf(w, "  root      %s\n", v.Root)
	}
	fmt.Fprintf(w, "  signed by %s (%s receipt)\n", v.SignedBy, v.Form)
	if v.Older > 0 {
		fmt.Fprintln(w,
			"  endorsed  by the service before its recovery: the receipt depends on the keys of that time")
	}
	if v.Claims != "" {
		fmt.Fprintf(w, "  claims    %s\n", v.Claims)
	}
	if v.ClaimsRead != "" {
		fmt.Fprintf(w, "            which is the digest of the file of the claims %s\n", v.ClaimsRead)
	}
	if v.ClaimsMatch {
		fmt.Fprintln(w, "  matches   the claims that you gave")
	}
	if v.Inference {
		fmt.Fprintln(w, "  inference a node computed it in this transaction, and stamped its claims")
	}
	v.writeChecked(w)
	for _, what := range v.Cosigned {
		by := map[string]string{
			"majority": "a majority of the nodes that were trusted",
			"mldsa":    "the service's ML-DSA key",
		}[what]
		fmt.Fprintf(w, "  co-signed by %s, as %s knows\n", by, v.anchors)
	}
}

// writeChecked prints what is proven of a file that has more than a receipt.
func (v *receiptReport) writeChecked(w io.Writer) {
	switch {
	case v.About != nil:
		v.About.writeText(w)
	case v.Statement:
		fmt.Fprintln(w,
			"  statement the service registered it; its issuer's signature is not checked")
	case v.ApplicationClaims > 0:
		fmt.Fprintf(w, "  checked   the receipt and its application claims (%d)\n", v.ApplicationClaims)
	}
	if v.Wrapped {
		fmt.Fprintf(w, "  unproven  %s\n", strings.Join(v.Unproven, ", "))
	}
}

// anchorsFlags name the anchors and the key that the auditor has already.
type anchorsFlags struct{ known, mldsa string }

func (a *app) receiptAnchorsCmd() *cobra.Command {
	var f anchorsFlags
	c := &cobra.Command{
		Use:   "anchors FILE",
		Short: "Show the anchors of co-signatures, and check new ones against old ones",
		Long: "Anchors verify co-signatures. FILE is the answer of a node to GET /node/service/anchors: which nodes were trusted and\n" +
			"since when, and the service's ML-DSA key. Get it once in a way that you trust, and compare it with the files of other\n" +
			"members. Check later files against it with --known, and replace it if they follow from it. Exit code 4 means that they\n" +
			"do not.\n\n" +
			"Nodes vouch for later nodes, but not for an ML-DSA key. If the service got its first one since then, compare its id\n" +
			"with the other members, and name it with --mldsa-key.",
		Example: "  concordat receipt anchors anchors.json\n  concordat receipt anchors newer.json --known anchors.json",
		Args:    exactArgs(1, "the file with the anchors"),
		RunE:    func(_ *cobra.Command, args []string) error { return a.showAnchors(args[0], &f) },
	}
	c.Flags().StringVar(&f.known, "known", "",
		"anchors that are trusted already, which these must follow from")
	c.Flags().StringVar(&f.mldsa, "mldsa-key", "",
		"id of the ML-DSA key that these must have, as other members know it")
	return c
}

func readAnchors(name string) (*cosign.Anchors, error) {
	text, err := textfile.ReadBounded(name, cosign.MaxAnchors)
	if err != nil {
		return nil, fmt.Errorf("the anchors: %w: take them from GET /node/service/anchors of a service that you trust, and name them with --anchors", err)
	}
	if text, err = textfile.DecodeJSON(text); err != nil {
		return nil, usage("%s: %w", name, err)
	}
	anchors, err := cosign.ParseAnchors(text)
	if errors.Is(err, cosign.ErrMalformed) || errors.Is(err, cosign.ErrMLDSAKey) {
		err = usage("%s: %w", name, err)
	}
	return anchors, err
}

// anchorsView is the output of receipt anchors.
type anchorsView struct {
	Follows bool        `json:"follows_known,omitempty"`
	MLDSA   string      `json:"mldsa_key_id,omitempty"`
	Groups  []groupView `json:"groups"`
}

type groupView struct {
	From string `json:"from"`
	// To is the last signature that the group co-signed, if another group follows.
	To    string   `json:"to,omitempty"`
	Nodes []string `json:"nodes"`
}

func listGroups(anchors *cosign.Anchors) (groups []groupView) {
	for i, h := range anchors.Handovers {
		if i > 0 && slices.Equal(anchors.Handovers[i-1].Nodes, h.Nodes) {
			groups[len(groups)-1].To = h.Last().String()
			continue
		}
		groups = append(groups, groupView{From: h.First().String(), Nodes: h.Nodes})
	}
	return groups
}

func (a *app) showAnchors(name string, f *anchorsFlags) error {
	anchors, err := readAnchors(name)
	if err != nil {
		return err
	}
	if f.mldsa != "" {
		f.mldsa, err = cmdutil.ParseHex("--mldsa-key", f.mldsa, 2*sha256.Size)
	}
	if err != nil {
		return err
	}
	out := anchorsView{Follows: f.known != ""}
	if anchors.MLDSA != nil {
		out.MLDSA = anchors.MLDSA.ID()
	}
	if f.mldsa != "" && !strings.EqualFold(f.mldsa, out.MLDSA) {
		return refused(fmt.Errorf("%s: its ML-DSA key is %s, not the one you named", name,
			cmp.Or(out.MLDSA, "missing")))
	}
	if f.known != "" {
		if err := f.verifySuccession(anchors, name); err != nil {
			return err
		}
	}
	out.Groups = listGroups(anchors)
	return a.print(out, func(w io.Writer) { out.writeText(w, name, f) })
}

// verifySuccession checks newer anchors against those that the auditor trusts. A first ML-DSA key
// is only accepted if the auditor has named it.
func (f *anchorsFlags) verifySuccession(newer *cosign.Anchors, name string) error {
	old, err := readAnchors(f.known)
	if err != nil {
		return err
	}
	if old.MLDSA == nil && f.mldsa != "" {
		old.MLDSA = newer.MLDSA
	}
	if err = newer.Follows(old); errors.Is(err, cosign.ErrFirstKey) {
		err = fmt.Errorf("%w: compare the id with what other members have, and name it with --mldsa-key", err)
	}
	if err != nil {
		return refused(fmt.Errorf("%s does not follow from %s: %w", name, f.known, err))
	}
	return nil
}

func (v *anchorsView) writeText(w io.Writer, name string, f *anchorsFlags) {
	if v.Follows {
		fmt.Fprintf(w,
			"%s follows from %s: a majority of each group of nodes vouched for the next one\n",
			name, f.known)
	}
	if v.MLDSA != "" {
		fmt.Fprintf(w, "ML-DSA key %s%s\n", v.MLDSA, f.keyTrustReason())
	}
	for _, g := range v.Groups {
		fmt.Fprintf(w, "from %s%s: %s\n", g.From, prefixIfSet(" to ", g.To),
			escape.Plural(len(g.Nodes), "trusted node", "trusted nodes"))
		for _, id := range g.Nodes {
			fmt.Fprintf(w, "  %s\n", id)
		}
	}
}

func prefixIfSet(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// keyTrustReason returns why the ML-DSA key is trusted.
func (f *anchorsFlags) keyTrustReason() string {
	switch {
	case f.mldsa != "":
		return ", as you named it"
	case f.known != "":
		return ", as in " + f.known
	}
	return ""
}
