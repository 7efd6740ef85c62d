package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/scaffold"
)

type appNewFlags struct {
	inTypeScript, inGo, hasLibrary bool
	source                         string
}

func (a *app) appNewCmd() *cobra.Command {
	var f appNewFlags
	c := &cobra.Command{
		Use:   "new NAME",
		Short: "Write a small app with a test, ready for concordat dev",
		Long: "Makes the folder NAME here, with an app in JavaScript that keeps notes, and prints the next commands. It never overwrites.\n" +
			"The app declares its tables, callers and routes with the app library, and gets their safeguards. With --library=false\n" +
			"it uses the node's own API, as those of CCF do.\n" +
			"An app in Go is built with Concordat's source: the clone that contains this folder or this program, or what --source names.",
		Example: "  concordat app new notes\n  concordat app new notes --typescript\n" +
			"  concordat app new notes --go --source git.example/acme/concordat.git@109eb08",
		Args: exactArgs(1, "the app's name"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.inGo && !c.Flags().Changed("library") {
				f.hasLibrary = false
			}
			return a.runAppNew(c.Context(), f, args[0])
		},
	}
	c.Flags().BoolVar(&f.inTypeScript, "typescript", false, "write it in TypeScript")
	c.Flags().BoolVar(&f.hasLibrary, "library", true, "write it with the app library")
	c.Flags().BoolVar(&f.inGo, "go", false, "write it in Go, to be compiled into the node")
	c.Flags().StringVar(&f.source, "source", "",
		"with --go: the folder of a clone of Concordat, or HOST/PATH.git@COMMIT")
	return c
}

// describeApp returns the app that the command line asks for.
func (f appNewFlags) describeApp(name string) (s scaffold.App, err error) {
	s = scaffold.App{Name: name, Language: scaffold.JavaScript, HasLibrary: f.hasLibrary}
	switch err = scaffold.ValidateName(name); {
	case err != nil:
	case f.inTypeScript && f.inGo:
		return s, usage("--typescript and --go exclude each other")
	case f.hasLibrary && f.inGo:
		return s, usage("--library is for JavaScript and TypeScript")
	case f.source != "" && !f.inGo:
		return s, usage("--source is only for --go")
	case f.inTypeScript:
		s.Language = scaffold.TypeScript
	case f.inGo:
		program, _ := os.Executable() // without it, only this folder leads to a clone
		s.Language = scaffold.Go
		s.Source, err = scaffold.FindSource(f.source, ".", filepath.Dir(program))
	}
	if err != nil {
		return s, cmdutil.UsageError(err)
	}
	return s, nil
}

func (a *app) runAppNew(ctx context.Context, f appNewFlags, name string) error {
	s, err := f.describeApp(name)
	if err != nil {
		return err
	}
	files, err := s.Write(".")
	if err != nil {
		return err
	}
	if s.HasLibrary && s.Language == scaffold.JavaScript { // TypeScript needs a build first
		if _, err := a.DeveloperReader(appdefaults.Safe, true).Read(ctx, name); err != nil {
			return err
		}
		files = append(files, "app.json", "schema.json")
	}
	steps := s.Steps(a.program.Name)
	result := map[string]any{"folder": name, "files": files, "next": steps}
	return a.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Wrote the folder %s: %s\n", name, strings.Join(files, ", "))
		if s.Source != "" {
			fmt.Fprintf(w, "Its go.mod takes Concordat from %s.\n", s.Source)
		}
		fmt.Fprintf(w, "Test it and run it (needs %s):\n  %s\n", steps.Needs,
			strings.Join(steps.Run, "\n  "))
		fmt.Fprintf(w, "Then call it, from another terminal in that folder:\n  %s\n",
			strings.Join(steps.Try, "\n  "))
	})
}
