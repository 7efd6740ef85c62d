package cli

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"concordat/node/host/run"
	"concordat/node/tools/develop/dev"
)

// devNodeCmd runs a node that reports each request to `concordat dev`. It is a separate command. So
// nothing in the configuration, the environment or the flags of `concordat node` can make a node
// report requests.
func (a *app) devNodeCmd() *cobra.Command {
	f := run.DefaultFlags()
	var events uint
	c := &cobra.Command{
		Use:     "node --config FILE --events FD",
		Short:   "Run a node of `concordat dev`, which starts it",
		Example: "  concordat dev node --config config.json --events 3 3> events.jsonl",
		Hidden:  true,
		Args:    exactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			return a.runDevNode(c.Context(), f, events)
		},
	}
	c.Flags().StringVarP(&f.Config, "config", "c", "", "configuration file")
	c.Flags().UintVar(&events, "events", 0,
		"open file to write a line of JSON to for each request, with what it held")
	return c
}

func (a *app) runDevNode(ctx context.Context, f run.Flags, events uint) error {
	if events < 3 {
		return usage("--events %d: want the number of an open file, 3 or more", events)
	}
	pipe := os.NewFile(uintptr(events), "events")
	if _, err := pipe.Stat(); err != nil {
		return usage("--events %d: %w", events, err)
	}
	a.DetachLog()
	r := dev.NewRecorder(pipe)
	p := a.nodeProcess()
	p.Observe = r.Observe
	return errors.Join(a.runNode(ctx, p, f), r.Close())
}
