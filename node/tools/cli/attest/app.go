package attest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
)

// ReadAppFlag returns the digest that --app gives, or that of the folder which it names. It returns
// "" without the flag.
func ReadAppFlag(a *cmdutil.App, c *cobra.Command) (string, error) {
	flag := c.Flag("app")
	if !flag.Changed {
		return "", nil
	}
	value := flag.Value.String()
	if value == "" {
		return "", cmdutil.Usagef("--app is empty: give it a value, or leave the flag out")
	}
	digest, err := hex.DecodeString(strings.TrimSpace(value))
	if err == nil && len(digest) == sha256.Size {
		return hex.EncodeToString(digest), nil
	}
	b, err := a.ReadApp(c.Context(), value)
	if err != nil {
		return "", cmdutil.Usagef("--app is neither 64 hex digits nor an app's folder: %w", err)
	}
	written, err := (&appfolder.Reader{Form: appdefaults.AsWritten}).Read(c.Context(), value)
	if err == nil && written.Hash() != b.Hash() {
		a.RefusalHint = "If the app was deployed with --ccf, or before 0.8.0, add --ccf"
	}
	return b.Digest()
}

// expectedApp returns the digest of the application that must be deployed, "" for any.
func (f *verifyFlags) expectedApp(expected *pin.Pin) (string, error) {
	if expected == nil {
		return f.app, nil
	}
	if f.app != "" && f.app != expected.App {
		return "", cmdutil.Refused(fmt.Errorf(
			`%s does not name this app: to accept it, set "app": %q in that file`, f.pin, f.app))
	}
	return expected.App, nil
}

// checkApp refuses a service with another application than the pinned one.
func checkApp(ctx context.Context, c *client.Client, p *pin.Pin) error {
	err := p.CheckApp(ctx, c)
	if errors.Is(err, pin.ErrOther) {
		return cmdutil.Refused(err)
	}
	return err
}
