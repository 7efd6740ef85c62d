package cli

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"concordat/js-apps/runtime/region"
	"concordat/node/host/run"
	"concordat/node/tools/audit/explorer"
)

// Version is the version of this release.
const Version = run.Version

// versionCmd prints more than --version, which is for programs.
func (a *app) versionCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version, the commit, and what this build includes",
		Example: "  concordat version --output json",
		Args:    exactArgs(0, "no arguments"),
		RunE: func(*cobra.Command, []string) error {
			build := a.describeBuild()
			return a.print(build, build.writeText)
		},
	}
}

// buildDescription tells apart the programs that one source can give. All its members are texts,
// for programs that decode it as a map.
type buildDescription struct {
	Commit   string `json:"commit"`
	Go       string `json:"go"`
	Version  string `json:"version"`
	Engine   string `json:"engine"`
	Explorer string `json:"explorer"`
	Builtins string `json:"builtins"`
	// Confinement is the form of a rewritten engine, or "none".
	Confinement string `json:"confinement"`
}

func (a *app) describeBuild() buildDescription {
	b := buildDescription{Version: Version, Engine: "plain", Confinement: "none", Explorer: "local"}
	if info, ok := debug.ReadBuildInfo(); ok {
		b.Commit, b.Go = buildCommit(info), info.GoVersion
	}
	if region.LinkedForm() != region.Plain {
		b.Engine, b.Confinement = "rewritten", string(region.LinkedForm())
	}
	if explorer.HasEngine() {
		b.Explorer = "exportable"
	}
	var names []string
	for _, builtin := range a.program.Builtins {
		names = append(names, builtin.Name)
	}
	b.Builtins = strings.Join(names, ", ")
	return b
}

func (b buildDescription) writeText(w io.Writer) {
	fmt.Fprintf(w, "concordat %s\n", b.Version)
	if b.Commit != "" {
		fmt.Fprintf(w, "commit %s\n", b.Commit)
	}
	fmt.Fprintf(w, "built with %s\n", b.Go)
	if b.Engine == "plain" {
		fmt.Fprintln(w, "JavaScript engine: plain, unconfined")
	} else {
		fmt.Fprintf(w, "JavaScript engine: %s, confined (%s)\n", b.Engine, b.Confinement)
	}
	if b.Engine == "plain" && runtime.GOOS == "linux" && runtime.GOARCH == "amd64" {
		fmt.Fprintln(w, "  For the confined and faster one, add to go build: -trimpath $(go run concordat/js-apps/runtime/rewrite)")
	}
	fmt.Fprintf(w, "explorer: %s\n", b.Explorer)
	if b.Explorer == "local" {
		fmt.Fprintln(w, "  To export it as a site that verifies in the browser, take a package, or use make build.")
	}
	fmt.Fprintf(w, "built-in apps: %s\n", cmp.Or(b.Builtins, "none"))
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
		if m.Version == "(devel)" { // a folder
			return ""
		}
		if i := strings.LastIndexByte(m.Version, '-'); len(m.Version)-i == 1+shortCommitDigits {
			return m.Version[i+1:]
		}
		return m.Version
	}
	return ""
}
