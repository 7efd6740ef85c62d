package cli

import (
	"cmp"

	"github.com/spf13/cobra"

	"concordat/node/tools/develop/sandbox"
)

// resumeDev runs the service of a workspace again. Its record fills in the flags that are left out.
func (a *app) resumeDev(c *cobra.Command, f devFlags, args []string) error {
	r, err := sandbox.ReadRecord(f.workspace)
	if err != nil {
		return err
	}
	for _, count := range []struct {
		name string
		flag *int
		has  int
	}{{"nodes", &f.nodes, r.Nodes}, {"members", &f.members, r.Members}, {"users", &f.users, r.Users}} {
		if c.Flags().Changed(count.name) && *count.flag != count.has {
			return usage("--%s %d: the service in %s has %d: leave the flag out, or --resume",
				count.name, *count.flag, f.workspace, count.has)
		}
		*count.flag = count.has
	}
	if f.acceptAll && !r.AcceptsAll {
		return usage("--accept-all: the service in %s began without it: leave the flag out, or --resume", f.workspace)
	}
	a.IsForCCF = a.IsForCCF || !r.HasSafeDefaults
	if !c.Flags().Changed("http2") {
		f.http2 = r.HTTP2
	}
	if f.hasOwnConstitution() {
		files, err := a.ReadConstitution(f.constitution...)
		if err != nil {
			return err
		}
		if !sandbox.HasConstitution(f.workspace, textsOf(files)) {
			return usage("--constitution: the service in %s began with another one, which only members can change: leave the flag out, or --resume", f.workspace)
		}
	}
	if !c.Flags().Changed("http-port") {
		f.port = r.Port
	}
	f.resumeWeb(c.Flags(), r.Web)
	switch {
	case f.builtin != "" && f.builtin != r.Builtin:
		return usage("--builtin %s: the service in %s began without it: leave the flag out, or --resume",
			f.builtin, f.workspace)
	case r.Builtin != "":
		f.builtin = r.Builtin
	case f.noApp && r.HasApp:
		return usage("--no-app: the service in %s has %s: leave the flag out, or --resume",
			f.workspace, cmp.Or(r.AppDir, "the banking app"))
	case len(args) == 0 && r.AppDir != "":
		args = []string{r.AppDir}
	case len(args) == 0:
		f.noApp = !r.HasApp
	}
	return a.runDev(c.Context(), f, args)
}
