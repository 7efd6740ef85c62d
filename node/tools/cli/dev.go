package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"concordat/js-apps/banking"
	"concordat/js-apps/bundle"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/dev"
	"concordat/node/tools/develop/sandbox"
)

// watchInterval is how often dev checks whether the app's folder changed.
const watchInterval = 250 * time.Millisecond

// defaultDevPort is where other commands look for a service by default.
const defaultDevPort = 8000

type devFlags struct {
	workspace, delay              string
	constitution, issuers         []string
	models, enclave, builtin      string
	nodes, members, users, port   int
	noApp, noWatch, quiet, resume bool
	noBuild, http2, acceptAll     bool
	inspect                       inspectFlags
	web                           sandbox.Web
}

func (a *app) devCmd() *cobra.Command {
	var f devFlags
	c := &cobra.Command{
		Use:   "dev [APP_DIR]",
		Short: "Run a service for development: nodes, members, users, an open service, an app",
		Long: "Starts nodes on this machine's loopback, makes members and users, lets the members activate, propose and vote\n" +
			"over the public interface, deploys the app of APP_DIR (a folder with app.json and src/) or the banking app, and opens the service.\n" +
			"The app is proposed again whenever its folder changes, after `npm run build` if it has that script. Credentials are in WORKSPACE/sandbox_common.\n" +
			"Each file APP_DIR/models/NAME.onnx is voted in and uploaded as the model NAME, and again when it changes.\n" +
			"The terminal shows each request, what the app printed, and its exceptions at the lines of their sources: source maps\n" +
			"are read from the app's folder. Each node is a process of its own, in WORKSPACE/sandbox_0 and so on, with its log in\n" +
			"node.log there; any minority of --nodes N may be killed, and the service goes on. `concordat dev join` brings a new one.\n" +
			"--resume goes on with the workspace's service and data, by a recovery. Clients that trust ca_cert.pem need nothing new.\n" +
			"--inspect TXID runs the request of a committed transaction again, on the tables as they were, with the console on.\n" +
			"--table NAME prints the rows of a table as they are, while the service runs or after it ended.\n" +
			"The service and its app have the safe defaults. They behave as in CCF with --ccf, with a flag of CCF's sandbox.sh, or\n" +
			"for an app that uses nothing of Concordat's.\n" +
			"It takes the usual flags of CCF's sandbox.sh. With --accept-all, proposals need no votes, as in CCF's installed sandbox.\n" +
			"The platform is virtual: nothing is protected from this machine, and the workspace keeps requests in the clear.",
		Example: "  concordat dev js-apps/banking\n  concordat dev --members 3 --http-port 8443 my-app\n  concordat dev --nodes 3\n" +
			"  concordat dev --cors http://localhost:5173 --test-issuer\n" +
			"  concordat dev --builtin ledger\n  concordat dev --resume\n  concordat dev --inspect 2.31\n  concordat dev --table notes",
		Args: atMostOne("the app's folder"),
		RunE: func(c *cobra.Command, args []string) error {
			a.IsForCCF = a.IsForCCF || hasSandboxFlag(c.Flags())
			args, err := applySandboxFlags(c.Flags(), args)
			switch {
			case err != nil:
				return err
			case c.Flags().Changed("inspect"):
				return a.runInspect(c.Context(), f, cmdutil.CredentialReader(c), args)
			case c.Flags().Changed("table"):
				return a.printTable(c.Context(), f, cmdutil.CredentialReader(c))
			case f.resume:
				return a.resumeDev(c, f, args)
			}
			return a.runDev(c.Context(), f, args)
		},
	}
	c.Flags().StringVar(&f.workspace, "workspace", "workspace",
		"folder for credentials, ledger and log; an earlier sandbox in it is replaced")
	c.Flags().BoolVar(&f.resume, "resume", false,
		"go on with the workspace's service, its data, members, users and app")
	c.Flags().IntVar(&f.nodes, "nodes", 1, "number of nodes, 1 to 7")
	c.Flags().IntVar(&f.members, "members", 1, "number of members")
	c.Flags().IntVar(&f.users, "users", 1, "number of users")
	c.Flags().IntVar(&f.port, "http-port", defaultDevPort,
		"port to serve at, the next node has the next; 0 lets the system choose")
	c.Flags().StringArrayVar(&f.constitution, "constitution", nil,
		"your own, which is completed: "+cmdutil.ConstitutionForms)
	c.Flags().StringVar(&f.delay, "signature-delay", "1000ms",
		"longest time between a write and the signature that covers it")
	c.Flags().StringVar(&f.models, "models", "",
		"folder with ONNX files to deploy (default: models in APP_DIR)")
	c.Flags().StringVar(&f.enclave, "enclave", "", enclaveUsage)
	c.Flags().StringVar(&f.builtin, "builtin", "", "run this built-in application: transparency or ledger")
	c.Flags().BoolVar(&f.noApp, "no-app", false, "deploy no app")
	c.Flags().BoolVar(&f.noWatch, "no-watch", false,
		"do not propose the app again when its folder changes")
	c.Flags().BoolVar(&f.noBuild, "no-build", false, "serve the modules as they are, and run no script")
	c.Flags().BoolVar(&f.quiet, "quiet", false,
		"show only requests that failed or printed something")
	c.Flags().BoolVar(&a.IsForCCF, "ccf", false,
		"behave as CCF does: open to strangers, with RSA keys, and with the app as it is written")
	f.addSandboxFlags(c.Flags())
	f.addWebFlags(c.Flags())
	f.inspect.addFlags(c.Flags())
	c.AddCommand(a.devJoinCmd(), a.devNodeCmd())
	return c
}

// enclaveUsage describes the flag --enclave.
const enclaveUsage = "run nodes under EGo from this signed program; in simulation without SGX"

// findEnclave returns the enclave that --enclave names, nil for none.
func findEnclave(program string, l *dev.Live) (*sandbox.Enclave, error) {
	if program == "" {
		return nil, nil
	}
	e, err := sandbox.FindEnclave(program)
	if err == nil && e.Simulation {
		l.Remark("nodes run in EGo's simulation, without SGX")
	}
	return e, err
}

// devApp is the app to deploy: a folder, which is watched, or the banking app in the binary.
type devApp struct {
	dir string // "" if it is not a folder
	// build is nil for no app. watchApp sets it for a folder.
	build func() (*bundle.Bundle, error)
}

// watchApp sets build, if the app is a folder. It reports whether the service is to behave as in
// CCF, for which it reads that folder once.
func (a *app) watchApp(ctx context.Context, app *devApp, f *devFlags, l *dev.Live) (isForCCF bool) {
	if app.dir == "" {
		return a.IsForCCF
	}
	r := a.DeveloperReader(appdefaults.ByContent, f.noBuild)
	r.Watches, r.Warn = true, l.WarnOfApp
	first, err := r.Read(ctx, app.dir)
	app.build = func() (*bundle.Bundle, error) {
		if first == nil && err == nil {
			return r.Read(ctx, app.dir)
		}
		defer func() { first, err = nil, nil }()
		return first, err
	}
	if err != nil || a.IsForCCF || !appdefaults.IsForCCF(first) {
		return a.IsForCCF
	}
	l.Remark(`the app uses nothing of Concordat's, so it runs as in CCF; with "confidential": true in app.json it runs as a real service would run it`)
	return true
}

func (f *devFlags) selectApp(args []string) (devApp, error) {
	switch {
	case f.noApp && len(args) > 0:
		return devApp{}, usage("--no-app and APP_DIR exclude each other")
	case f.noApp:
		return devApp{}, nil
	case len(args) > 0:
		return devApp{dir: args[0]}, nil
	}
	return devApp{build: readBanking}, nil
}

func readBanking() (*bundle.Bundle, error) {
	b, err := bundle.Read(banking.App())
	if err == nil {
		b, _, err = appdefaults.Apply(b, appdefaults.Safe)
	}
	return b, err
}

// appToDeploy returns the app that dev deploys. With a built-in application that is nothing, and
// with a compiled-in one too, unless a folder was named.
func (a *app) appToDeploy(f *devFlags, args []string) (devApp, error) {
	if err := a.checkBuiltin(f, args); err != nil {
		return devApp{}, err
	}
	f.noApp = f.noApp || f.builtin != "" || a.program.App != nil && len(args) == 0
	return f.selectApp(args)
}

func (f *devFlags) validate() error {
	switch {
	case f.nodes < 1 || f.nodes > sandbox.MaxNodes:
		return usage("--nodes %d: want 1 to %d", f.nodes, sandbox.MaxNodes)
	case f.members < 1:
		return usage("--members %d: a service needs at least one member", f.members)
	case f.users < 0:
		return usage("--users %d: want 0 or more", f.users)
	case f.port < 0 || f.port+f.nodes-1 > math.MaxUint16:
		return usage("--http-port %d: want 0 to %d", f.port, math.MaxUint16-f.nodes+1)
	}
	if info, err := os.Stat(f.models); f.models != "" && (err != nil || !info.IsDir()) {
		return usage("--models %s: want a folder with ONNX files", f.models)
	}
	return f.validateWeb()
}

// modelsDir returns the folder with the models to deploy, "" for none.
func (f *devFlags) modelsDir(app devApp) string {
	if f.models == "" && app.dir != "" {
		return filepath.Join(app.dir, "models")
	}
	return f.models
}

func (a *app) runDev(ctx context.Context, f devFlags, args []string) error {
	if err := f.validate(); err != nil {
		return err
	}
	founding, err := a.readFounding(&f)
	if err != nil {
		return err
	}
	app, err := a.appToDeploy(&f, args)
	if err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	a.DetachOutput()
	ctx, stop := signal.NotifyContext(ctx, cmdutil.StopSignals()...)
	defer stop()
	started := time.Now()
	l := dev.NewLive(a.Err, f.quiet, app.dir)
	defer l.Close()
	isForCCF := a.watchApp(ctx, &app, &f, l)
	enclave, err := findEnclave(f.enclave, l)
	if err != nil {
		return err
	}
	start := sandbox.Start
	if f.resume {
		start = sandbox.Resume
	}
	s, err := start(ctx, sandbox.Options{
		MaxBody: sandbox.BundleSize, Enclave: enclave, Lasting: true, AppDir: app.dir,
		Workspace: f.workspace, App: l.WrapBuild(ctx, app.build), Nodes: f.nodes,
		Members: f.members, Builtin: f.builtin,
		Users: f.users, Port: f.port, HTTP2: f.http2, HasSafeDefaults: !isForCCF,
		Constitution: founding.Constitution, Completed: founding.Completed,
		AcceptsAll: founding.AcceptsAll, Issuers: founding.Issuers, Kept: founding.Kept,
		SignatureDelay: f.delay, Binary: binary, Progress: l.Remark, Observe: l.ConsumeEvents,
		Adjust: sandbox.ServeFiles, Web: f.web, Erasure: a.program.Erasure, DetectErasure: true,
	})
	if ctx.Err() != nil && s == nil {
		l.Remark("stopped before the service was open")
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(a.serveSandbox(ctx, s, f, app, l, started), s.Stop())
}

// serveSandbox adds models, the test issuer and the page to an open service, and keeps it current.
func (a *app) serveSandbox(ctx context.Context, s *sandbox.Sandbox, f devFlags, app devApp,
	l *dev.Live, started time.Time) error {
	models := f.deployModels(ctx, s, app, l)
	tokenURL, err := f.startTestIssuer(ctx, s)
	if err != nil {
		return err
	}
	page, err := f.newPage(s, l).Serve(ctx)
	if err == nil {
		err = a.printServing(s, f, app, time.Since(started), page, tokenURL)
	}
	if err != nil {
		return err
	}
	return a.superviseSandbox(ctx, s, l, func() {
		if f.noWatch {
			return
		}
		if models.Poll(ctx); app.dir != "" {
			l.Poll(ctx, s.Deploy)
		}
	})
}

// deployModels deploys the models of the app's folder, and returns their watcher.
func (f *devFlags) deployModels(ctx context.Context, s *sandbox.Sandbox, app devApp,
	l *dev.Live) *dev.Models {
	models := dev.NewModels(f.modelsDir(app), s, l.Remark)
	if f.resume {
		versions, _ := s.Models(ctx) // without them each file is deployed again
		models.Adopt(versions)
	}
	models.Poll(ctx)
	return models
}

// newPage returns the developer's page of a service.
func (f *devFlags) newPage(s *sandbox.Sandbox, l *dev.Live) *dev.Page {
	// what was named with --inspect does not concern the page
	own := devFlags{workspace: f.workspace, inspect: inspectFlags{timeout: f.inspect.timeout}}
	return &dev.Page{
		Live: l, Credentials: filepath.Join(f.workspace, "sandbox_common"),
		URL: func() (string, error) {
			n, err := s.FirstLiveNode()
			if err != nil {
				return "", err
			}
			return n.URL, nil
		},
		Rerun: func(ctx context.Context, id string) (*dev.Rerun, error) {
			return own.rerunTransaction(ctx, credential.Reader{}, id)
		},
		Table: func(ctx context.Context, name string) (*dev.Table, error) {
			dirs, pems, err := own.longestLedger(credential.Reader{})
			if err != nil {
				return nil, err
			}
			return dev.ReadTable(ctx, dirs, pems, name)
		},
		SetUserData: s.SetUserData,
	}
}

// servingNode is a node, as dev shows it.
type servingNode struct {
	URL  string `json:"url"`
	PID  int    `json:"pid"`
	ID   string `json:"node_id"`
	Curl string `json:"curl"`
}

func (a *app) printServing(s *sandbox.Sandbox, f devFlags, app devApp, took time.Duration,
	page, tokenURL string) error {
	common := filepath.Join(f.workspace, "sandbox_common")
	word := cmdutil.ShellQuote(common)
	var nodes []servingNode
	for _, n := range s.Nodes() {
		curl := fmt.Sprintf("curl --cacert %s/service_cert.pem %s/node/network", word, n.URL)
		if app.build != nil && f.users > 0 {
			curl = fmt.Sprintf("curl --cacert %s/service_cert.pem --cert %s/user0_cert.pem --key %s/user0_privk.pem %s/app/commit", word, word, word, n.URL)
		}
		nodes = append(nodes, servingNode{URL: n.URL, PID: n.PID(), ID: n.ID, Curl: curl})
	}
	result := map[string]any{
		"url": s.URL, "credentials": common, "curl": nodes[0].Curl, "app": app.dir, "nodes": nodes,
		"page": page,
	}
	if tokenURL != "" {
		result["token_url"] = tokenURL
	}
	return a.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Serving at %s\n", s.URL)
		fmt.Fprintf(w, "Started in %.1f s. Credentials are in %s. Try:\n", took.Seconds(), common)
		for _, n := range nodes {
			fmt.Fprintf(w, "  %s\n", n.Curl)
		}
		if app.build != nil {
			fmt.Fprintf(w,
				"The app answers below %s/app. A browser has to trust %s/service_cert.pem first.\n",
				s.URL, common)
		}
		if tokenURL != "" {
			fmt.Fprintf(w, "The test issuer %s gives a token to anybody on this machine:\n  curl '%s?sub=alice'\n",
				f.web.Issuer, tokenURL)
		}
		f.writeBuiltinCommands(w, s.URL)
		fmt.Fprintf(w, "Logs of the nodes are in %s. %s\n",
			filepath.Join(f.workspace, "sandbox_*", "node.log"), f.requestsHint())
		if len(nodes) > 1 {
			fmt.Fprintf(w, "Any %d of the %d nodes may die. Their processes:\n",
				(len(nodes)-1)/2, len(nodes))
			for k, n := range nodes {
				fmt.Fprintf(w, "  node %d  PID %d  %s\n", k, n.PID, n.URL)
			}
		}
		fmt.Fprintf(w,
			"Open this address in a browser to send requests, and to see what they do:\n  %s\n",
			page)
		fmt.Fprintf(w, "Stop with Ctrl-C.\n")
	})
}

// requestsHint says where the developer sees requests.
func (f *devFlags) requestsHint() string {
	if f.enclave != "" {
		return "Enclaves report no requests. Give `concordat dev join` the same --enclave."
	}
	return "Requests, console output and exceptions are shown here."
}

// superviseSandbox calls redeploy at intervals, which proposes what changed. It ends when it is
// interrupted, or when nodes died and the rest is no majority.
func (a *app) superviseSandbox(ctx context.Context, s *sandbox.Sandbox, l *dev.Live,
	redeploy func()) error {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	exited := watchExits(ctx, s.Nodes())
	for {
		select {
		case <-ctx.Done():
			l.Remark("stopping")
			return nil
		case n := <-exited:
			if hasQuorum, err := handleNodeExit(ctx, s, l, n); !hasQuorum {
				return err
			}
		case <-tick.C:
			redeploy()
		}
	}
}

// watchExits yields each node when it has ended.
func watchExits(ctx context.Context, nodes []*sandbox.Node) <-chan *sandbox.Node {
	exited := make(chan *sandbox.Node)
	for _, n := range nodes {
		go func() { // ends with the node or with dev
			select {
			case <-n.Exited():
			case <-ctx.Done():
				return
			}
			select {
			case exited <- n:
			case <-ctx.Done():
			}
		}()
	}
	return exited
}

// handleNodeExit reports that a node ended, and whether the service goes on without it. Nodes that
// joined later count too, although dev did not start them.
func handleNodeExit(ctx context.Context, s *sandbox.Sandbox, l *dev.Live,
	n *sandbox.Node) (hasQuorum bool, err error) {
	if len(s.Nodes()) == 1 {
		l.Remark("the node exited")
		return false, n.Err()
	}
	l.Remark("node %d (PID %d) exited: %s", n.Index, n.PID(), describeExit(n.Err()))
	voters, reached, err := s.CountVoters(ctx)
	switch {
	case err != nil:
		return false, err
	case reached > voters/2:
		l.Remark("the service goes on with %d of %d nodes; replace a dead one: concordat dev join --replaces NUMBER", reached, voters)
		return true, nil
	}
	return false, fmt.Errorf("%d of %d nodes are alive, which is no quorum: the service cannot go on",
		reached, voters)
}

func describeExit(err error) string {
	if err == nil {
		return "it was told to stop"
	}
	return err.Error()
}
