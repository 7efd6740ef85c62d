package disclosure

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/cli/cmdutil"
)

const fetchExample = "  concordat disclosure fetch pages --grant audit-2026-03 --table bank.transfers --cert auditor_cert.pem --key auditor_privk.pem --out transfers.csv"

type fetchFlags struct {
	service      cmdutil.ServiceFlags
	reader       cmdutil.SignerFlags
	grant, table string
	export       tableExport
}

func (a app) fetchCmd() *cobra.Command {
	var f fetchFlags
	c := &cobra.Command{
		Use: "fetch DIR", Short: "Fetch one table of a grant, verify it, and write CSV or JSON Lines",
		Long: "Saves the pages with their proofs in DIR, one folder for each table. Run it again to resume, or to add the newer rows of a\n" +
			"period that has not ended. The service records each read on the ledger. `concordat call /gov/disclosures` lists the grants.",
		Example: fetchExample,
		Args:    cmdutil.ExactArgs(1, "the folder for the pages"),
		RunE: func(c *cobra.Command, args []string) error {
			return withExitCode(a.runFetch(c.Context(), &f, args[0]))
		},
	}
	f.service.AddFlags(c, a.Env)
	c.Flags().StringVar(&f.grant, "grant", "", "name of the grant (needed)")
	c.Flags().StringVar(&f.table, "table", "", "one of its tables (needed)")
	c.Flags().StringVar(&f.reader.MemberCert, "cert", "", "certificate of the reader (needed)")
	c.Flags().StringVar(&f.reader.MemberKey, "key", "", "private key of the reader")
	c.Flags().StringVar(&f.reader.Program, "signer", "",
		"instead of --key: program that signs with a key in a vault, as for gov vote")
	f.export.addFlags(c)
	return c
}

func (a app) runFetch(ctx context.Context, f *fetchFlags, dir string) error {
	if f.grant == "" || f.table == "" || f.reader.MemberCert == "" {
		return cmdutil.Usagef("--grant, --table and --cert are needed: `concordat call /gov/disclosures` lists the grants")
	}
	if err := f.export.validate(); err != nil {
		return err
	}
	service, err := f.reader.Connect(ctx, &f.service, "reader")
	if err != nil {
		return err
	}
	defer service.Close()
	cert, err := cmdutil.ReadServiceCert(f.service.Cert)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if f.export.file != "" { // the ledger records each read
		if err := cmdutil.CheckOutputFile(f.export.file); err != nil {
			return err
		}
	}
	folder := disclosed.Folder{Dir: dir, ServiceCert: cert}
	visit := a.newPageVisitor(&f.export)
	chain, err := folder.Walk(visit)
	if err != nil {
		return fmt.Errorf("%w. If the service was recovered since, give --service-cert its ca_cert.pem, or a file with its old and new certificates. Otherwise fetch into a new folder", err)
	}
	if last := chain.Last; last != nil {
		if last.Grant != f.grant || last.Table != f.table {
			return cmdutil.Usagef("%s has the table %q of the grant %q: name a new folder", dir, last.Table, last.Grant)
		}
		fmt.Fprintf(a.Err, "resuming at %s\n", last.Next)
	}
	fetcher := disclosed.Fetcher{
		Folder: folder, Service: service, Grant: f.grant, Table: f.table,
		AllowGaps: f.export.allowGaps, Visit: visit,
	}
	if err := fetcher.Fetch(ctx, chain); err != nil {
		return f.addAdvice(err, chain)
	}
	return a.exportAndReport(&f.export, folder, chain)
}

// addAdvice says what a reader can do about a fetch that failed.
func (f *fetchFlags) addAdvice(err error, chain *disclosed.Chain) error {
	response, ok := errors.AsType[*client.ServiceError](err)
	switch {
	case ok && response.Code == "HistoryUnavailable" && !f.export.allowGaps:
		return fmt.Errorf("%w Then run this command again, or go on now with --allow-gaps", err)
	case ok && response.Code == "HistoryUnavailable" && chain.Last != nil:
		return fmt.Errorf("%w The saved pages cannot be continued without transaction %d: if that is lost, fetch into a new folder", err, chain.Last.Signature.Seqno)
	case ok && response.Code == "ResourceNotFound":
		return fmt.Errorf("%w CCF's nodes serve no disclosures: ask a node that runs Concordat", err)
	}
	return err
}
