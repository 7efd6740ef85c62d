// outcome.go tells whether the requests of a scenario have reached the app at all.

package testbed

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"concordat/node/serve/http/frontend"
)

// outcome is how one request of a scenario ended.
type outcome struct {
	step   string
	status int
	// hasNoRoute and isStranger are set for the node's own refusals, before any function has run.
	hasNoRoute, isStranger bool
}

func newOutcome(step string, r *Response) outcome {
	var body struct {
		Error struct{ Code, Message string }
	}
	_ = json.Unmarshal(r.Body, &body) // any other body is the app's
	e := body.Error
	return outcome{
		step: step, status: r.Status, isStranger: e.Code == frontend.CodeInvalidAuthenticationInfo,
		hasNoRoute: e.Code == frontend.CodeUnsupportedHTTPVerb ||
			e.Code == frontend.CodeResourceNotFound && strings.HasPrefix(e.Message, "Unknown path"),
	}
}

func (o outcome) hasReached() bool { return !o.hasNoRoute && !o.isStranger }

// ExpectNoHandler says that a scenario means to send requests which no function of the app answers.
func (s *Service) ExpectNoHandler() {
	if s.trace != nil {
		s.trace.expectsNoHandler = true
	}
}

const expectAdvice = "if the scenario means that, let it call expectNoHandler, or in Go ExpectNoHandler, on its service"

// checkReached refuses a scenario with a misspelt route, or whose callers are all strangers.
func (t *trace) checkReached() error {
	i := slices.IndexFunc(t.outcomes, func(o outcome) bool { return o.hasNoRoute })
	switch {
	case t.expectsNoHandler:
	case i >= 0:
		return fmt.Errorf("the app has no route for %s: %s", t.outcomes[i].step, expectAdvice)
	case !slices.ContainsFunc(t.outcomes, outcome.hasReached):
		return fmt.Errorf("each request of a scenario got a 401: %s", expectAdvice)
	}
	return nil
}

// hasReturned reports whether a function has answered without an exception, or none was meant to.
func (t *trace) hasReturned() bool {
	return t.expectsNoHandler || slices.ContainsFunc(t.outcomes, func(o outcome) bool {
		return o.hasReached() && o.status < http.StatusInternalServerError
	})
}

// listRefused names the requests that got the same error in both scenarios, other than a conflict.
// Such a request may have ended before it came near the secret.
func listRefused(first, second *trace) (notes []string) {
	for i, a := range first.outcomes[:min(len(first.outcomes), len(second.outcomes))] {
		if a.status == second.outcomes[i].status && a.status >= http.StatusBadRequest &&
			a.status != http.StatusConflict && !first.expectsNoHandler {
			notes = append(notes, fmt.Sprintf("%s got %d in both scenarios", a.step, a.status))
		}
	}
	return notes
}
