package follow

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/knownurls"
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
		if err := a.checkNotLeftBehind(c, p); err != nil {
			return nil, err
		}
		a.ApplyMember(c, p)
	}
	f.learn = true
	return knownurls.Of(p), nil
}

// checkNotLeftBehind refuses the profile's folder if the member's follower has gone on in another,
// as under systemd. With the older memory it would approve a recovery that loses transactions.
func (a app) checkNotLeftBehind(c *cobra.Command, p *profile.Profile) error {
	dir := a.FollowerDir(p)
	if dir == p.Memory {
		return nil
	}
	named, errRoot := memdir.In(dir).Root()
	cert, errCert := cmdutil.CredentialReader(c).ReadCert(p.MemberCert)
	member, errID := client.MemberIDOf(cert)
	if cmp.Or(errRoot, errCert, errID) != nil || named.Member != member {
		return nil // the variable is for another member's commands
	}
	if own, err := memdir.In(p.Memory).Root(); err == nil && own.ID.Seqno >= named.ID.Seqno {
		return nil
	}
	return cmdutil.Refused(fmt.Errorf("your follower in %s (CONCORDAT_MEMORY) is ahead of this folder, and a member must have only one: run it there, as by its systemd unit", dir))
}

// isOneTime reports whether nothing shows that a run with --once is the member's follower, as one
// from cron is. own is the folder of that follower, if this machine knows it.
func (f *followFlags) isOneTime(own string) bool {
	dir, _ := filepath.Abs(f.dir)
	if !f.once || f.profile != nil && dir == f.profile.Memory {
		return false
	}
	return !memdir.IsFollowerDir(f.dir) ||
		own != "" && hasRunSince(memdir.In(own), memdir.In(f.dir))
}

// hasRunSince reports whether a follower has run after another one of the same member. Its report
// of the keyring has then replaced the other's, whose files no erasure would wait for.
func hasRunSince(later, earlier *memdir.Memory) bool {
	root, errRoot := later.Root()
	status, errStatus := later.Status()
	otherRoot, errOtherRoot := earlier.Root()
	other, errOther := earlier.Status()
	return cmp.Or(errRoot, errStatus, errOtherRoot, errOther) == nil &&
		root.Member == otherRoot.Member && status.At.After(other.At)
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

// findFolder returns a follower's folder: the argument, or else the member's.
func (a app) findFolder(c *cobra.Command, args []string) (string, error) {
	if len(args) == 1 {
		return args[0], nil
	}
	if dir := a.FollowerDir(cmdutil.ActiveProfile(c)); len(args) == 0 && dir != "" {
		return dir, nil
	}
	return "", cmdutil.Usagef("want the follower's folder, not %d arguments", len(args))
}
