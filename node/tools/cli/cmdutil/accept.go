package cmdutil

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Accepted has the names of the dangers that a member has accepted with --accept.
type Accepted []string

// AddFlag declares --accept.
func (names *Accepted) AddFlag(c *cobra.Command) {
	c.Flags().StringSliceVar((*[]string)(names), "accept", nil,
		"go on despite the danger with this name, as a refusal gives it; may be repeated")
}

// Missing returns those of some dangers that are not accepted, each once.
func (names Accepted) Missing(dangers ...string) (missing []string) {
	for _, name := range dangers {
		if !slices.Contains(names, name) && !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	return missing
}

// Accept returns nil only if the member accepts each danger by its name: with --accept, or by
// typing it at a terminal. The caller has shown the dangers. check says what the member must make
// sure of before accepting them.
func (a *App) Accept(ctx context.Context, accepted Accepted, check string,
	dangers ...string) error {
	missing := accepted.Missing(dangers...)
	if len(missing) > 0 && a.CanPrompt() {
		line := a.ask(ctx, fmt.Sprintf("%s. To go on, type %s: ", check, strings.Join(missing, " ")))
		missing = Accepted(strings.Fields(line)).Missing(missing...)
	}
	if len(missing) > 0 {
		return Refused(fmt.Errorf("stopped before signing. %s. To go on, add --accept %s", check,
			strings.Join(missing, ",")))
	}
	return nil
}
