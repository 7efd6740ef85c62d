package follow

import (
	"cmp"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
)

// sourcesOfProfile returns the sources to follow: the arguments, or else the profile's addresses.
// Only the follower in the profile's own folder signs as its member. A second one with that key
// could approve another successor of the same service.
func (a app) sourcesOfProfile(c *cobra.Command, f *followFlags, args []string) ([]string, error) {
	if len(args) > 0 {
		return args, nil
	}
	p, err := a.foundedProfile(c, f)
	if err != nil {
		return nil, err
	}
	f.policy.AllowByDefault(p.Allow)
	f.dir = cmp.Or(f.dir, p.Memory)
	if dir, err := filepath.Abs(f.dir); err == nil && dir == p.Memory {
		a.ApplyMember(c, p)
	}
	f.learn = true
	return cmdutil.KnownURLs(p), nil
}

// folderOfProfile returns a follower's folder: the argument, or else the profile's.
func folderOfProfile(c *cobra.Command, args []string) (string, error) {
	if len(args) == 1 {
		return args[0], nil
	}
	if p := cmdutil.ActiveProfile(c); len(args) == 0 && p != nil && p.Memory != "" {
		return p.Memory, nil
	}
	return "", cmdutil.Usagef("want the follower's folder, not %d arguments", len(args))
}
