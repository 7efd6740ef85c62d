package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/serve/http/server"
	"concordat/node/tools/cli/attest"
	"concordat/node/tools/cli/cmdutil"
)

// receiptTimeout is how long a call waits for a commit without progress, and then for the receipt.
const receiptTimeout = 30 * time.Second

type callFlags struct {
	callerFlags
	signer                    string
	method, data              string
	headers                   []string
	committed, includeHeaders bool
	receipt                   string
	wait                      cmdutil.WaitFlags
}

func (a *app) callCmd() *cobra.Command {
	f := &callFlags{}
	c := &cobra.Command{
		Use:   "call PATH",
		Short: "Send a request to a service, as a user or a member",
		Long: "Prints the body of the answer. Follows redirections to other nodes. An answer outside 2xx is an error.\n" +
			"--as NAME signs in with NAME_cert.pem and NAME_privk.pem beside the service's certificate. {NAME} in PATH and\n" +
			"--data stands for the id of NAME's certificate there. Without --service-cert the certificate is service_cert.pem\n" +
			"here, or that of the service which `concordat dev` runs here.\n\n" +
			"With --pin, the request is sent only after the nodes' evidence has shown the pinned code. Exit code 4 means that it has not.\n\n" +
			"A write is reported once it is committed. It gets an idempotency key, and is retried where that cannot write twice. If its\n" +
			"outcome stays unknown, the command prints that key. Exit code 3 always means that the same command is safe to repeat.\n\n" +
			"A read shows all that was committed before it, so it needs a quorum. A read below /node, or with --committed=false,\n" +
			"shows what one node has.",
		Example: "  concordat call /app/commit\n" +
			"  concordat call '/app/accounts/{user0}/main' --as member0 --method PUT\n" +
			"  concordat call /app/log/private --as user0 --data '{\"id\":1,\"msg\":\"hello\"}' --save-receipt receipt.json",
		Args: exactArgs(1, "a path, e.g. /app/commit"),
		RunE: func(c *cobra.Command, args []string) error {
			f.findSandboxCert(c.Flags().Changed("service-cert"))
			return attest.MarkRefusal(a.runCall(c.Context(), f, args[0]))
		},
	}
	f.addFlags(c, a.Env)
	f.wait.AddFlags(c, "the service is ready and answers a GET with something else than 202")
	c.Flags().StringVar(&f.signer, "signer", "",
		"instead of --key: program that signs with a key in a vault, as for gov vote")
	c.Flags().StringVarP(&f.method, "method", "X", "",
		"method (default: POST with --data, otherwise GET)")
	c.Flags().StringVarP(&f.data, "data", "d", "",
		"body, sent as JSON if no header says otherwise; @FILE reads it from a file")
	c.Flags().StringArrayVarP(&f.headers, "header", "H", nil,
		"header, as 'name: value'; may be given several times")
	c.Flags().BoolVarP(&f.includeHeaders, "include", "i", false,
		"print status and headers before the body")
	c.Flags().BoolVar(&f.committed, "committed", true,
		"answer only with what is committed; --committed=false takes a node's first answer, which may be stale or rolled back")
	c.Flags().StringVar(&f.receipt, "save-receipt", "",
		"write the receipt of the transaction to this file; for a provable endpoint, the proof of its answer")
	return cmdutil.AllowIDOutput(c)
}

// callResult is the result of a call.
type callResult struct {
	Status  int         `json:"status"`
	TxID    string      `json:"transaction_id,omitempty"`
	Headers http.Header `json:"headers"`
	Body    string      `json:"body"`
}

// CreatedID implements cmdutil.CreatedResult.
func (r *callResult) CreatedID() string { return r.TxID }

func (a *app) runCall(ctx context.Context, f *callFlags, path string) error {
	header, body, err := f.buildRequest()
	if err != nil {
		return err
	}
	if path = f.expandNames(path); !strings.HasPrefix(path, "/") {
		return usage("the path %q: want one like /app/commit", path)
	}
	if f.wait.Wait && f.method != http.MethodGet {
		return usage(
			"--wait repeats the request, so it is only for GET: a write waits for its commit without it")
	}
	if f.receipt != "" {
		if err := cmdutil.CheckOutputFile(f.receipt); err != nil {
			return err
		}
	}
	c, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	result, err := f.fetchResult(ctx, c, path, header, body)
	if err != nil {
		return err
	}
	if err := f.awaitCommit(ctx, a.Err, c, path, &result.Answer); err != nil {
		return err
	}
	failure := f.judgeResult(result)
	// The proof is saved first: a closed standard output would end the command.
	saveErr := f.saveEvidence(ctx, a.Err, c, body, result, failure)
	return errors.Join(failure, saveErr, a.printResponse(f, &result.Answer))
}

// fetchResult sends the request, and returns its last answer.
func (f *callFlags) fetchResult(ctx context.Context, c *client.Client, path string,
	header http.Header, body []byte) (*client.Result, error) {
	if f.submits(path, header) {
		result, failed := submit(ctx, c, f.method, path, header, body)
		if failed != nil {
			return nil, explainOutcome(failed, header)
		}
		return result, nil
	}
	response, err := f.sendForProof(ctx, c, path, header, body)
	if err != nil {
		return nil, err
	}
	return &client.Result{Answer: *response}, nil
}

// judgeResult returns the error for an answer outside 2xx.
func (f *callFlags) judgeResult(r *client.Result) error {
	if f.writes() && r.IsInDoubt() {
		return cmdutil.NotRetryable(fmt.Errorf("%w (%s)", r.Err(), lookBeforeRepeat))
	}
	if f.committed && errorCode(&r.Answer) == "ReadNotConfirmed" && !f.writes() {
		return fmt.Errorf("%w %s", r.Err(), readOneNode)
	}
	return r.Err()
}

func (a *app) printResponse(f *callFlags, response *client.Answer) error {
	response.Header.Del(server.HeaderPadding)
	r := &callResult{
		Status: response.Status, TxID: cmdutil.FormatTxID(response.TxID()),
		Headers: response.Header,
		Body:    string(response.Body),
	}
	if !f.includeHeaders && !a.JSON() && hasServiceMessage(response.Err()) {
		return nil
	}
	return a.PrintData(r, func(w io.Writer) { f.writeResponse(w, r) })
}

// send sends the request, and with --wait repeats it until its response is final.
func (f *callFlags) send(ctx context.Context, c *client.Client, path string, header http.Header,
	body []byte) (response *client.Answer, err error) {
	err = f.wait.Poll(ctx, func(ctx context.Context) (err error) {
		switch response, err = f.exchange(ctx, c, path, header, body); {
		case err != nil || !f.wait.Wait:
			return err
		case response.Status == http.StatusAccepted:
			return cmdutil.NotReady(errors.New("the service still answers 202"))
		case cmdutil.ExitCode(response.Err()) == exitNotReady:
			return response.Err()
		}
		return nil
	})
	return response, err
}

// hasServiceMessage reports whether an error has the reason that the response gave. Applications
// have errors of their own form, whose reason is only in the body.
func hasServiceMessage(err error) bool {
	var s *client.ServiceError
	return errors.As(err, &s) && s.Message != ""
}

// writeResponse prints a response. A body of text gets a final newline; a binary one, such as a
// COSE receipt, stays as it is.
func (f *callFlags) writeResponse(w io.Writer, r *callResult) {
	if f.includeHeaders {
		fmt.Fprintf(w, "%d %s\n", r.Status, http.StatusText(r.Status))
		_ = r.Headers.Write(w) // what fails is seen at the end
		fmt.Fprintln(w)
	}
	fmt.Fprint(w, r.Body)
	if r.Body != "" && !strings.HasSuffix(r.Body, "\n") && utf8.ValidString(r.Body) {
		fmt.Fprintln(w)
	}
}

// connect returns a client that presents the caller's certificate, if one is named. With a pin it
// has checked the service, and checks each node that it connects to.
func (f *callFlags) connect(ctx context.Context) (*client.Client, error) {
	if err := f.findKeyFiles(f.signer == ""); err != nil {
		return nil, err
	}
	pinned, err := f.pin.Apply(ctx, &f.service)
	if err != nil {
		return nil, err
	}
	by := cmdutil.SignerFlags{MemberCert: f.cert, MemberKey: f.key, Program: f.signer}
	c, err := by.Connect(ctx, &f.service, "caller")
	if err != nil || pinned == nil {
		return c, err
	}
	err = f.wait.Poll(ctx, func(ctx context.Context) error {
		return pinned.CheckService(ctx, c, client.FailFast())
	})
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// buildRequest returns the headers and body that the flags describe, and sets the default method.
func (f *callFlags) buildRequest() (http.Header, []byte, error) {
	header := http.Header{}
	for _, line := range f.headers {
		name, value, ok := strings.Cut(line, ":")
		if !ok || strings.TrimSpace(name) == "" {
			return nil, nil, usage("--header %q: want 'name: value'", line)
		}
		header.Add(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	var body []byte
	if name, ok := strings.CutPrefix(f.data, "@"); ok {
		var err error
		if body, err = textfile.ReadBounded(name, maxBodyBytes); err != nil {
			return nil, nil, fmt.Errorf("--data: %w", err)
		}
	} else if f.data != "" {
		body = []byte(f.expandNames(f.data))
	}
	if f.method == "" {
		f.method = http.MethodGet
		if f.data != "" {
			f.method = http.MethodPost
		}
	}
	if f.data != "" && header.Get("content-type") == "" {
		header.Set("content-type", "application/json")
	}
	if f.committed || f.receipt != "" || f.writes() { // so that the node says what it has done
		header.Set(client.AttemptHeader, rand.Text())
	}
	return header, body, nil
}

// namePlaceholder is a name in braces, of somebody whose certificate may lie beside the service's.
var namePlaceholder = regexp.MustCompile(`\{[\pL\pN_-]+\}`)

// expandNames replaces names by ids. A name without a certificate file stays as it is.
func (f *callFlags) expandNames(text string) string {
	return namePlaceholder.ReplaceAllStringFunc(text, func(name string) string {
		file := f.besideServiceCert(name[1:len(name)-1] + "_cert.pem")
		if !fileExists(file) {
			return name
		}
		pem, err := f.service.Credentials.ReadCert(file)
		if err != nil {
			return name
		}
		cert, err := keys.ParseCertPEM(pem)
		if err != nil {
			return name
		}
		return keys.CertID(cert.Raw)
	})
}
