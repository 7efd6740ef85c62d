package gov

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"concordat/js-apps/bundle"
)

// checkBundles checks the applications that a proposal would deploy, and reports what is odd in
// them. It leaves to the service a text that is not JSON, or not a proposal in the form of the
// default constitution.
func (a app) checkBundles(ctx context.Context, text []byte) error {
	var p struct {
		Actions []struct {
			Name string
			Args struct{ Bundle json.RawMessage }
		}
	}
	if json.Unmarshal(text, &p) != nil {
		return nil
	}
	for i, action := range p.Actions {
		if action.Name != "set_js_app" || len(action.Args.Bundle) == 0 {
			continue
		}
		b, err := bundle.Parse(bytes.NewReader(action.Args.Bundle))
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
