package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/develop/dev"
	"concordat/node/tools/develop/dev/sourcemap"
)

type inspectFlags struct {
	txid    string
	table   string
	ledger  []string
	keys    []string
	timeout time.Duration
}

func (f *inspectFlags) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.txid, "inspect", "",
		"run the request of this transaction of the workspace again, e.g. 2.31, and show what it did")
	flags.StringVar(&f.table, "table", "",
		"print the rows of this table of the workspace, private ones too, e.g. notes")
	flags.StringArrayVar(&f.ledger, "ledger", nil,
		"with --inspect or --table: the ledger's directory instead of the workspace's; may be repeated")
	flags.StringArrayVar(&f.keys, "recovery-key", nil,
		"with --inspect or --table: private encryption key of a member instead of the workspace's; may be repeated")
	flags.DurationVar(&f.timeout, "inspect-timeout", 5*time.Second,
		"with --inspect: how long to wait for the signature that covers the transaction")
}

// runInspect runs a transaction of a workspace again. It reads only the service's files, so the
// service may run or not.
func (a *app) runInspect(ctx context.Context, f devFlags, keys credential.Reader,
	args []string) error {
	if ctx == nil {
		ctx = context.Background()
	}
	r, err := f.rerunTransaction(ctx, keys, f.inspect.txid)
	if err != nil {
		return err
	}
	// with a named ledger the user wants its content, and often there is nothing else
	explicitLedger := len(f.inspect.ledger) > 0
	if err := a.print(r, func(w io.Writer) {
		dev.PrintRerun(w, r, a.loadSourceMaps(ctx, args))
		if explicitLedger && r.Missing != "" {
			fmt.Fprintf(w, "not run again: %s\n", r.Missing)
		}
	}); err != nil {
		return err
	}
	if r.Missing != "" && !explicitLedger {
		return fmt.Errorf("%s was not run again: %s", r.TxID, r.Missing)
	}
	return nil
}

// rerunTransaction runs the request of a transaction again.
func (f *devFlags) rerunTransaction(ctx context.Context, keys credential.Reader,
	txid string) (*dev.Rerun, error) {
	id, err := ledger.ParseTxID(txid)
	if err != nil {
		return nil, usage("--inspect %q: %w", txid, err)
	}
	nodes, ledgers, err := f.findLedgers()
	if err != nil {
		return nil, err
	}
	o := dev.Options{ID: id}
	if o.RecoveryKeys, err = f.readRecoveryKeys(keys); err != nil {
		return nil, err
	}
	if o.Event, err = findRecordedRequest(nodes, txid); err != nil {
		return nil, err
	}
	return rerunWithRetry(ctx, o, ledgers, f.inspect.timeout)
}

// findLedgers returns the folders of the workspace's nodes, and their ledgers or the named one.
func (f *devFlags) findLedgers() (nodes []string, ledgers [][]string, err error) {
	if nodes, err = dev.JournalDirs(f.workspace); err != nil {
		return nil, nil, err
	}
	if len(f.inspect.ledger) > 0 {
		return nodes, [][]string{f.inspect.ledger}, nil
	}
	if len(nodes) == 0 {
		return nil, nil,
			fmt.Errorf("%s is no workspace of `concordat dev`: name it with --workspace, or a ledger with --ledger", f.workspace)
	}
	for _, dir := range nodes {
		ledgers = append(ledgers, []string{filepath.Join(dir, "ledger")})
	}
	return nodes, ledgers, nil
}

// printTable prints a table after the last transaction of the longest ledger. The service may run
// or not.
func (a *app) printTable(ctx context.Context, f devFlags, keys credential.Reader) error {
	if ctx == nil {
		ctx = context.Background()
	}
	dirs, pems, err := f.longestLedger(keys)
	if err != nil {
		return err
	}
	rows, err := dev.Rows(ctx, dirs, pems, f.inspect.table)
	if err != nil {
		return err
	}
	return a.print(rows, func(w io.Writer) {
		for _, r := range rows {
			fmt.Fprintf(w, "%s = %s\n", escape.Line(r.Key), escape.Line(r.Value))
		}
	})
}

// longestLedger returns the folders of the longest ledger, and the keys that open it.
func (f *devFlags) longestLedger(keys credential.Reader) (dirs []string, pems [][]byte, err error) {
	_, ledgers, err := f.findLedgers()
	if err != nil {
		return nil, nil, err
	}
	if pems, err = f.readRecoveryKeys(keys); err != nil {
		return nil, nil, err
	}
	dirs = ledgers[0]
	last := ledger.Seqno(0)
	for _, l := range ledgers {
		if d, err := chunk.OpenDir(l...); err == nil && d.Last() > last {
			dirs, last = l, d.Last()
		}
	}
	return dirs, pems, nil
}

// readRecoveryKeys returns the named keys, or those of the workspace's members.
func (f *devFlags) readRecoveryKeys(keys credential.Reader) (pems [][]byte, err error) {
	names := f.inspect.keys
	if len(names) == 0 {
		if names, err = dev.GlobIn(f.workspace, "sandbox_common/member*_enc_privk.pem"); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		pem, err := keys.ReadKey(name)
		if err != nil {
			return nil, fmt.Errorf("a member's recovery key: %w", err)
		}
		pems = append(pems, pem)
	}
	return pems, nil
}

// findRecordedRequest looks for a request among those that the nodes' folders have.
func findRecordedRequest(nodes []string, txid string) (*dev.Event, error) {
	for _, dir := range nodes {
		if e, err := dev.FindRequest(dir, txid); e != nil || err != nil {
			return e, err
		}
	}
	return nil, nil
}

// inspectInterval is the time between two readings of a ledger that lacks the transaction or its
// signature.
const inspectInterval = 200 * time.Millisecond

// rerunWithRetry tries the ledgers of all nodes. It repeats that while a signature may still come.
func rerunWithRetry(ctx context.Context, o dev.Options, ledgers [][]string,
	timeout time.Duration) (*dev.Rerun, error) {
	for deadline := time.Now().Add(timeout); ; {
		var last error
		for _, dirs := range ledgers {
			o.Ledger = dirs
			r, err := o.Run(ctx)
			if err == nil {
				return r, nil
			}
			last = err
		}
		if !errors.Is(last, dev.ErrUnknown) && !errors.Is(last, dev.ErrUnsigned) {
			return nil, last
		}
		if time.Now().After(deadline) {
			return nil, cmdutil.NotReady(last)
		}
		if err := retry.Sleep(ctx, inspectInterval); err != nil {
			return nil, err
		}
	}
}

// loadSourceMaps reads the source maps of an app's folder, if one was named. They are the current
// ones, so lines of an older app may be wrong.
func (a *app) loadSourceMaps(ctx context.Context, args []string) *sourcemap.Files {
	if len(args) == 0 {
		return nil
	}
	b, err := (&appfolder.Reader{Form: appdefaults.AsWritten}).Read(ctx, args[0])
	if err != nil {
		return nil
	}
	return dev.LoadMaps(args[0], b)
}
