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
			commit, compiler := buildCommit(info), info.GoVersion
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

// buildCommit returns the commit of concordat in a program: what its build was told, what the Go
// command recorded, or the version of the module concordat, which ends with the commit. A commit
// with local changes ends with a plus.
func buildCommit(info *debug.BuildInfo) string {
	if commit != "" {
		return commit
	}
	if info.Main.Path != modulePath {
		return moduleVersion(info.Deps)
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
		return moduleVersion([]*debug.Module{&info.Main})
	}
	if id == "" {
		return ""
	}
	return id + changed
}

const (
	modulePath = "concordat" // the path of concordat's own module
	// digits of a commit in the version of a module without a release
	shortCommitDigits = 12
)

// moduleVersion returns the version of concordat among the modules that an application was built
// from. The commit that the Go command recorded there is the application's.
func moduleVersion(modules []*debug.Module) string {
	for _, m := range modules {
		if m.Path != modulePath {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		if i := strings.LastIndexByte(m.Version, '-'); len(m.Version)-i == 1+shortCommitDigits {
			return m.Version[i+1:]
		}
		return m.Version
	}
	return ""
}
