package cmdutil

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// RunBuildScript runs `npm run build` in an app's folder, if its package.json has that script.
func (a *App) RunBuildScript(ctx context.Context, dir string) error {
	name := filepath.Join(dir, "package.json")
	if _, err := os.Stat(name); err != nil {
		return nil // plain JavaScript, or a bundle.json
	}
	text, err := a.ReadJSON(name)
	if err != nil {
		return err
	}
	var manifest struct{ Scripts struct{ Build string } }
	if err := json.Unmarshal(text, &manifest); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if manifest.Scripts.Build == "" {
		return nil
	}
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
