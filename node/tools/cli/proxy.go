package cli

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/host/docref"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/proxy"
	"concordat/node/tools/shared/localuser"
)

type proxyFlags struct {
	callerFlags
	listener proxy.Listener
	config   proxy.Config
	users    []string
	metrics  string
}

func (a *app) proxyCmd() *cobra.Command {
	f := &proxyFlags{}
	c := &cobra.Command{
		Use:   "proxy",
		Short: "Let a program in any language call a service safely, by plain HTTP",
		Long: "Takes plain HTTP requests, and answers with the app's own responses. It presents the caller's certificate or passes\n" +
			"a token on, finds the nodes, pads each request, and waits for the commit. It retries only where that cannot write\n" +
			"twice, and verifies the proof before it answers. With --pin it first verifies which code each node runs.\n\n" +
			"The header x-concordat-outcome of each response says committed, refused, not-run or unknown. An unknown outcome has\n" +
			"the status 424: repeat such a request only with the Idempotency-Key of that response.\n\n" +
			"A program that the proxy admits calls as its caller. So on loopback it admits only your user and those of --listen-users,\n" +
			"and elsewhere it needs a Unix socket, or TLS and client certificates. It reads certificates, keys and the pin\n" +
			"again when their files change. For more, see " + docref.Cite("PROXY.md") + ".",
		Example: "  concordat proxy --as user0\n" +
			"  concordat proxy --url https://a.example:8000 --pin service.pin.json --cert user_cert.pem --key user_privk.pem --proofs proofs",
		Args: exactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			f.findSandboxCert(c.Flags().Changed("service-cert"))
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			return a.runProxy(ctx, f)
		},
	}
	f.addFlags(c, a.Env)
	f.addListenerFlags(c)
	c.Flags().StringVar(&f.config.ProofDir, "proofs", "",
		"store the proof or receipt of each transaction in this folder before answering")
	c.Flags().DurationVar(&f.config.Timeout, "timeout", time.Minute, "how long a request is retried")
	c.Flags().IntVar(&f.config.MaxRequests, "max-requests", proxy.DefaultMaxRequests,
		"refuse requests while so many are open; as many again may wait for events")
	c.Flags().IntVar(&f.config.MaxBodyBytes, "max-body", proxy.DefaultMaxBodyBytes,
		"refuse a request whose body has more bytes")
	c.Flags().StringVar(&f.metrics, "metrics", "",
		"also serve GET /ready and /metrics at this address, to anybody and without TLS")
	return c
}

func (f *proxyFlags) addListenerFlags(c *cobra.Command) {
	c.Flags().StringVar(&f.listener.Address, "listen", "127.0.0.1:8300",
		"HOST:PORT, or unix:PATH for a socket that only your user can open")
	c.Flags().StringSliceVar(&f.users, localuser.Flag, nil,
		"on loopback, also admit these users, by name or number and separated by commas; any admits all")
	c.Flags().BoolVar(&f.listener.AdmitsGroup, "listen-group", false,
		"let your group open the Unix socket too")
	c.Flags().StringVar(&f.listener.CertFile, "listen-cert", "",
		"serve TLS with this certificate; any address but loopback needs it")
	c.Flags().StringVar(&f.listener.KeyFile, "listen-key", "", "private key of --listen-cert")
	c.Flags().StringVar(&f.listener.ClientsFile, "listen-clients", "",
		"with --listen-cert: admit only programs whose certificate is in this file, or is issued by one in it")
}

func (a *app) runProxy(ctx context.Context, f *proxyFlags) error {
	config, err := f.completeConfig(ctx)
	if err != nil {
		return err
	}
	a.DetachOutput()
	log.SetOutput(io.Discard) // net/http would quote a response that no request waits for
	config.Log = slog.New(slog.NewTextHandler(a.Err, nil))
	p, err := proxy.New(config)
	if err != nil {
		return cmdutil.UsageIfMalformed(err)
	}
	f.listener.Keys, f.listener.Log = f.service.Credentials, config.Log
	requests, address, err := f.listener.Open()
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	defer requests.Close()
	var status net.Listener
	if f.metrics != "" {
		if status, err = net.Listen("tcp", f.metrics); err != nil {
			return fmt.Errorf("--metrics: %w", err)
		}
		defer status.Close()
	}
	if err := a.announceProxy(address, config.PinFile); err != nil {
		return err
	}
	return p.Serve(ctx, requests, status)
}

// completeConfig checks the flags, and returns all that they say about requests.
func (f *proxyFlags) completeConfig(ctx context.Context) (c proxy.Config, err error) {
	c = f.config
	if c.Timeout <= 0 || c.MaxRequests <= 0 || c.MaxBodyBytes <= 0 {
		return c, usage("--timeout, --max-requests and --max-body must be more than 0")
	}
	if c.Users, err = localuser.Parse(localuser.Flag, f.users); err != nil {
		return c, cmdutil.UsageError(err)
	}
	f.listener.Users = c.Users
	if err := f.listener.Validate(); err != nil {
		return c, cmdutil.UsageError(err)
	}
	if err := f.findKeyFiles(true); err != nil {
		return c, err
	}
	if (f.cert == "") != (f.key == "") {
		return c, usage("--cert and --key need each other")
	}
	c.Seeds, c.CertFile, c.PinFile = f.service.URL, f.service.Cert, f.pin.File
	c.Caller = client.Certificate(f.cert, f.key).ReadBy(f.service.Credentials)
	c.Policy, err = f.pin.Policy(context.WithoutCancel(ctx)) // open requests outlast a signal
	return c, err
}

func (a *app) announceProxy(address, pinFile string) error {
	result := struct {
		Address string `json:"address"`
		Pin     string `json:"pin,omitempty"`
	}{address, pinFile}
	return a.Print(result, func(w io.Writer) {
		if pinFile == "" {
			fmt.Fprintln(w, "Without --pin, the proxy does not check which code the nodes run.")
		}
		fmt.Fprintf(w, "Proxy listening at %s\n", address)
	})
}
