// Package follow is `concordat follow`, which maintains a verified copy of a running ledger and
// feeds consumers, and `concordat roots`, which compares the roots that followers verified and
// checks proofs of forks. It reads flags and prints results; node/tools/follow does the work.
package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/history/replay"
	"concordat/ledger"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	evidence "concordat/node/attest"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/cluster"
	"concordat/node/host/outputs"
	"concordat/node/host/run"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/webhook"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/shared/localuser"
)

// followerGarbage is how many bytes of the heap may be garbage. A follower is meant for a small
// machine. But its live heap is often so small that a fixed percentage would collect all the time.
const followerGarbage = 24 << 20

type followFlags struct {
	cert, dir, sealKey string
	nodeSignatures     bool
	uncommitted, once  bool
	learn              bool
	maxUnsigned        int // MiB
	recoveryKeys       []string
	policy             cmdutil.EvidenceFlags

	filter            feed.Filter
	after, feed       string
	listen, tokenFile string
	userNames         []string
	users             localuser.Set // of userNames
	metrics           string
	hooks             []string
	hookSecret        string
	hookMaxBytes      uint32

	watch watchFlags

	profile *profile.Profile // the active one, or nil
}

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat follow`.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	var f followFlags
	c := &cobra.Command{
		Use:   "follow [SOURCE[,SOURCE]...]",
		Short: "Keep a verified copy of a running ledger, with a feed and rollback detection",
		Long: "Reads the ledger while it grows, from nodes whose interface has the operator feature LedgerChunkRead, or from folders\n" +
			"of ledger files. It trusts none of them. It checks signatures, Merkle roots, members' decisions and nodes' evidence,\n" +
			"and keeps the ledger in DIR/ledger, from which a service can be recovered. After an interruption, run the same\n" +
			"command again to continue. It follows a recovered service if members opened it, and if it has all that was verified.\n\n" +
			"Without sources it is the follower of the profile's member: it follows the profile's addresses into its --memory.\n" +
			"It reads the ledger from your organisation's node while that keeps up, and only roots from the others.\n\n" +
			"The feed has a line of JSON for each committed transaction. It goes to a file or standard output (--feed), to\n" +
			"webhooks (--webhook), and to programs of this machine as Server-Sent Events (--listen, GET /feed).\n\n" +
			"The newest root goes to DIR/memory, signed by the member. That member's commands then give no vote and no share to\n" +
			"a recovered service that lacks it. With --roots, followers compare their roots and prove forks. Alerts go to the log,\n" +
			"to `concordat follow status`, and to GET /metrics at --listen or --metrics.\n\n" +
			"If members voted set_recovery_approval, a follower with its own key or its member's approves a recovery by itself,\n" +
			"if that loses nothing which the follower knows of and runs listed code. More than half of the members' followers open it.\n\n" +
			"With --once, exit code 4 means that a source has something else than the service signed or the follower verified,\n" +
			"and 3 that a source was not read to its end.",
		Example: "  concordat follow https://127.0.0.1:8000,https://127.0.0.1:8001 --service-cert service_cert.pem --into copy --feed -\n" +
			"  concordat follow ledger --into copy --once --feed feed.jsonl --kind governance",
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			a.DetachLog()
			if err := f.parseListenFlags(); err != nil { // before the founding, which may take days
				return err
			}
			args, err := a.sourcesOfProfile(c, &f, args)
			if err != nil {
				return err
			}
			if err := f.watch.findKeys(c, f.dir); err != nil {
				return err
			}
			if f.watch.LoadVotingKey != nil {
				c.SetContext(a.WithoutVotingKey(c))
			}
			f.profile = cmdutil.ActiveProfile(c)
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			if a.Env("GOGC") == "" {
				run.LimitGarbage(followerGarbage)
			}
			return a.runFollow(ctx, &f, cmdutil.CredentialReader(c), args)
		},
	}
	f.addFlags(c)
	c.Flags().StringVar(&f.metrics, "metrics", a.Env("CONCORDAT_METRICS"),
		"serve only GET /metrics at this address, to every machine that reaches it, as in :8501; the default is CONCORDAT_METRICS")
	cmdutil.UseProfile(c)
	f.watch.addFlags(c)
	c.AddCommand(a.statusCmd(), a.acknowledgeCmd())
	return c
}

func (f *followFlags) addFlags(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&f.cert, "service-cert", "service_cert.pem",
		"certificate of the service, of one that it was recovered from, or of its authority; a file named ca_cert.pem is kept current")
	flags.StringVar(&f.dir, "into", "", "the follower's folder, for the copy and its own files")
	flags.StringVar(&f.sealKey, "seal-key", "",
		"file with the key that seals the follower's own files, made if it is missing (default: DIR.key, beside the folder)")
	flags.BoolVar(&f.nodeSignatures, "accept-node-signatures", false,
		"accept a ledger that only nodes of the service sign, as CCF wrote it before version 6")
	flags.BoolVar(&f.uncommitted, "uncommitted", false,
		"in folders, also read what is signed in files that are not committed; only for a service that has stopped")
	flags.BoolVar(&f.learn, "learn", false,
		"take the sources as seeds, and also follow the nodes that the ledger names; a profile's follower always does")
	flags.BoolVar(&f.once, "once", false, "exit when the sources have nothing more")
	flags.IntVar(&f.maxUnsigned, "max-unsigned", follow.DefaultMaxUnsigned>>20,
		"MiB of entries that may wait in memory for their signature")
	flags.StringArrayVar(&f.recoveryKeys, "recovery-key", nil,
		"private encryption key of a member; with as many as the threshold says, the feed has private rows too; may be repeated")
	f.policy.AddFlags(c)
	flags.StringVar(&f.feed, "feed", "",
		"append the feed to this file, after its last line; - is standard output")
	flags.StringVar(&f.after, "after", "",
		"begin the feed after this transaction, for standard output and for a file or webhook that has had no line yet")
	flags.StringArrayVar(&f.filter.Tables, "table", nil,
		"feed only this table, or those that begin like NAME*; may be repeated")
	flags.StringSliceVar(&f.filter.Kinds, "kind", nil,
		"feed only these kinds of transactions, separated by commas: app, governance, service, signature, recovery")
	flags.StringArrayVar(&f.hooks, "webhook", nil,
		"post the feed to this address, until it answers 2xx; may be repeated")
	flags.StringVar(&f.hookSecret, "webhook-secret", "",
		"file with the secret that signs requests to webhooks")
	flags.Uint32Var(&f.hookMaxBytes, "webhook-max-bytes", 0,
		"largest body of a request to a webhook, unless it is one line; 1 sends each line alone")
	flags.StringVar(&f.listen, "listen", "",
		"serve the feed at this address on loopback, as in 127.0.0.1:8500")
	flags.StringSliceVar(&f.userNames, localuser.Flag, nil, cmdutil.FeedUsersUsage)
	flags.StringVar(&f.tokenFile, "listen-token", "",
		"file with a token that admits consumers at --listen, in place of their user; needed with --recovery-key")
}

// parseListenFlags checks where the feed is served, and to whom.
func (f *followFlags) parseListenFlags() (err error) {
	if len(f.userNames) > 0 && (f.listen == "" || f.tokenFile != "") {
		return cmdutil.Usagef("--listen-users needs --listen, and excludes --listen-token")
	}
	if f.users, err = localuser.Parse(localuser.Flag, f.userNames); err != nil {
		return cmdutil.UsageError(err)
	}
	if f.listen == "" {
		return nil
	}
	if err := follow.ValidateListenAddress(f.listen); err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	return nil
}

// maxUnsignedMiB bounds --max-unsigned, so that the bytes fit an int everywhere.
const maxUnsignedMiB = 2047

// validate compares the flags with each other.
func (f *followFlags) validate() error {
	switch {
	case f.dir == "":
		return cmdutil.Usagef("say where the copy goes: --into DIR")
	case f.maxUnsigned < 32 || f.maxUnsigned > maxUnsignedMiB:
		return cmdutil.Usagef("--max-unsigned %d: want 32 to %d", f.maxUnsigned, maxUnsignedMiB)
	case len(f.hooks) > 0 && f.hookSecret == "":
		return cmdutil.Usagef("--webhook needs --webhook-secret FILE")
	case f.listen != "" && f.once:
		return cmdutil.Usagef("--listen excludes --once")
	case f.listen != "" && len(f.recoveryKeys) > 0 && f.tokenFile == "":
		return cmdutil.Usagef("--listen with --recovery-key needs --listen-token FILE, since the feed then has private rows")
	}
	if err := f.filter.Validate(); err != nil {
		return cmdutil.Usagef("--kind: %w", err)
	}
	return f.policy.Validate()
}

// loadOptions reads the files that the flags name.
func (f *followFlags) loadOptions(files credential.Reader,
	args []string) (o follow.Options, err error) {
	o = follow.Options{
		Dir: f.dir, NodeSignatures: f.nodeSignatures, MaxUnsigned: f.maxUnsigned << 20,
		Verify: f.policy.VerifyNode, Learn: f.learn,
	}
	if o.ServiceCert, err = cmdutil.ReadServiceCert(f.cert); err != nil {
		return o, err
	}
	for name := range strings.SplitSeq(strings.Join(args, ","), ",") {
		s, err := f.openSource(strings.TrimSpace(name), o.ServiceCert)
		if err != nil {
			return o, err
		}
		o.Sources = append(o.Sources, s)
	}
	for _, name := range f.recoveryKeys {
		pem, err := files.ReadKey(name)
		if err != nil {
			return o, fmt.Errorf("a member's recovery key: %w", err)
		}
		key, err := keys.ParseEncryptionKeyPEM(pem)
		if err != nil {
			return o, fmt.Errorf("%s: %w", name, err)
		}
		o.RecoveryKeys = append(o.RecoveryKeys, key)
	}
	o.MACKey, err = f.loadSealKey()
	return o, err
}

func (f *followFlags) openSource(name string, cert []byte) (follow.Source, error) {
	if strings.Contains(name, "://") {
		n, err := follow.NewNode(name, cert)
		if err != nil {
			return nil, cmdutil.UsageError(err)
		}
		return n, nil
	}
	if info, err := os.Stat(name); err != nil || !info.IsDir() {
		return nil, cmdutil.Usagef("%q is no folder of ledger files, and no address as https://HOST:PORT", name)
	}
	return &follow.Folder{Dirs: []string{name}, Uncommitted: f.uncommitted}, nil
}

func (f *followFlags) loadSealKey() ([]byte, error) {
	name := f.sealKey
	if name == "" {
		dir, err := filepath.Abs(f.dir)
		if err == nil {
			err = os.MkdirAll(filepath.Dir(dir), 0o755)
		}
		if err != nil {
			return nil, err
		}
		name = dir + ".key"
	}
	key, err := macstore.LoadKey(name)
	if err != nil {
		return nil, fmt.Errorf("the key for sealing: %w: restore it, or name another file with --seal-key", err)
	}
	return key, nil
}

// followerTask runs in a goroutine beside the follower. It ends with the context.
type followerTask func(context.Context, *follow.Follower) error

// consumerTasks returns the tasks that pass the feed on. They also end when the follower has ended
// and they have passed on everything.
func (a app) consumerTasks(f *followFlags) (tasks []followerTask, err error) {
	request := feed.Request{Filter: f.filter}
	if f.after != "" {
		if request.After, err = ledger.ParseTxID(f.after); err != nil {
			return nil, cmdutil.Usagef("--after %q: %w", f.after, err)
		}
	}
	if f.feed != "" {
		tasks = append(tasks, func(ctx context.Context, follower *follow.Follower) error {
			if f.feed == "-" {
				return follower.Feeds().Print(ctx, cancelableWriter{ctx, a.Out}, request)
			}
			return follower.Feeds().Append(ctx, f.feed, request)
		})
	}
	for _, address := range f.hooks {
		secret, err := readSecretFile("--webhook-secret", f.hookSecret)
		if err != nil {
			return nil, err
		}
		hook, err := webhook.New(address, secret)
		if err != nil {
			return nil, cmdutil.UsageError(err)
		}
		hook.MaxBytes = int(min(f.hookMaxBytes, math.MaxInt32))
		tasks = append(tasks, func(ctx context.Context, follower *follow.Follower) error {
			err := hook.Post(ctx, follower.Feeds(), request)
			if errors.Is(err, webhook.ErrGone) && !f.once {
				return nil // the alert stays
			}
			return err
		})
	}
	return tasks, nil
}

// cancelableWriter gives up a write when its context ends, because a pipe may stay full for ever.
type cancelableWriter struct {
	ctx context.Context
	out io.Writer
}

func (s cancelableWriter) Write(b []byte) (int, error) {
	done := make(chan error, 1)
	go func() {
		_, err := s.out.Write(b)
		done <- err
	}()
	select {
	case err := <-done:
		return len(b), err
	case <-s.ctx.Done():
	}
	select { // a reader that is only slow still gets whole lines
	case <-done:
	case <-time.After(time.Second):
	}
	return 0, s.ctx.Err()
}

// maxSecretBytes bounds a file with a token or a secret.
const maxSecretBytes = 1 << 10

func readSecretFile(flag, name string) ([]byte, error) {
	secret, err := textfile.ReadBounded(name, maxSecretBytes)
	if secret = bytes.TrimSpace(secret); err == nil && len(secret) == 0 {
		err = fmt.Errorf("%s is empty", name)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	return secret, nil
}

// openListener opens the address of --listen, and reads the token. Both may be nil.
func (f *followFlags) openListener() (l net.Listener, token []byte, err error) {
	if f.listen == "" {
		return nil, nil, nil
	}
	if f.tokenFile != "" {
		if token, err = readSecretFile("--listen-token", f.tokenFile); err != nil {
			return nil, nil, err
		}
	}
	if l, err = follow.Listen(f.listen); err != nil {
		return nil, nil, fmt.Errorf("--listen: %w", err)
	}
	return l, token, nil
}

// addMetricsServer opens the address of --metrics until the context ends. A single run has nothing
// to scrape, and may get the address from the environment of the follower that has it.
func (f *followFlags) addMetricsServer(ctx context.Context, tasks []followerTask,
	watcher *follow.Watcher, log *slog.Logger) ([]followerTask, error) {
	if f.metrics == "" || f.once {
		return tasks, nil
	}
	l, err := net.Listen("tcp", f.metrics)
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = l.Close() }) // the server may never start
	return append(tasks, func(ctx context.Context, _ *follow.Follower) error {
		log.Info("serving the series", "address", l.Addr().String())
		return follow.ServeMetrics(ctx, l, watcher)
	}), nil
}

// addLinkServer serves the member's workstation, if an export has put a link beside the folder.
func (f *followFlags) addLinkServer(ctx context.Context, tasks []followerTask,
	log *slog.Logger) ([]followerTask, error) {
	link, err := memdir.ReadLink(filepath.Clean(f.dir) + memdir.LinkSuffix)
	if errors.Is(err, fs.ErrNotExist) || f.once {
		return tasks, nil
	} else if err != nil {
		return nil, err
	}
	l, err := follow.ListenOnLink(link)
	if err != nil {
		return nil, fmt.Errorf("the address for the member's commands: %w: free it, or export again with another --follower-address", err)
	}
	context.AfterFunc(ctx, func() { _ = l.Close() }) // the server may never start
	return append(tasks, func(ctx context.Context, follower *follow.Follower) error {
		log.Info("serving the member's commands", "address", l.Addr().String())
		return follower.ServeLink(ctx, l)
	}), nil
}

func (a app) runFollow(ctx context.Context, f *followFlags, files credential.Reader,
	args []string) error {
	if err := f.validate(); err != nil {
		return err
	}
	tasks, err := a.consumerTasks(f)
	if err != nil {
		return err
	}
	o, err := f.loadOptions(files, args)
	if err != nil {
		return err
	}
	watchOpts, err := a.loadWatchOptions(&f.watch, files)
	if err != nil {
		return err
	}
	o.Organisation, watchOpts.Log = f.organisation(watchOpts), a.DetachLog()
	watchOpts.IsOneTime = f.isOneTime(a.FollowerDir(f.profile))
	if filepath.Base(f.cert) == founding.AuthorityFile {
		watchOpts.AuthorityFile = f.cert
		watchOpts.NodeAuthorityFile = filepath.Join(filepath.Dir(f.cert), founding.NodeTrustFile)
	}
	watcher, err := follow.NewWatcher(f.dir, watchOpts)
	if err != nil {
		return withFollowExitCode(err)
	}
	o.AcceptsLoss, tasks = memdir.In(f.dir).AcceptsLoss, append(tasks, watcher.Run)
	l, token, err := f.openListener()
	if err != nil {
		return err
	}
	if l != nil {
		defer l.Close()
		tasks = append(tasks, func(ctx context.Context, follower *follow.Follower) error {
			o.Log.Info("serving the feed", "url", "http://"+l.Addr().String()+"/feed")
			return follow.Serve(ctx, l, watcher.Handle(follower.Feeds().Routes(token, f.users)))
		})
	}
	scripts := replay.New()
	defer scripts.Close()
	scripts.VerifySNP(cluster.ScriptVerifier(cluster.Verifiers(evidence.FormatSNP, time.Now)))
	o.Replay, o.Log = scripts, a.newLogger(watchOpts.Log)
	if tasks, err = f.addMetricsServer(ctx, tasks, watcher, o.Log); err != nil {
		return err
	}
	if tasks, err = f.addLinkServer(ctx, tasks, o.Log); err != nil {
		return err
	}
	follower, err := follow.Open(ctx, o)
	if err == nil {
		err = errors.Join(runFollower(ctx, follower, f.once, tasks), follower.Close())
		if head := follower.Head(); head != nil {
			o.Log.Info("verified", "up_to", head.ID.String(), "root", head.Root.Hex())
			if f.once && err == nil {
				a.Advise("The copy in %s is verified up to transaction %s.\n"+
					"To add later transactions, run the same command again.",
					cmdutil.ShellWord(filepath.Join(f.dir, "ledger")), head.ID)
			}
		}
	}
	return withFollowExitCode(err)
}

// newLogger writes to standard error, below which log lies.
func (a app) newLogger(log *outputs.Log) *slog.Logger {
	var h slog.Handler = slog.NewTextHandler(a.Err, nil)
	if a.JSON() {
		h = slog.NewJSONHandler(a.Err, nil)
	}
	log.AnnounceThrough(h)
	return slog.New(h)
}

// runFollower runs a follower and its tasks until one of them fails, or the context ends.
func runFollower(ctx context.Context, f *follow.Follower, once bool, tasks []followerTask) error {
	runCtx, stop := context.WithCancel(ctx)
	defer stop()
	results := make(chan error)
	for _, t := range tasks {
		go func() {
			err := t(runCtx, f)
			if runCtx.Err() != nil {
				err = nil
			} else if err != nil && !errors.Is(err, webhook.ErrGone) {
				stop()
			}
			results <- err
		}()
	}
	var err error
	if once {
		err = f.CatchUp(runCtx)
	} else {
		err = f.Run(runCtx)
		stop()
	}
	for range tasks {
		err = cmp.Or(<-results, err)
	}
	if once {
		return cmp.Or(err, ctx.Err())
	}
	return err
}

// withFollowExitCode adds the exit code to an error.
func withFollowExitCode(err error) error {
	switch {
	case errors.Is(err, follow.ErrRefused):
		return cmdutil.Refused(err)
	case errors.As(err, new(*follow.Fault)):
		return cmdutil.NotReady(err)
	}
	return cmdutil.WithCopyExitCode(err)
}
