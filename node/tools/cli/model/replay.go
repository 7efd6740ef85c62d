// replay.go has the auditor's command.

package model

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/js-apps/onnx/protocol"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

type replayFlags struct {
	cmdutil.ServiceFlags
	signer                      string
	memory                      memoryFlag
	claims, receipt             string
	remote                      bool
	cert, key, pin, transaction string
	policy                      cmdutil.EvidenceFlags
}

func (a app) replayCmd() *cobra.Command {
	var f replayFlags
	c := &cobra.Command{
		Use: "replay [MODEL] REQUEST ANSWER", Short: "Compute an answer again, and compare every bit",
		Long: "Checks that the claims of an answer name this model, this request and these outputs, and that the model computes\n" +
			"exactly them. Then it writes the claims, for `concordat receipt verify --inference`: only that shows that the\n" +
			"service gave the answer. Exit code 4 means that they do not hold.\n\n" +
			"Without the model, --ask lets a node compute. It does so for the model's callers and auditors, and only for an inference\n" +
			"in its ledger. --pin names the file that `concordat attest verify --pin` wrote: the node must then run that code.",
		Example: "  concordat model replay loan-risk.onnx request.json answer.json --save-receipt receipt.json\n" +
			"  concordat model replay request.json answer.json --ask --cert carol_cert.pem --key carol_privk.pem --pin service.pin.json",
		Args: func(c *cobra.Command, args []string) error {
			if f.remote {
				return cmdutil.ExactArgs(2, "the files of request and answer")(c, args)
			}
			return cmdutil.ExactArgs(3, "the files of model, request and answer (or --ask)")(c,
				args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			return a.runReplay(c.Context(), &f, args)
		},
	}
	c.Flags().StringVar(&f.claims, "save-claims", "claims.json", "file to write the claims to")
	c.Flags().StringVar(&f.receipt, "save-receipt", "", "file to write the answer's receipt to")
	f.memory.addFlag(c)
	c.Flags().BoolVar(&f.remote, "ask", false,
		"let a node of the service compute, instead of MODEL")
	f.AddFlags(c, a.Env)
	c.Flags().StringVar(&f.cert, "cert", "", "certificate of the caller or auditor who asks")
	c.Flags().StringVar(&f.key, "key", "", "private key of that certificate")
	c.Flags().StringVar(&f.signer, "signer", "",
		"instead of --key: program that signs with a key in a vault, as for `concordat gov`")
	c.Flags().StringVar(&f.transaction, "transaction", "",
		"transaction of the inference, for --ask (default: the one that the answer names)")
	c.Flags().StringVar(&f.pin, "pin", "", "file that says which code the asked node must run")
	f.policy.AddFlags(c)
	return c
}

// replayReport is the output of replay.
type replayReport struct {
	Valid        bool   `json:"valid"`
	By           string `json:"computed_by"`
	Model        string `json:"model"`
	ClaimsDigest string `json:"claims_digest"`
	ClaimsFile   string `json:"claims_file"`
	ReceiptFile  string `json:"receipt_file,omitempty"`
	// Transaction is the one that the answer names. Only a receipt proves it.
	Transaction string `json:"transaction_id,omitempty"`
	// Unproven names the members of the answer that neither claims nor receipt cover.
	Unproven []string `json:"unproven,omitempty"`
}

func (a app) runReplay(ctx context.Context, f *replayFlags, files []string) error {
	name := files[len(files)-1]
	r, err := readMessage(a, files[len(files)-2], protocol.ParseClientRequest)
	if err != nil {
		return err
	}
	answer, err := readMessage(a, name, protocol.ParseAnswer)
	if err != nil {
		return err
	}
	claims, err := protocol.ParseClaims(answer.Claims)
	if err != nil {
		return cmdutil.Usagef("%s: %w", name, err)
	}
	out := replayReport{
		Valid: true, By: "this program", Model: claims.Model, ClaimsFile: f.claims,
		ReceiptFile: f.receipt, Transaction: answer.Transaction,
		Unproven:     unprovenFields(answer, f.remote),
		ClaimsDigest: fmt.Sprintf("%x", sha256.Sum256([]byte(answer.Claims))),
	}
	switch err = cmp.Or(claims.CheckCovers(r, answer), checkReceiptTransaction(answer)); {
	case err != nil:
	case f.remote:
		out.By, err = "a node of the service", a.verifyAtNode(ctx, f, r, answer)
	default:
		err = a.recomputeLocally(ctx, f.memory, files[0], r, claims)
	}
	if errors.Is(err, protocol.ErrFalseClaims) {
		return cmdutil.Refused(fmt.Errorf("%s: %w", name, err))
	}
	if err != nil {
		return err
	}
	if err := f.writeProofFiles(answer); err != nil {
		return err
	}
	return a.Print(out, func(w io.Writer) { out.writeText(w, name) })
}

// checkReceiptTransaction checks that an answer names the transaction of its own receipt. Whether
// that receipt is valid is for `receipt verify` to say.
func checkReceiptTransaction(answer *protocol.Answer) error {
	var receipt struct {
		Leaf struct {
			Evidence string `json:"commit_evidence"`
		} `json:"leaf_components"`
	}
	if answer.Receipt == nil || answer.Transaction == "" {
		return nil
	}
	if json.Unmarshal(answer.Receipt, &receipt) != nil ||
		!strings.HasPrefix(receipt.Leaf.Evidence, "ce:"+answer.Transaction+":") {
		return fmt.Errorf("%w: the answer names another transaction than its receipt", protocol.ErrFalseClaims)
	}
	return nil
}

// unprovenFields lists what an answer says beside its claims. A node that recomputes it checks the
// name.
func unprovenFields(answer *protocol.Answer, remote bool) (members []string) {
	if !remote {
		members = append(members, "model_name")
	}
	if answer.ID != "" {
		members = append(members, "id")
	}
	return members
}

// writeProofFiles writes the files for `receipt verify`.
func (f *replayFlags) writeProofFiles(answer *protocol.Answer) error {
	err := cmdutil.WriteOutputFile(f.claims, []byte(answer.Claims), 0o600)
	switch {
	case err != nil || f.receipt == "":
		return err
	case answer.Receipt == nil:
		return errors.New("the answer has no receipt: get it from /app/receipt?transaction_id=")
	}
	return cmdutil.WriteOutputFile(f.receipt, answer.Receipt, 0o644)
}

func (r *replayReport) writeText(w io.Writer, name string) {
	fmt.Fprintf(w, "%s is exact: %s computed the same bits\n", name, r.By)
	fmt.Fprintf(w, "  model     %s\n  claims    %s\n", escape.Line(r.Model), r.ClaimsDigest)
	if len(r.Unproven) > 0 {
		fmt.Fprintf(w, "  unproven  %s: compare the model's digest with the vote\n",
			strings.Join(r.Unproven, ", "))
	}
	fmt.Fprintf(w, "Now check the receipt: concordat receipt verify %s --claims-file %s --inference",
		cmdutil.ShellQuote(cmp.Or(r.ReceiptFile, "RECEIPT")), cmdutil.ShellQuote(r.ClaimsFile))
	if r.Transaction != "" {
		fmt.Fprintf(w, " --transaction %s", cmdutil.ShellQuote(escape.Line(r.Transaction)))
	}
	fmt.Fprintln(w)
}

func (a app) recomputeLocally(ctx context.Context, memory memoryFlag, model string,
	r *protocol.Request,
	claims protocol.Claims) error {
	file, err := openHashedModel(model)
	if err != nil {
		return err
	}
	defer file.Close()
	for _, name := range file.External() {
		if err := a.GuardInputs(filepath.Join(filepath.Dir(model), name)); err != nil {
			return err
		}
	}
	return claims.Replay(file.digest, r, func() (protocol.Tensors, error) {
		m, err := a.loadModel(ctx, file, claims.Executor)
		if err != nil {
			return nil, err
		}
		return memory.runInference(ctx, m, r)
	})
}

func (f *replayFlags) connect(ctx context.Context) (service *client.Client, err error) {
	if f.pin != "" {
		if f.VerifyEvidence, err = f.policy.LoadPinVerifier(f.pin); err != nil {
			return nil, err
		}
	}
	by := cmdutil.SignerFlags{MemberCert: f.cert, MemberKey: f.key, Program: f.signer}
	return by.Connect(ctx, &f.ServiceFlags, "caller")
}

// verifyAtNode lets a node check the claims of an answer.
func (a app) verifyAtNode(ctx context.Context, f *replayFlags, r *protocol.Request,
	answer *protocol.Answer) error {
	r.Claims, r.Transaction = answer.Claims, cmp.Or(f.transaction, answer.Transaction)
	if r.Transaction == "" {
		return cmdutil.Usagef("the answer names no transaction: name it with --transaction")
	}
	service, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer service.Close()
	if f.pin == "" {
		a.Warn("the node's code is not checked; --pin FILE does that")
	}
	header := http.Header{}
	body, length := r.Shortest()
	if length != "" {
		header.Set(protocol.HeaderLength, length)
	}
	response, err := service.Do(ctx, http.MethodPost,
		"/app/v2/models/"+url.PathEscape(answer.Model)+"/verify", header, body)
	if err != nil {
		return err
	}
	return parseVerdict(response)
}

// parseVerdict returns nil if a node's response says that the claims hold.
func parseVerdict(response *client.Answer) error {
	var body struct {
		protocol.Verdict
		Error string
	}
	err := json.Unmarshal(response.Body, &body)
	switch {
	case body.Error != "":
		return &client.ServiceError{Status: response.Status, Message: escape.Line(body.Error)}
	case err != nil || response.Status != http.StatusOK:
		return cmp.Or(response.Err(), errors.New("the node's answer is no verdict"))
	case !body.Verified:
		return fmt.Errorf("%w: the node says: %s", protocol.ErrFalseClaims,
			escape.Line(body.Reason))
	}
	return nil
}
