package follow

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/nodeproc"
)

// foundedProfile returns the profile of a service that has opened. If the active one still has an
// invitation, it first does the member's part in the founding, which waits for all others.
func (a app) foundedProfile(c *cobra.Command, f *followFlags) (*profile.Profile, error) {
	p := cmdutil.ActiveProfile(c)
	switch {
	case p == nil:
		return nil, cmdutil.Usagef("want the addresses of nodes, or folders of ledger files")
	case len(p.URLs) == 0:
		return nil, cmdutil.Usagef("this member has no service yet: run `concordat init service` or `concordat join` first")
	}
	if err := checkRunsHere(f, p); err != nil || p.Invitation == "" {
		return p, err
	}
	before, err := profile.ReadFolder(filepath.Dir(p.Invitation))
	if err != nil {
		return nil, err
	}
	ctx, stop := cmdutil.CancelOnSignal(c.Context())
	defer stop()
	if p, err = a.CompleteFounding(ctx, cmdutil.CredentialReader(c), p); err != nil {
		return nil, err
	}
	if hasVoted := before != nil && before.Invitation != ""; hasVoted && holdsSpareKey(f, p) {
		return nil, a.restartWithoutKey(ctx)
	}
	if !c.Flags().Changed("service-cert") {
		f.cert = p.ServiceCert
	}
	return p, nil
}

// holdsSpareKey reports whether a follower that has voted would go on with a voting key in its
// memory, for which it has no more use.
func holdsSpareKey(f *followFlags, p *profile.Profile) bool {
	voter := cmdutil.SignerFlags{MemberKey: p.MemberKey}
	return !f.once && p.MemberKey != "" && !voter.IsKeyAbsent() &&
		cmp.Or(f.watch.KeyFile, followerkeys.FileOf(p.Memory)).Exists()
}

// restartWithoutKey runs the same command anew in this process, since Go cannot wipe the copies
// that it has made of a key. It returns only with an error.
func (a app) restartWithoutKey(ctx context.Context) error {
	a.FlushLogs()
	err := ctx.Err()
	if err == nil {
		err = nodeproc.RestartSelf()
	}
	return fmt.Errorf("the service is open, but this process has had the voting key and has not restarted (%w): run the same command again", err)
}

// checkRunsHere refuses to be the member's follower if a pod or a unit is that.
func checkRunsHere(f *followFlags, p *profile.Profile) error {
	if dir, _ := filepath.Abs(cmp.Or(f.dir, p.Memory)); dir != p.Memory {
		return nil
	}
	if err := founding.CheckRunsHere(filepath.Dir(p.Memory)); err != nil {
		return cmdutil.UsageError(err)
	}
	return nil
}
