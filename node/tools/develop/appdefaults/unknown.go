// unknown.go finds the properties of an app.json that no node reads. Nodes accept them, as CCF
// does, so a misspelt one would switch its feature off.

package appdefaults

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

var (
	// ccfProperties are those of an endpoint that CCF reads too.
	ccfProperties = []string{
		"authn_policies", "forwarding_required", "interpreter_reuse", "js_function", "js_module",
		"mode", "openapi", "openapi_hidden", "redirection_strategy",
	}
	// topProperties may stand at the top. All but the first two go into each endpoint from there.
	topProperties = []string{
		"endpoints", "$schema", "audience", "await_promise", "decode_query", "web_globals",
		padding.Property,
	}
	// What is below an operation is OpenAPI's, and has names of the application's choice.
	operationProperties = []string{
		"callbacks", "deprecated", "description", "externalDocs", "operationId", "parameters",
		"requestBody", "responses", "security", "servers", "summary", "tags",
		"x-example-caller", "x-example-setup", "x-example-user-data",
	}
)

// isOwnProperty reports whether a name is that of a property which only Concordat reads.
func isOwnProperty(name string) bool {
	return slices.Contains(bundle.EndpointProperties(), name) &&
		!slices.Contains(ccfProperties, name)
}

// maxFaults bounds the unknown properties that are named.
const maxFaults = 20

// CheckProperties refuses the unknown properties of an app.json. In one that was written for CCF,
// which may have those of CCF's older releases, it refuses only what resembles one of Concordat's.
func CheckProperties(metadata jsondoc.Value, isForCCF bool) error {
	c := propertyChecker{ofEndpoint: bundle.EndpointProperties(), isForCCF: isForCCF}
	c.checkObject("app.json", metadata, topProperties...)
	for where, e := range listEndpoints(metadata) {
		c.checkEndpoint("app.json: endpoint "+where, *e)
	}
	if len(c.faults) > maxFaults {
		c.faults[maxFaults] = errors.New("app.json has more unknown properties")
	}
	return errors.Join(c.faults...)
}

type propertyChecker struct {
	ofEndpoint []string
	isForCCF   bool
	faults     []error // at most one more than maxFaults
}

func (c *propertyChecker) checkEndpoint(where string, e jsondoc.Value) {
	c.checkObject(where, e, c.ofEndpoint...)
	c.checkObject(where+": interpreter_reuse", e.Get("interpreter_reuse"), "key")
	c.checkObject(where+": openapi", e.Get("openapi"), operationProperties...)
	for _, policy := range e.Get("authn_policies").Items() {
		c.checkObject(where+": authn_policies", policy, "all_of")
	}
}

func (c *propertyChecker) checkObject(where string, object jsondoc.Value, known ...string) {
	for _, m := range object.Members() {
		if slices.Contains(known, m.Name) || len(c.faults) > maxFaults {
			continue
		}
		if advice := c.adviseOn(m.Name, known); advice != "" {
			c.faults = append(c.faults,
				fmt.Errorf("%s: unknown property %.64q: %s", escape.Line(where), m.Name, advice))
		}
	}
}

// adviseOn says what to do with an unknown property; "" if it may stay.
func (c *propertyChecker) adviseOn(name string, known []string) string {
	similar, misplaced := findSimilar(name, known), findSimilar(name, c.ofEndpoint)
	switch {
	case strings.HasPrefix(name, "x-") && !strings.HasPrefix(similar, "x-"),
		c.isForCCF && !isOwnProperty(misplaced):
		return ""
	case similar != "":
		return fmt.Sprintf("did you mean %q?", similar)
	case misplaced != "":
		return fmt.Sprintf("did you mean %q, beside an endpoint's js_function?", misplaced)
	}
	return `remove it, or begin its name with "x-"; or give --ccf for an app that was written for CCF`
}

// findSimilar returns the known name that is closest to a misspelt or shortened one; "" for none.
func findSimilar(name string, known []string) (best string) {
	const minPrefixBytes, maxPrefixBytes = 5, 9
	name = strings.ToLower(name)
	least := 0
	for _, k := range known {
		if len(name) > 2*len(k) {
			continue
		}
		lower := strings.ToLower(k)
		distance := editDistance(name, lower)
		shortened := len(name) >= minPrefixBytes && !strings.HasPrefix(name, "x-") &&
			strings.HasPrefix(lower, name[:min(len(name), maxPrefixBytes)])
		if (shortened || distance <= len(k)/3) && (best == "" || distance < least) {
			best, least = k, distance
		}
	}
	return best
}

// editDistance returns the Levenshtein distance of two texts, in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
