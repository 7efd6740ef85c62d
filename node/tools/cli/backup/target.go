package backup

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
)

// targetFlags are the settings of a backup's target, besides its name.
type targetFlags struct {
	cmdutil.StoreFlags
	staging        string
	nodeSignatures bool
}

func (p *targetFlags) addFlags(c *cobra.Command, env func(string) string, cert *string) {
	f := c.Flags()
	f.StringVar(cert, "service-cert", "service_cert.pem", "certificate of the service as it is now")
	f.BoolVar(&p.nodeSignatures, "accept-node-signatures", false,
		"accept a ledger that only nodes of the service signed last, as CCF wrote it before version 6")
	f.StringVar(&p.staging, "staging", "",
		"folder for temporary files, with room for the largest chunk and snapshot (default: the system's temporary folder)")
	p.AddStoreFlags(c, env)
}

// makeStagingDir makes a folder for this run's temporary files.
func (p *targetFlags) makeStagingDir() (string, error) {
	dir, err := os.MkdirTemp(p.staging, "concordat-backup-")
	if err != nil {
		return "", fmt.Errorf("a folder for temporary files: %w: name another with --staging",
			err)
	}
	return dir, nil
}
