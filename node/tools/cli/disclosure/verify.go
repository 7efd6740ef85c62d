package disclosure

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/ledger/proof"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/audit/rowtext"
	"concordat/node/tools/cli/cmdutil"
)

func (a app) verifyCmd() *cobra.Command {
	var certFile string
	var export tableExport
	c := &cobra.Command{
		Use: "verify DIR|FILE", Short: "Verify saved pages, or the proof of one row, offline",
		Long: "For a folder it verifies each page, and that no page is missing, repeated or of another service. --out writes the rows anew.\n" +
			"For a file of `concordat disclosure prove` it prints the row. It needs no key and no grant.",
		Example: "  concordat disclosure verify pages --service-cert ca_cert.pem --out transfers.jsonl\n" +
			"  concordat disclosure verify deposit.json --service-cert ca_cert.pem",
		Args: cmdutil.ExactArgs(1, "a folder of pages, or the proof of a row"),
		RunE: func(_ *cobra.Command, args []string) error {
			return withExitCode(a.runVerify(&export, args[0], certFile))
		},
	}
	addCertFlag(c, &certFile)
	export.addFlags(c)
	return c
}

func (a app) runVerify(export *tableExport, path, certFile string) error {
	if err := export.validate(); err != nil {
		return err
	}
	cert, err := cmdutil.ReadServiceCert(certFile)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.IsDir() {
		folder := disclosed.Folder{Dir: path, ServiceCert: cert}
		chain, err := folder.Walk(a.newPageVisitor(export))
		if err != nil {
			return err
		}
		return a.exportAndReport(export, folder, chain)
	}
	if export.file != "" || export.allowGaps {
		return cmdutil.Usagef("--out and --allow-gaps are for a folder of pages, and %s is a file", path)
	}
	file, err := textfile.ReadBounded(path, proof.MaxFile)
	if err != nil {
		return err
	}
	row, err := disclosed.VerifyRow(file, cert)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return a.printRow(row)
}

func (a app) printRow(r *disclosed.Record) error {
	return a.Print(r, func(w io.Writer) {
		line := rowtext.WriteLine(r.Key, r.Value)
		if r.Change == disclosed.ChangeRemove {
			line = rowtext.RemoveLine(r.Key)
		}
		fmt.Fprintln(w, "proven: the service vouches that it committed this change")
		fmt.Fprintf(w, "  transaction  %d.%d, signed at %s\n", r.View, r.Seqno, r.SignedAt)
		fmt.Fprintf(w, "  table        %s\n", escape.Exact(r.Table))
		fmt.Fprintf(w, "  row          %s\n", line)
		fmt.Fprintln(w, "  not proven   whether a later transaction changed the row")
	})
}
