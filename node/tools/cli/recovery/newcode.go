// newcode.go lets members recover a service with code that its ledger does not list. That code gets
// the ledger secret from their shares, so each member names it. No follower approves it.

package recovery

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// newCode is the value of --new-code: digests in hex, each a measurement or host data.
type newCode []string

func (n *newCode) addFlag(c *cobra.Command) {
	c.Flags().Var(n, "new-code",
		"digest of code that the ledger does not list, and that is to get its secrets: the SHA-256 of a virtual node's program, or an enclave's measurement or host data; may be repeated")
}

var codeDigest = regexp.MustCompile(`^[0-9a-f]{64}([0-9a-f]{32})?$`)

// Set implements pflag.Value.
func (n *newCode) Set(text string) error {
	text = strings.ToLower(strings.TrimSpace(text))
	if !codeDigest.MatchString(text) || strings.Trim(text, "0") == "" {
		return errors.New("want all 64 or 96 hex digits of the new code's digest")
	}
	if !slices.Contains(*n, text) {
		*n = append(*n, text)
	}
	return nil
}

func (n *newCode) String() string { return strings.Join(*n, ",") }

// Type implements pflag.Value.
func (*newCode) Type() string { return "stringArray" }
