package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"concordat/ledger/receipt"
)

// explainStaleCert adds a hint if a receipt failed against the default certificate, and the folder
// also has that of an authority. A genuine receipt fails so after a recovery.
func explainStaleCert(c *cobra.Command, err error) error {
	if !errors.Is(err, receipt.ErrInvalid) || c.Flags().Changed("service-cert") ||
		!fileExists("ca_cert.pem") {
		return err
	}
	return fmt.Errorf("%w; this is by service_cert.pem, which a recovery outdates: try --service-cert ca_cert.pem", err)
}
