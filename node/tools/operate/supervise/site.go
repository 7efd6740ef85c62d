// Package supervise runs an organisation's node and follower.
//
// They are two processes, so that the node never has the member's key, and so that the end of the
// follower costs the service no node. One goroutine watches each.
package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/nodeline"
	"concordat/node/tools/operate/ownnode"
)

// lockFile is held while a folder's processes run.
const lockFile = "up.lock"

// Options say how to run the processes of a folder.
type Options struct {
	// NodeLine is the node's command. Empty means the folder's own.
	NodeLine []string
	// FollowerFlags are those of `concordat follow`. Listen is the address among them, "" for none.
	FollowerFlags []string
	Listen        string
	// Profiles knows which folders and commands the user has allowed.
	Profiles profile.Store
	// IsSimulated tells that SimulationVariable is set, which is remembered with NodeLine.
	IsSimulated bool
	// Terminal is the follower's input, and may be nil.
	Terminal *os.File
	// Stream gets the output of this program's own processes, and Log that of any other command.
	// Log must never fail or block.
	Stream, Log io.Writer
	// Say gets the supervisor's own lines, from several goroutines.
	Say func(text string)
}

// Site is what runs in one folder.
type Site struct {
	timing
	o    Options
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

// Open reads and locks a folder.
func Open(dir string, o Options) (*Site, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if err := founding.CheckRunsHere(dir); err != nil {
		return nil, FolderError{err}
	}
	s := &Site{
		timing: defaultTiming, o: o, dir: dir, nodeLine: o.NodeLine, isLineNew: len(o.NodeLine) > 0,
	}
	if err := errors.Join(s.readNode(), s.readFollower()); err != nil {
		return nil, err
	}
	if len(s.nodeLine) == 0 && len(s.followerLine) == 0 {
		return nil, FolderError{fmt.Errorf("%s has no node and no follower: name the folder in which you ran `concordat init service` or `concordat join`", dir)}
	}
	s.lock, err = os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if !outputs.TryLock(s.lock) || isLocked(s.pidFile) {
		s.Close()
		return nil, fmt.Errorf("%s %w: stop what runs there first", dir, ErrRunning)
	}
	if err := s.checkListen(); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// checkListen refuses an address at which the follower could not listen now.
func (s *Site) checkListen() error {
	if s.o.Listen == "" || len(s.followerLine) == 0 {
		return nil
	}
	l, err := follow.Listen(s.o.Listen)
	if err != nil {
		return fmt.Errorf("--listen: %w: name another address", err)
	}
	return l.Close()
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

func (s *Site) readFollower() error {
	p, err := profile.ReadFolder(s.dir)
	if err != nil || p == nil || len(p.URLs) == 0 {
		return err
	}
	s.followerLine = append([]string{thisProgram, "follow"}, s.o.FollowerFlags...)
	return s.o.Profiles.CheckFolder(s.dir, p)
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

func (s *Site) say(format string, args ...any) { s.o.Say(fmt.Sprintf(format, args...)) }
