package follow

import (
	"cmp"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/founding"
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

// organisation returns whose follower this is: that of the member who signs, or the profile's.
func (f *followFlags) organisation(w follow.WatchOptions) (o follow.Organisation) {
	cert := f.watch.signer.MemberCert
	if cert == "" && f.profile != nil {
		cert = f.profile.MemberCert
	}
	if cert != "" {
		o.Dir = filepath.Dir(cert)
		o.Operator = founding.ReadOperatorID(o.Dir)
	}
	if w.Member != nil {
		o.Member = w.Member.ID
	}
	return o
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
