// Package up is `concordat up`, which runs an organisation's node and follower.
//
// They are two processes, so that the node never has the member's key, and so that the end of the
// follower costs the service no node. One goroutine watches each.
package up

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/nodeline"
	"concordat/node/tools/operate/ownnode"
)

// Command returns `concordat up`.
func Command(a *cmdutil.App) *cobra.Command {
	c := &cobra.Command{
		Use:   "up [DIR] [-- NODE_COMMAND...]",
		Short: "Run your organisation's node and follower",
		Long: "Runs the node and the follower of the folder that `init service` or `join` wrote, by default the working folder, until\n" +
			"SIGINT, SIGTERM or SIGHUP. It serves every boot. Of a folder with only node/, or without it, it runs what is there.\n\n" +
			"If one of the two ends, it is started again, and the other keeps running. Only a node that fails at its first start\n" +
			"ends this command, with the node's exit code.\n\n" +
			"The node is this program, or the enclave or image that `init service` and `join` advise. Name any other command\n" +
			"after --; it runs in DIR. The folder remembers it in up.json, until you name another or remove that file.",
		Example: "  concordat up\n  concordat up /srv/alice --listen 127.0.0.1:8500\n" +
			"  concordat up -- concordat-node --config node/config.json",
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			args, nodeLine := SplitArgs(c, args)
			if len(args) > 1 {
				return cmdutil.Usagef("want one folder, and the node's command after --")
			}
			dir := "."
			if len(args) == 1 {
				dir = args[0]
			}
			s, err := Open(a, c, dir, nodeLine)
			if err != nil {
				return err
			}
			defer s.Close()
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			return s.Run(ctx)
		},
	}
	AddFlags(c)
	return c
}

// SplitArgs returns the arguments before and after "--".
func SplitArgs(c *cobra.Command, args []string) (own, nodeLine []string) {
	if at := c.ArgsLenAtDash(); at >= 0 {
		return args[:at], args[at:]
	}
	return args, nil
}

// lockFile is held while a folder's processes run.
const lockFile = "up.lock"

// Site is what runs in one folder.
type Site struct {
	timing
	app  *cmdutil.App
	dir  string // absolute
	lock *os.File
	// A line is empty if the folder lacks that part.
	nodeLine, followerLine nodeline.Line
	// isLineNew is set until a node's line that was given is remembered.
	isLineNew bool
	// These show that the node has loaded. Each may be "".
	pidFile, nodeURL string
	// platform is that of the node's configuration.
	platform platform.Kind
}

// Open reads and locks a folder. An empty nodeLine means the folder's own.
func Open(a *cmdutil.App, c *cobra.Command, dir string, nodeLine []string) (*Site, error) {
	a.DetachLog()
	flags, err := followerFlags(c)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	if err := founding.CheckRunsHere(dir); err != nil {
		return nil, cmdutil.UsageError(err)
	}
	s := &Site{
		timing: defaultTiming, app: a, dir: dir, nodeLine: nodeLine, isLineNew: len(nodeLine) > 0,
	}
	if err := errors.Join(s.readNode(), s.readFollower(flags)); err != nil {
		return nil, err
	}
	if len(s.nodeLine) == 0 && len(s.followerLine) == 0 {
		return nil, cmdutil.Usagef("%s has no node and no follower: name the folder in which you ran `concordat init service` or `concordat join`", dir)
	}
	s.lock, err = os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if !outputs.TryLock(s.lock) || isLocked(s.pidFile) {
		s.Close()
		return nil, fmt.Errorf("%s is up already: stop what runs there first", dir)
	}
	if err := s.checkListen(c); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close unlocks the folder.
func (s *Site) Close() { _ = s.lock.Close() } // nothing was written

// IsRunning reports whether a folder is up, or its node with this configuration runs.
func IsRunning(dir string, c *config.Node) bool {
	return isLocked(filepath.Join(dir, lockFile)) || isLocked(config.Folder(dir).Path(c.Output.PID))
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return !outputs.TryLock(f)
}

func (s *Site) readNode() error {
	path := filepath.Join(s.dir, founding.NodeConfigFile)
	text, err := textfile.ReadBounded(path, textfile.MaxTextSize)
	if errors.Is(err, fs.ErrNotExist) {
		s.loadTimeout, s.isLineNew = 0, false // a node that is named is none of this folder
		return nil
	} else if err != nil {
		return err
	}
	c, _, err := config.Read(text, config.OverridesFromEnv(os.Environ()))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if c.Output.PID != "" {
		s.pidFile = config.Folder(s.dir).Path(c.Output.PID)
	}
	if list := ownnode.InConfig(c); len(list) > 0 {
		s.nodeURL = "https://" + list[0].LocalAddress()
	}
	s.platform = platform.Kind(c.Attestation.Platform)
	if len(s.nodeLine) == 0 {
		s.nodeLine, err = s.chooseNodeLine(s.platform)
	}
	return err
}

func (s *Site) readFollower(flags []string) error {
	p, err := profile.ReadFolder(s.dir)
	if err != nil || p == nil || len(p.URLs) == 0 {
		return err
	}
	s.followerLine = append([]string{thisProgram, "follow", "--output", s.app.Output}, flags...)
	return s.app.ProfileStore().CheckFolder(s.dir, p)
}

// Run runs node and follower until the context ends.
func (s *Site) Run(ctx context.Context) error {
	node := &child{
		timing: s.timing, name: "node", run: s.runNodeOnce, prepare: s.prepareNode, mustStart: true,
		say: s.say,
	}
	follower := &child{timing: s.timing, name: "follower", run: s.runFollowerOnce, say: s.say}
	switch {
	case len(s.nodeLine) == 0:
		s.say("this folder has no node for this machine, so only the follower runs")
		follower.mustStart = true
		return follower.supervise(ctx)
	case len(s.followerLine) == 0:
		s.say("there is no profile of a service, so only the node runs")
		return node.supervise(ctx)
	}
	ctx, stop := context.WithCancel(ctx)
	followed := make(chan error)
	go func() { followed <- follower.supervise(ctx) }()
	err := node.supervise(ctx)
	stop()
	return errors.Join(err, <-followed)
}

func (s *Site) say(format string, args ...any) {
	fmt.Fprintf(s.app.Err, "up: %s\n", escape.Line(fmt.Sprintf(format, args...)))
}
