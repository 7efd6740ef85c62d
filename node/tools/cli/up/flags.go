// flags.go has the flags that go to the follower. They are checked before anything starts: a
// follower that fails is started again for ever, and the node would run without it.

package up

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
)

// AddFlags declares the flags that Open reads.
func AddFlags(c *cobra.Command) {
	c.Flags().String("listen", "",
		"serve the follower's metrics and feed at this address on loopback, as in 127.0.0.1:8500")
}

// ValidateFlags is the part of Open that needs no folder.
func ValidateFlags(c *cobra.Command) error {
	_, err := followerFlags(c)
	return err
}

// followerFlags returns the flags for the follower's command line.
func followerFlags(c *cobra.Command) (flags []string, err error) {
	if address, _ := c.Flags().GetString("listen"); address != "" {
		if err := follow.ValidateListenAddress(address); err != nil {
			return nil, cmdutil.Usagef("--listen: %w", err)
		}
		flags = append(flags, "--listen", address)
	}
	if file, _ := c.Flags().GetString("passphrase-file"); file != "" {
		if file, err = filepath.Abs(file); err != nil {
			return nil, err
		}
		if err := checkReadable(file); err != nil {
			return nil, cmdutil.Usagef("--passphrase-file: %w", err)
		}
		flags = append(flags, "--passphrase-file", file)
	}
	return flags, nil
}

// checkReadable does not open a pipe, whose content is for the follower.
func checkReadable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a folder", path)
	case !info.Mode().IsRegular():
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// checkListen refuses an address at which the follower could not listen now.
func (s *Site) checkListen(c *cobra.Command) error {
	address, _ := c.Flags().GetString("listen")
	if address == "" || len(s.followerLine) == 0 {
		return nil
	}
	l, err := follow.Listen(address)
	if err != nil {
		return fmt.Errorf("--listen: %w: name another address", err)
	}
	return l.Close()
}
