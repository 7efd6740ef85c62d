package cli

import (
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/operate/ownnode"
)

// applyProfileAndShortcut fills in the flags of a command, and lets all of its requests reach the
// organisation's own node where that is bound, and present its keys to a closed service.
func (a *app) applyProfileAndShortcut(c *cobra.Command) error {
	var active *profile.Profile
	findProfile := func() *profile.Profile {
		if active != nil {
			return active
		}
		// Commands such as join work in a folder that they may just have written.
		p, _ := profile.ReadFolder(".")
		return p
	}
	c.SetContext(ownnode.WithShortcut(c.Context(), func() []ownnode.Interface {
		if p := findProfile(); p != nil {
			return findOwnInterfaces(p)
		}
		return nil
	}))
	c.SetContext(a.WithReaderKeys(c, func() *profile.Profile {
		named := c.Flag("profile")
		if active != nil || named != nil && (named.Changed || a.Env("CONCORDAT_PROFILE") != "") {
			return active
		}
		// A folder may come from anywhere, so its signer counts only once it is checked.
		p := findProfile()
		isChecked := p != nil && a.ProfileStore().CheckFolder(".", p) == nil
		switch {
		case isChecked && named != nil: // it gave way to another certificate, so no voting key
			return &profile.Profile{MemberCert: p.MemberCert, Memory: p.Memory}
		case isChecked:
			return p
		case named != nil:
			return nil
		}
		return &profile.Profile{MemberKey: "member_privk.pem"} // join can begin with bare keys
	}))
	err := a.ApplyProfile(c)
	active = cmdutil.ActiveProfile(c)
	return err
}

// findOwnInterfaces looks beside the files of a profile for the node's configuration. If the node
// runs from a copy of that elsewhere, the follower knows its interfaces from the ledger.
func findOwnInterfaces(p *profile.Profile) (list []ownnode.Interface) {
	var dirs []string
	for _, path := range []string{p.MemberCert, p.ServiceCert, p.Memory} {
		if dir := filepath.Dir(path); path != "" && !slices.Contains(dirs, dir) {
			dirs, list = append(dirs, dir), append(list, ownnode.InFolder(dir)...)
		}
	}
	if p.Memory == "" {
		return list
	}
	if status, err := memdir.In(p.Memory).Status(); err == nil {
		list = append(list, status.OwnNodes...)
	}
	return list
}
