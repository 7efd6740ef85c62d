package web

import (
	"context"
	"fmt"
	"os/signal"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/console"
	"concordat/node/tools/shared/webui"
)

// consoleFlags name the service, the member, and the port of the pages.
type consoleFlags struct {
	cmdutil.ServiceFlags
	signer  cmdutil.SignerFlags
	memory  cmdutil.MemoryFlags
	confirm bool
	port    int
}

func (a app) consoleCmd() *cobra.Command {
	var f consoleFlags
	c := &cobra.Command{
		Use:   "console",
		Short: "Govern and monitor a service in a browser",
		Long: "Serves pages on this machine only, for one browser, until Ctrl-C. With a member's certificate and key they vote and propose;\n" +
			"the key stays in this program, and the terminal shows what it signs. --signer names a program that signs with a key in a vault.\n" +
			"With the certificate alone, the pages give each request as a file and take its signature. Without a certificate they only look.\n" +
			"The printed address works once. Press Enter for a new one. From another machine, use `ssh -L`.",
		Example: "  concordat console --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat console --member-cert alice_cert.pem --signer ./sign-in-vault --confirm\n  concordat console",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			a.DetachOutput()
			c.SetErr(a.Err) // for the progress of transfers
			if f.signer.ForgetAbsentKey(c) {
				a.Warn("the member's voting key is not on this machine, so the pages give each request as a file to sign")
			}
			return a.runConsole(c.Context(), &f)
		},
	}
	f.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	f.signer.AddFlags(c)
	f.memory.AddFlags(c, a.Env)
	c.Flags().BoolVar(&f.confirm, "confirm", false, "ask in this terminal before anything is signed")
	c.Flags().IntVar(&f.port, "port", 0, "port of the pages on 127.0.0.1; 0 takes a free one")
	return c
}

func (a app) runConsole(ctx context.Context, f *consoleFlags) error {
	if f.signer.MemberCert == "" && !f.signer.IsManual() {
		return cmdutil.Usagef("--member-cert is missing: name the certificate of the member who signs, or leave out the key to look only")
	}
	notify := func(text string) { fmt.Fprintln(a.Err, text) }
	prompt := &signingPrompt{print: notify}
	c := &console.Console{
		ConfirmSigning: prompt.announceSigning, AllowExpired: f.AllowExpired,
		URLs: strings.Fields(strings.ReplaceAll(f.URL, ",", " ")),
	}
	if f.confirm {
		c.ConfirmSigning = prompt.confirmSigning
	}
	var err error
	if c.Service, err = f.Connect(); err != nil {
		return err
	}
	c.Service.LearnNodes(ctx)
	c.LearnURLs = func(ctx context.Context) { f.CurrentURL(ctx, c.Service.ServiceCert()) }
	if f.signer.MemberCert != "" {
		if c.Member, err = f.signer.LoadMember(&f.ServiceFlags); err != nil {
			return err
		}
	}
	if c.Guard, err = f.memory.NewGuard(a.App, c.Service, ""); err != nil {
		return err
	}
	c.Guard.OnSilent = nil // the console reads the terminal itself, so only the flag counts
	if c.Member != nil {
		c.Folder = filepath.Dir(f.signer.MemberCert)
		c.Guard.Member, c.Guard.MemberID = c.Member, c.Member.ID
	}
	c.ServiceFlags = formatFlag("url", f.URL) + formatFlag("service-cert", f.Cert)
	c.SignerFlags = f.formatSignerFlags()
	s, err := webui.Listen(webui.Options{
		Port: f.port, Files: console.Files(), Calls: c.Calls(), Notice: notify,
		RequireActivity: c.Member != nil,
	})
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, cmdutil.StopSignals()...)
	defer stop()
	go c.Watch(ctx)
	return a.servePagesWithPrompt(ctx, s, prompt.handleLine)
}

// formatSignerFlags returns the flags with which `concordat gov` signs as the pages do.
func (f *consoleFlags) formatSignerFlags() string {
	member := formatFlag("member-cert", f.signer.MemberCert)
	switch {
	case f.signer.MemberCert == "":
		return ""
	case f.signer.MemberKey != "":
		return member + formatFlag("member-key", f.signer.MemberKey)
	case f.signer.Program != "":
		return member + formatFlag("signer", f.signer.Program)
	}
	return member + " --prepare member.request"
}

// formatFlag returns a flag as a shell reads it, to be copied from a page.
func formatFlag(name, value string) string { return " --" + name + " " + escape.ShellWord(value) }
