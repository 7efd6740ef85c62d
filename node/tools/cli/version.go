package cli

import (
	"fmt"
	"io"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/run"
)

// Version is the version of this release.
const Version = run.Version

// versionCmd prints more than --version, which is for programs.
func (a *app) versionCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version, and the commit it was built from",
		Example: "  concordat version --output json",
		Args:    exactArgs(0, "no arguments"),
		RunE: func(*cobra.Command, []string) error {
			info, ok := debug.ReadBuildInfo()
			if !ok {
				info = &debug.BuildInfo{}
			}
			commit, compiler := built(info), info.GoVersion
			return a.print(map[string]string{"version": Version, "commit": commit, "go": compiler},
				func(w io.Writer) {
					fmt.Fprintf(w, "concordat %s\n", Version)
					if commit != "" {
						fmt.Fprintf(w, "commit %s\n", commit)
					}
					fmt.Fprintf(w, "built with %s\n", compiler)
				})
		},
	}
}

// commit is set by builds of packages and images, for which a Go command in another folder would
// record something else: go build -ldflags "-X concordat/node/tools/cli.commit=ID".
var commit string

// built returns the commit of concordat in a program: what its build was told, what the Go command
// recorded, or the version of the module concordat, which ends with the commit. A commit with local
// changes ends with a plus.
func built(info *debug.BuildInfo) string {
	if commit != "" {
		return commit
	}
	if info.Main.Path != module {
		return released(info.Deps)
	}
	id, changed := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			id = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = "+"
		}
	}
	if id == "" && info.Main.Replace != nil { // installed from a module of somebody's own
		return released([]*debug.Module{&info.Main})
	}
	if id == "" {
		return ""
	}
	return id + changed
}

const (
	module      = "concordat" // the path of concordat's own module
	shortCommit = 12          // digits of a commit in the version of a module without a release
)

// released returns the version of concordat among the modules that an application was built from.
// The commit that the Go command recorded there is the application's.
func released(modules []*debug.Module) string {
	for _, m := range modules {
		if m.Path != module {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if i := strings.LastIndexByte(m.Version, '-'); len(m.Version)-i == 1+shortCommit {
			return m.Version[i+1:]
		}
		return m.Version
	}
	return ""
}
