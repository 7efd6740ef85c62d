package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/backup"
	"concordat/node/tools/shared/localuser"
)

// Limits for clients of the gateway. A node lets an idle connection go sooner.
const (
	headerTimeout  = 10 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 16 << 10
)

func (a app) serveCmd() *cobra.Command {
	var target targetFlags
	var listen string
	var userNames []string
	c := &cobra.Command{
		Use:   "serve PLACE",
		Short: "Let nodes read old ledger files from a backup",
		Long: "Serves the ledger files of a backup over HTTP, until it is interrupted. A node whose ledger.archive_url is this\n" +
			"address reads receipts and history there, and may remove its own copies. The command only reads, and the store's keys\n" +
			"stay with it. It admits only your user and those of --listen-users, who can read the public part of the ledger.\n\n" + targetHelp,
		Example: "  concordat backup serve s3://backups/banking --s3-endpoint https://s3.example:9000 --listen 127.0.0.1:8100",
		Args:    cmdutil.ExactArgs(1, "the location of the backup"),
		RunE: func(c *cobra.Command, args []string) error {
			users, err := localuser.Parse(localuser.Flag, userNames)
			if err != nil {
				return cmdutil.UsageError(err)
			}
			store, err := target.OpenStore(a.App, args[0], false)
			if err != nil {
				return err
			}
			return a.serveBackup(c.Context(), store, listen, users)
		},
	}
	c.Flags().StringVar(&listen, "listen", "127.0.0.1:8100", "address to listen on, HOST:PORT")
	c.Flags().StringSliceVar(&userNames, localuser.Flag, nil,
		"also admit these users, such as the node's, by name or number and separated by commas; any admits every caller, and an address beyond loopback needs it")
	target.AddStoreFlags(c, a.Env)
	return c
}

func (a app) serveBackup(ctx context.Context, store backup.RangeStore, listen string,
	users localuser.Set) error {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return fmt.Errorf("%w: name another address with --listen", err)
	}
	defer l.Close()
	if err := users.CheckListener(l); err != nil {
		return cmdutil.UsageError(err)
	}
	a.DetachOutput()
	errs := log.New(a.Err, "", log.LstdFlags|log.LUTC)
	gateway := backup.NewGateway(store, func(err error) { errs.Print(err) })
	server := &http.Server{
		Handler: users.Guard(gateway, logEachOnce(errs)), ConnContext: localuser.Identify,
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: errs,
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { _ = server.Close() }) // nodes ask again
	out := struct {
		URL string `json:"url"`
	}{"http://" + l.Addr().String()}
	err = a.Print(out, func(w io.Writer) { fmt.Fprintf(w, "serving the backup at %s\n", out.URL) })
	if err != nil {
		return err
	}
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// logEachOnce is for refusals. A node logs only their status, and asks again and again.
func logEachOnce(to *log.Logger) func(error) {
	var seen sync.Map
	return func(err error) {
		if _, isOld := seen.LoadOrStore(err.Error(), nil); !isOld {
			to.Print(err)
		}
	}
}
