package gov

import (
	"bytes"
	"context"
	"fmt"

	"concordat/governance/action"
	"concordat/js-apps/bundle"
)

// checkBundles checks the applications that a proposal would deploy, and reports what is odd in
// them. It leaves to the service a text that is not JSON, or not a proposal in the form of the
// default constitution.
func (a app) checkBundles(ctx context.Context, text []byte) error {
	p, _ := action.ParseProposal(text) // a text that is not JSON has no actions
	for i, proposed := range p.Actions {
		value, given := proposed.Args().Lookup("bundle")
		if name, _ := proposed.Name(); name != "set_js_app" || !given {
			continue
		}
		if _, atTop := value.Get("metadata").Lookup("web_globals"); atTop {
			a.Warn("a service ignores web_globals at the top of a proposal's metadata: put it into each endpoint, as `concordat app proposal` does")
		}
		b, err := bundle.Parse(bytes.NewReader(value.Append(nil)))
		var warnings []string
		if err == nil {
			warnings, err = b.CheckHandlers(ctx)
		}
		a.Warn(warnings...)
		if err != nil {
			return fmt.Errorf("the application in action %d: %w", i, err)
		}
	}
	return nil
}
