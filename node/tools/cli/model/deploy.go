// deploy.go has the commands that bring a model into a service.

package model

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/js-apps/onnx"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// proposeCmd adapts the command of the action set_model.
func (a app) proposeCmd(c *cobra.Command) *cobra.Command {
	c.Use, c.Short = "propose FILE", "Check a model's file, and propose to vote it in"
	c.Long = "Loads the file as a node would, and makes the action set_model with its digest and size. The file is not sent.\n" +
		"With --member-cert and --member-key it submits the proposal; --vote also votes for it. Without them it prints the proposal.\n" +
		"Exit code 4 means that nodes would refuse the model."
	c.Example = "  concordat model propose loan-risk.onnx --licence Apache-2.0 --user carol_cert.pem --vote --member-cert alice_cert.pem --member-key alice_privk.pem"
	c.Args = cmdutil.ExactArgs(1, "the model's ONNX file")
	flags := c.Flags()
	flags.Lookup("digest").Hidden, flags.Lookup("size").Hidden = true, true
	flags.Lookup("name").Usage = "the model's name (default: that of the file, without its ending)"
	executor := &recordingFlag{flagValue: flags.Lookup("executor").Value}
	flags.Lookup("executor").Value = executor
	c.PreRunE = func(c *cobra.Command, args []string) error {
		return a.setFlagsFromModel(c, args[0], executor.text)
	}
	return c
}

type flagValue interface {
	String() string
	Set(string) error
	Type() string
}

// recordingFlag remembers the text of a flag of an action, which does not give it back.
type recordingFlag struct {
	flagValue
	text string
}

// Set implements pflag.Value.
func (k *recordingFlag) Set(text string) error {
	k.text = text
	return k.flagValue.Set(text)
}

// setFlagsFromModel sets the flags of set_model that follow from a file, if nodes would take it.
func (a app) setFlagsFromModel(c *cobra.Command, name, executor string) error {
	f, err := openHashedModel(name)
	if err != nil {
		return err
	}
	defer f.Close()
	a.warnOfExternalData(f)
	m, err := a.loadModel(c.Context(), f, executor)
	if err != nil {
		return err
	}
	flags := c.Flags()
	// An older constitution would choose its own executor in silence. It refuses a named new one.
	if executor == "" && m.DependsOnExecutor() {
		err = flags.Set("executor", onnx.Version)
	}
	if !flags.Changed("name") {
		err = errors.Join(err, flags.Set("name", f.modelName()))
	}
	if !flags.Changed("title") && !flags.Changed("add-to") {
		err = errors.Join(err, flags.Set("title", action.NewTitle("Deploy %s", filepath.Base(name))))
	}
	return errors.Join(err, flags.Set("digest", f.digest),
		flags.Set("size", strconv.FormatInt(f.size, 10)))
}

type uploadFlags struct {
	cmdutil.ServiceFlags
	name    string
	signer  cmdutil.SignerFlags
	timeout time.Duration
	isTotal bool // the user gave --timeout
}

func (a app) uploadCmd() *cobra.Command {
	var f uploadFlags
	c := &cobra.Command{
		Use: "upload FILE", Short: "Upload the file of a model that members voted in",
		Long: "Sends the file in parts to any node, and returns when it is checked and a majority of the nodes has it. Active members may\n" +
			"upload, and the user whom the vote names as owner. After an interruption, run the command again to continue.\n" +
			"Exit code 3 means that the model is not ready in time, 4 that it is refused.",
		Example: "  concordat model upload loan-risk.onnx --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat model upload loan-risk.onnx --cert carol_cert.pem --key carol_privk.pem",
		Args: cmdutil.ExactArgs(1, "the model's ONNX file"),
		RunE: func(c *cobra.Command, args []string) error {
			f.isTotal = c.Flags().Changed("timeout")
			return a.runUpload(c.Context(), &f, args[0])
		},
	}
	f.AddFlags(c, a.Env)
	c.Flags().StringVar(&f.name, "name", "",
		"the model's name (default: the one that was voted with the file's digest)")
	f.signer.AddFlags(c)
	c.Flags().StringVar(&f.signer.MemberCert, "cert", "",
		"certificate of the owner, instead of a member's")
	c.Flags().StringVar(&f.signer.MemberKey, "key", "", "private key of the owner")
	c.Flags().DurationVar(&f.timeout, "timeout", time.Hour,
		"how long all of it may take. Unless it is given, only time without progress counts")
	return c
}

func (f *uploadFlags) connect(ctx context.Context) (*client.Client, error) {
	if f.signer.MemberCert == "" {
		return nil, cmdutil.Usagef("say who uploads: --member-cert and --member-key of a member, or --cert and --key of the model's owner")
	}
	return f.signer.Connect(ctx, &f.ServiceFlags, "uploader")
}

func (a app) runUpload(ctx context.Context, f *uploadFlags, name string) error {
	service, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer service.Close()
	file, err := openHashedModel(name)
	if err != nil {
		return err
	}
	defer file.Close()
	a.warnOfExternalData(file)
	if f.isTotal {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.timeout)
		defer cancel()
	}
	ctx, timer := silence.WithTimeout(ctx, f.timeout)
	defer timer.Stop()
	model := f.name
	if model == "" {
		model, err = fetchVotedName(ctx, service, file)
	}
	if err == nil {
		parts := &uploadProgress{
			file: file, timer: timer, print: cmdutil.TransferPrinter(a.Err),
			sent: client.Transfer{Sending: true, Total: file.size, Began: time.Now()},
		}
		err = service.UploadModel(silence.Mute(ctx), model, file.digest, parts, file.size)
	}
	switch {
	case errors.Is(err, client.ErrModelRefused):
		return cmdutil.Refused(err)
	case errors.Is(silence.Explain(ctx, err), context.DeadlineExceeded):
		return cmdutil.NotReady(fmt.Errorf("the model is not ready after %s: %w: run the command again to go on", f.timeout, err))
	case err != nil:
		return err
	}
	out := map[string]any{"name": model, "digest": file.digest, "size": file.size, "ready": true}
	return a.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "model %s is ready in version %s\n", escape.Line(model), file.digest)
	})
}

// uploadProgress is the file of an upload. The service has all bytes before a part that is read.
type uploadProgress struct {
	file  io.ReaderAt
	timer *silence.Timer
	print func(client.Transfer)
	sent  client.Transfer
}

// ReadAt implements io.ReaderAt.
func (p *uploadProgress) ReadAt(part []byte, at int64) (int, error) {
	if at > p.sent.Done {
		p.timer.Progress()
	}
	p.sent.Done = at
	p.print(p.sent)
	return p.file.ReadAt(part, at)
}

// fetchVotedName returns the name under which members voted a file in.
func fetchVotedName(ctx context.Context, service *client.Client,
	file *hashedModel) (string, error) {
	list, err := service.Models(ctx)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(list, func(m client.Model) bool {
		return m.Digest == file.digest && m.Size == file.size
	})
	if i < 0 {
		return "", cmdutil.Refused(fmt.Errorf("members have not voted for %s, which has the SHA-256 %s and %d bytes: propose it with `concordat model propose`", file.Name(), file.digest, file.size))
	}
	return list[i].Name, nil
}

func (a app) listCmd() *cobra.Command {
	var f cmdutil.ServiceFlags
	c := &cobra.Command{
		Use: "list", Short: "List the models of a service, and whether they are ready",
		Example: "  concordat model list --url https://127.0.0.1:8000",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			service, err := f.Connect()
			if err != nil {
				return err
			}
			defer service.Close()
			list, err := service.Models(c.Context())
			if err != nil {
				return err
			}
			return a.Print(list, func(w io.Writer) { writeModels(w, list) })
		},
	}
	f.AddFlags(c, a.Env)
	return c
}

func writeModels(w io.Writer, list []client.Model) {
	if len(list) == 0 {
		fmt.Fprintln(w, "members have voted for no model")
	}
	for _, m := range list {
		state := "ready"
		switch {
		case m.Unavailable != "":
			state = m.Unavailable
		case m.Default:
			state = "ready, answers by default"
		}
		fmt.Fprintf(w, "%s %s: %s\n  %d bytes, licence %q, callers %s\n", escape.Line(m.Name),
			escape.Line(m.Digest), escape.Line(state), m.Size, m.Licence,
			escape.Line(string(m.Callers)))
		writeExecutorAdvice(w, m)
	}
}

// writeExecutorAdvice says whether a new vote would answer better.
func writeExecutorAdvice(w io.Writer, m client.Model) {
	if m.BetterWith == "" {
		return
	}
	condition := ""
	if m.BetterUnchecked {
		condition = ", if `concordat model inspect` says that it depends on the executor"
	}
	fmt.Fprintf(w, "  voted for %s: a new vote for %s would answer better%s\n",
		escape.Line(m.Executor), escape.Line(m.BetterWith), condition)
}
