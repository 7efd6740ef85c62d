// appfolder.go says what commands may do in the folder of an app.

package cmdutil

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/js-apps/bundle"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
)

// AddCCFFlag declares --ccf for a command that reads an app's folder.
func (a *App) AddCCFFlag(c *cobra.Command) {
	c.Flags().BoolVar(&a.IsForCCF, "ccf", false,
		"take the app as it is written, as CCF does, without the safe settings that it leaves out")
}

// AppForm returns the form that the command line asks for, or else the command's usual one.
func (a *App) AppForm(usual appdefaults.Form) appdefaults.Form {
	if a.IsForCCF {
		return appdefaults.AsWritten
	}
	return usual
}

// ReadApp returns the app of a folder for a command that runs no script, and writes nothing there.
func (a *App) ReadApp(ctx context.Context, path string) (*bundle.Bundle, error) {
	return (&appfolder.Reader{Form: a.AppForm(appdefaults.Safe), Warn: a.Warn}).Read(ctx, path)
}

// DeveloperReader is for a command that works on the developer's own app. It updates the generated
// files, and builds the app unless it is told not to.
func (a *App) DeveloperReader(usual appdefaults.Form, noBuild bool) *appfolder.Reader {
	r := &appfolder.Reader{Writes: true, Form: a.AppForm(usual), Warn: a.Warn}
	if !noBuild {
		r.Build = a.runBuildScript
	}
	return r
}

func (a *App) runBuildScript(ctx context.Context, dir string) error {
	npm := exec.CommandContext(ctx, "npm", "run", "--no-update-notifier", "build")
	npm.Dir = dir
	npm.Stdout, npm.Stderr = a.Err, a.Err // standard output has only the command's result
	// The build has no use for a member's passphrase or tokens.
	npm.Env = slices.DeleteFunc(npm.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "CONCORDAT_")
	})
	if err := npm.Run(); err != nil {
		return fmt.Errorf("npm run build in %s: %w: run npm install there, or build the app yourself and give --no-build", dir, err)
	}
	return nil
}
