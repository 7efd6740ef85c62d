// site.go is for the commands that run a node and a follower. The follower's flags are checked
// before anything starts: one that fails is started again for ever, and the node would run alone.

package cmdutil

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/host/run"
	"concordat/node/tools/follow"
	"concordat/node/tools/operate/supervise"
	"concordat/node/tools/shared/localuser"
)

// FeedUsersUsage is the help of the flag that names who may read a follower's feed.
const FeedUsersUsage = "beside your user, let these read the feed at --listen, by name or number and separated by commas; any admits all"

// AddSiteFlags declares the flags that OpenSite reads.
func AddSiteFlags(c *cobra.Command) {
	c.Flags().String("listen", "",
		"serve the follower's metrics and feed at this address on loopback, as in 127.0.0.1:8500")
	c.Flags().StringSlice(localuser.Flag, nil, FeedUsersUsage)
}

// ValidateSiteFlags is the part of OpenSite that needs no folder.
func ValidateSiteFlags(c *cobra.Command) error {
	_, err := followerFlags(c)
	return err
}

// followerFlags returns the flags for the follower's command line.
func followerFlags(c *cobra.Command) (flags []string, err error) {
	if address, _ := c.Flags().GetString("listen"); address != "" {
		if err := follow.ValidateListenAddress(address); err != nil {
			return nil, Usagef("--listen: %w", err)
		}
		flags = append(flags, "--listen", address)
	}
	if names, _ := c.Flags().GetStringSlice(localuser.Flag); len(names) > 0 {
		if len(flags) == 0 {
			return nil, Usagef("--listen-users needs --listen")
		}
		if _, err := localuser.Parse(localuser.Flag, names); err != nil {
			return nil, UsageError(err)
		}
		flags = append(flags, "--"+localuser.Flag, strings.Join(names, ","))
	}
	if file, _ := c.Flags().GetString("passphrase-file"); file != "" {
		if file, err = filepath.Abs(file); err != nil {
			return nil, err
		}
		if err := checkReadable(file); err != nil {
			return nil, Usagef("--passphrase-file: %w", err)
		}
		flags = append(flags, "--passphrase-file", file)
	}
	return flags, nil
}

// checkReadable does not open a pipe, whose content is for the follower.
func checkReadable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a folder", path)
	case !info.Mode().IsRegular():
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// SplitArgs returns the arguments before and after "--".
func SplitArgs(c *cobra.Command, args []string) (own, nodeLine []string) {
	if at := c.ArgsLenAtDash(); at >= 0 {
		return args[:at], args[at:]
	}
	return args, nil
}

// OpenSite reads and locks a folder, as supervise.Open does. It detaches the log.
func (a *App) OpenSite(c *cobra.Command, dir string, nodeLine []string) (*supervise.Site, error) {
	a.DetachLog()
	flags, err := followerFlags(c)
	if err != nil {
		return nil, err
	}
	o := supervise.Options{
		NodeLine: nodeLine, FollowerFlags: append([]string{"--output", a.Output}, flags...),
		Profiles: a.ProfileStore(), IsSimulated: a.Env(supervise.SimulationVariable) == "1",
		Stream: Stream(a.Err), Log: Unescaped(a.Err),
		Say: func(text string) { fmt.Fprintf(a.Err, "up: %s\n", escape.Line(text)) },
	}
	o.Listen, _ = c.Flags().GetString("listen") // the flag exists
	o.Terminal, _ = a.In.(*os.File)
	s, err := supervise.Open(dir, o)
	return s, WithSiteExitCode(err)
}

// WithSiteExitCode adds the exit code to an error of package supervise. That of a process which has
// failed is passed on.
func WithSiteExitCode(err error) error {
	if failed, ok := errors.AsType[*supervise.FailedError](err); ok {
		return &run.ExitError{Code: failed.Code, Err: err}
	}
	if errors.As(err, new(supervise.FolderError)) {
		return UsageError(err)
	}
	return err
}
