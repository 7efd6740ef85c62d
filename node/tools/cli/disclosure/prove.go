package disclosure

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/audit/rowtext"
	"concordat/node/tools/cli/cmdutil"
)

type proveFlags struct {
	certFile, out    string
	transaction, key string
	hasKey           bool        // a key may be empty
	id               ledger.TxID // has zeros for what --transaction leaves open
}

func (a app) proveCmd() *cobra.Command {
	var f proveFlags
	c := &cobra.Command{
		Use: "prove DIR", Short: "Write the proof of one row, which reveals no other row",
		Long: "Takes the row from saved pages, offline. Name it by its transaction, its key, or both.\n" +
			"Anybody with the service's certificate can check the file with `concordat disclosure verify`.",
		Example: "  concordat disclosure prove pages --transaction 2.145 --out deposit.json",
		Args:    cmdutil.ExactArgs(1, "a folder of pages"),
		RunE: func(c *cobra.Command, args []string) error {
			f.hasKey = c.Flags().Changed("row")
			if err := f.parse(); err != nil {
				return err
			}
			return withExitCode(a.runProve(&f, args[0]))
		},
	}
	addCertFlag(c, &f.certFile)
	c.Flags().StringVar(&f.transaction, "transaction", "", "the row's transaction id or seqno")
	c.Flags().StringVar(&f.key, "row", "", "the row's key, as text or as 0x and hex digits")
	c.Flags().StringVar(&f.out, "out", "", "write the proof to this file (needed)")
	return c
}

func (f *proveFlags) parse() (err error) {
	if f.out == "" || f.transaction == "" && !f.hasKey {
		return cmdutil.Usagef("name the row with --transaction or --row, and the file with --out")
	}
	if f.transaction == "" {
		return nil
	}
	if f.id.Seqno, err = strconv.ParseUint(f.transaction, 10, 64); err == nil && f.id.Seqno > 0 {
		return nil
	}
	if f.id, err = ledger.ParseTxID(f.transaction); err != nil {
		return cmdutil.Usagef("--transaction: want a transaction id as in 2.145, or a seqno")
	}
	return nil
}

func (f *proveFlags) matches(row *disclosure.Row) bool {
	return (f.id.Seqno == 0 || f.id.Seqno == row.Seqno) &&
		(f.id.View == 0 || f.id.View == row.View) &&
		(!f.hasKey || f.key == rowtext.Format(row.Key) || f.key == fmt.Sprintf("%#x", row.Key))
}

func (a app) runProve(f *proveFlags, dir string) error {
	cert, err := cmdutil.ReadServiceCert(f.certFile)
	if err != nil {
		return err
	}
	file, err := f.proveMatchingRow(disclosed.Folder{Dir: dir, ServiceCert: cert})
	if err != nil {
		return err
	}
	row, err := disclosed.VerifyRow(file, cert)
	if err != nil {
		return err
	}
	if err := cmdutil.WriteOutputFile(f.out, file, 0o600); err != nil {
		return err
	}
	if err := a.printRow(row); err != nil {
		return err
	}
	a.Advise("The proof is in %s. It reveals this row, and no other. Its recipient checks it with:\n"+
		"  concordat disclosure verify %[1]s --service-cert %s",
		cmdutil.ShellWord(f.out), cmdutil.ShellWord(f.certFile))
	return nil
}

// proveMatchingRow returns the proof of the only row that the flags name.
func (f *proveFlags) proveMatchingRow(folder disclosed.Folder) (file []byte, err error) {
	_, err = folder.Walk(func(p *disclosed.Page) (err error) {
		for i := range p.Rows {
			row := &p.Rows[i]
			if !f.matches(row) {
				continue
			}
			if file != nil {
				return cmdutil.Usagef("several rows fit: name one in full, as in --transaction %s --row %s", row.TxID(), cmdutil.ShellQuote(rowtext.Format(row.Key)))
			}
			if file, err = p.ProveRow(i); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && file == nil {
		err = fmt.Errorf("%w: the pages in %s have no such row: it may be outside their period, or in another table", disclosed.ErrNotProven, folder.Dir)
	}
	return file, err
}
