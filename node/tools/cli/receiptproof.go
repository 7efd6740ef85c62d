package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/ledger/answer"
	"concordat/ledger/base/textfile"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/node/attest/pin"
	"concordat/node/tools/audit/receiptfile"
	"concordat/node/tools/cli/attest"
	"concordat/node/tools/cli/cmdutil"
)

// proofFlags are the flags of receipt verify that need the proof of an answer.
type proofFlags struct {
	pinFile, newerReceipt string

	app string // the digest that --app names
	pin *pin.Pin
}

func (f *proofFlags) addFlags(c *cobra.Command) {
	c.Flags().String("app", "", "digest or folder of the voted app that must have answered")
	c.Flags().StringVar(&f.pinFile, "pin", "",
		"instead of --service-cert: file of attest verify, whose service and app must have answered")
	c.Flags().StringVar(&f.newerReceipt, "receipt", "",
		"receipt to use in place of the proof's own: one from after a recovery, or a co-signed one")
}

// load reads what --app and --pin name.
func (f *proofFlags) load(a *app, c *cobra.Command) (err error) {
	if c.Flags().Changed("receipt") && f.newerReceipt == "" {
		return usage("--receipt is empty: give it a value, or leave the flag out")
	}
	f.app, err = attest.ReadAppFlag(a.App, c)
	if err != nil || f.pinFile == "" {
		return err
	}
	if c.Flags().Changed("service-cert") {
		return usage("--pin has the service's certificate: leave out --service-cert")
	}
	f.pin, err = cmdutil.ReadPin(f.pinFile)
	return err
}

// loadVerifier returns the verifier for the pin's service, or else that of --service-cert.
func (f *receiptFlags) loadVerifier() (receiptVerifier, error) {
	if p := f.proof.pin; p != nil {
		return func(text []byte, o receipt.Options) (*receipt.Verdict, error) {
			return receipt.Verify(text, []byte(p.Service), o)
		}, nil
	}
	if f.serviceCert == "" {
		return nil, cmdutil.ErrNoCert
	}
	service, err := loadTrustAnchor(f.serviceCert)
	if err != nil {
		return nil, fmt.Errorf("the service's certificate: %w: name it with --service-cert",
			cmdutil.UsageIfMalformed(err))
	}
	return service, nil
}

// extendVerifier returns a verifier that also checks the file's answer, and the report on that
// answer, which holds if the verifier succeeds. A bare receipt has no report.
func (f *proofFlags) extendVerifier(service receiptVerifier,
	file *receiptfile.File) (receiptVerifier, *answerReport, error) {
	p := file.Proof
	if p == nil {
		if f.app != "" || f.pin != nil || f.newerReceipt != "" {
			return nil, nil, fmt.Errorf("%w: it names no app and no answer: --app, --pin and --receipt need the proof of a provable endpoint", receipt.ErrInvalid)
		}
		return service, nil, nil
	}
	if err := f.replaceReceipt(p); err != nil {
		return nil, nil, err
	}
	report := &answerReport{
		Claims: p.Claims, Request: p.Request, AppMatch: f.app != "" || f.pin != nil,
	}
	return func(_ []byte, o receipt.Options) (*receipt.Verdict, error) {
		v, err := file.VerifyAnswer(service, o)
		if err != nil {
			return nil, err
		}
		report.Response, report.facts = p.Response, receiptfile.DescribeAnswer(p, v.Answer)
		if v.Answer.Event != nil {
			report.event = &eventReport{p.Claims, p.Response, report.AppMatch}
		}
		report.Unsigned = p.Unsigned(v.Answer)
		return v.Receipt, f.checkApp(v.Answer.App)
	}, report, nil
}

func (f *proofFlags) replaceReceipt(p *proof.Proof) error {
	if f.newerReceipt == "" {
		return nil
	}
	content, err := textfile.ReadBounded(f.newerReceipt, receiptfile.MaxSize)
	if err != nil {
		return fmt.Errorf("--receipt: %w", err)
	}
	file, err := receiptfile.Parse(content)
	if err != nil {
		return fmt.Errorf("--receipt: %w", err)
	}
	p.Receipt = file.Receipt
	if r, err := receipt.Parse(file.Receipt); err == nil {
		p.Receipt = r.Marshal() // without what was saved around it
	}
	return nil
}

func (f *proofFlags) checkApp(app answer.App) error {
	if f.app != "" && (app.Kind != answer.KindVoted || app.Digest != f.app) {
		return refused(fmt.Errorf("the answer is not by app %s, but by %s", f.app,
			receiptfile.DescribeApp(app)))
	}
	if f.pin == nil {
		return nil
	}
	if err := f.pin.AllowsApp(app); err != nil {
		return refused(err)
	}
	return nil
}

// answerReport is what a proof adds to the output of receipt verify.
type answerReport struct {
	Claims   json.RawMessage `json:"claims"`
	Request  []byte          `json:"request_base64"`
	Response []byte          `json:"response_base64"`
	// Unsigned lists what the caller did not sign, out of method, target and body.
	Unsigned []string `json:"unsigned"`
	// AppMatch: the app is the one that --app or --pin names.
	AppMatch bool `json:"app_match,omitempty"`
	facts    []receiptfile.Fact
	event    *eventReport // takes its place in JSON
}

// eventReport is what the proof of an event adds.
type eventReport struct {
	Claims   json.RawMessage `json:"claims"`
	Value    json.RawMessage `json:"value"`
	AppMatch bool            `json:"app_match,omitempty"`
}

func (r *answerReport) writeText(w io.Writer) {
	for _, fact := range r.facts {
		fmt.Fprintf(w, "  %-9s %s\n", fact.Label, fact.Text)
	}
	if r.AppMatch {
		fmt.Fprintln(w, "  matches   the app that you named")
	}
}
