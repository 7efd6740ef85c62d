package web

import (
	"context"
	"fmt"
	"io"
	"os/signal"

	"github.com/spf13/cobra"

	"concordat/node/client/credential"
	"concordat/node/tools/audit/explorer"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/webui"
)

// exploreFlags name what is known of the ledger from elsewhere.
type exploreFlags struct {
	serviceCert    string
	nodeSignatures bool
	port           int
	export         string
}

func (a app) exploreCmd() *cobra.Command {
	var f exploreFlags
	c := &cobra.Command{
		Use:   "explore LEDGER...",
		Short: "Verify and explore a ledger in a browser",
		Long: "Verifies every byte and signature as `concordat ledger verify` does. Then it serves pages on this machine only, for one browser,\n" +
			"until Ctrl-C: the verdict, each transaction with its proof, what members did, and whether a receipt belongs to the ledger.\n" +
			"The printed address works once. Press Enter for a new one.\n" +
			"It takes no keys and shows no private tables: `concordat ledger show --recovery-key` does.\n" +
			"--export writes a folder for any web server instead: each visitor's browser verifies the ledger by itself.\n" +
			"Without a ledger it writes only the pages, for visitors who bring one. With --service-cert it writes nothing\n" +
			"unless the ledger verifies.",
		Example: "  concordat explore ledger --service-cert service_cert.pem\n" +
			"  concordat explore ledger --export site",
		Args: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("recovery-key") {
				return cmdutil.Usagef("explore takes no keys, so that private tables never reach a browser: " +
					"use `concordat ledger show --transaction ID --recovery-key KEY`")
			}
			if f.export != "" && f.serviceCert == "" {
				return nil
			}
			return cmdutil.AtLeastOne("the ledger's directories")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			a.WarnOfTail(args)
			if f.nodeSignatures && f.serviceCert == "" {
				a.Warn("--accept-node-signatures has no effect without --service-cert")
			}
			if f.export != "" {
				return a.runExport(c.Context(), &f, cmdutil.CredentialReader(c), args)
			}
			return a.runExplore(c.Context(), &f, cmdutil.CredentialReader(c), args)
		},
	}
	c.Flags().StringVar(&f.serviceCert, "service-cert", "",
		"certificate of the service that the ledger must belong to")
	c.Flags().StringArray("recovery-key", nil, "refused, with the command that takes it")
	c.Flags().Lookup("recovery-key").Hidden = true
	c.Flags().BoolVar(&f.nodeSignatures, "accept-node-signatures", false,
		"accept a last signature by a node alone, as CCF before version 6 made them")
	c.Flags().StringVar(&f.export, "export", "",
		"write pages and ledger to this new folder, for a web server, and exit")
	c.Flags().IntVar(&f.port, "port", 0, "port of the pages on 127.0.0.1; 0 takes a free one")
	return c
}

// runExport publishes public tables in the clear and private ones as they are, encrypted.
func (a app) runExport(ctx context.Context, f *exploreFlags, files credential.Reader,
	dirs []string) error {
	if f.port != 0 {
		a.Warn("--port has no effect with --export")
	}
	if f.serviceCert != "" {
		x, err := f.openLedger(ctx, files, dirs)
		if err != nil {
			return err
		}
		if o := x.Overview(); o.Verdict != "valid" {
			return cmdutil.Refused(fmt.Errorf("the ledger is %s: leave out --export to see why, or --service-cert to export it anyway", o.Verdict))
		}
	}
	if err := exportSite(f.export, dirs); err != nil {
		return err
	}
	return a.Print(map[string]string{"folder": f.export}, func(w io.Writer) {
		fmt.Fprintf(w, "Put the folder %s on a web server. Tell visitors the service's certificate in another way:\n"+
			"one that came with the pages would prove nothing.\n", f.export)
	})
}

func (f *exploreFlags) openLedger(ctx context.Context, files credential.Reader,
	dirs []string) (x *explorer.Explorer, err error) {
	o := explorer.Options{Ledger: dirs, NodeSignatures: f.nodeSignatures}
	if f.serviceCert != "" {
		if o.ServiceCert, err = files.ReadCert(f.serviceCert); err != nil {
			return nil, err
		}
	}
	return explorer.Open(ctx, o)
}

func (a app) runExplore(ctx context.Context, f *exploreFlags, files credential.Reader,
	dirs []string) error {
	a.DetachOutput()
	ctx, stop := signal.NotifyContext(ctx, cmdutil.StopSignals()...)
	defer stop()
	x, err := f.openLedger(ctx, files, dirs)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Out, x.Overview().Sentence)
	calls := map[string]webui.Call{}
	for name, call := range x.Calls() {
		calls[name] = call
	}
	s, err := webui.Listen(webui.Options{
		Port: f.port, Files: explorer.Files(), Calls: calls,
		Notice: func(text string) { fmt.Fprintln(a.Err, text) },
	})
	if err != nil {
		return err
	}
	return a.servePages(ctx, s)
}
