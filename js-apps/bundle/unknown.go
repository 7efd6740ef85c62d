package bundle

import (
	"fmt"
	"slices"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

// Properties of the objects in app.json, besides those of propertyRules.
var (
	parsedProperties = []string{
		"idempotency_key", "indexed_maps", "models", "provable", "receipt_format", "respond_after",
		"recurring", padding.Property,
	}
	// What is below an operation is OpenAPI's, and has names of the application's choice.
	operationProperties = []string{
		"callbacks", "deprecated", "description", "externalDocs", "operationId", "parameters",
		"requestBody", "responses", "security", "servers", "summary", "tags",
		"x-example-caller", "x-example-setup", "x-example-user-data",
	}
)

// maxPropertyWarnings bounds the unknown properties that are named.
const maxPropertyWarnings = 20

// CheckProperties returns warnings about the unknown properties of an app.json. Nodes accept them,
// as CCF does, so a misspelt one switches its feature off.
func CheckProperties(metadata []byte) (warnings []string) {
	doc, _ := jsondoc.Parse(metadata) // a text that is not JSON has no properties
	c := propertyChecker{ofEndpoint: slices.Clone(parsedProperties)}
	for _, rule := range propertyRules {
		c.ofEndpoint = append(c.ofEndpoint, rule.name)
	}
	c.checkObject(metadataFile, doc, "endpoints", "$schema")
	for _, route := range doc.Get("endpoints").Members() {
		for _, verb := range route.Value.Members() {
			c.checkEndpoint(fmt.Sprintf("%s: endpoint %.16s %.200q", metadataFile,
				replaceUnprintable(strings.ToUpper(verb.Name)), route.Name), verb.Value)
		}
	}
	if len(c.warnings) > maxPropertyWarnings {
		c.warnings[maxPropertyWarnings] = metadataFile + " has more unknown properties"
	}
	return c.warnings
}

type propertyChecker struct {
	ofEndpoint []string
	warnings   []string // at most one more than maxPropertyWarnings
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
		if slices.Contains(known, m.Name) || len(c.warnings) > maxPropertyWarnings {
			continue
		}
		if advice := c.adviseOn(m.Name, known); advice != "" {
			c.warnings = append(c.warnings,
				fmt.Sprintf("%s: unknown property %.64q: %s", where, m.Name, advice))
		}
	}
}

// adviseOn says what to do with an unknown property; "" for an extension of the application's own.
func (c *propertyChecker) adviseOn(name string, known []string) string {
	similar := findSimilar(name, known)
	if strings.HasPrefix(name, "x-") && !strings.HasPrefix(similar, "x-") {
		return ""
	}
	if similar != "" {
		return fmt.Sprintf("did you mean %q?", similar)
	}
	if misplaced := findSimilar(name, c.ofEndpoint); misplaced != "" {
		return fmt.Sprintf("did you mean %q, beside an endpoint's js_function?", misplaced)
	}
	return `remove it, or begin its name with "x-"`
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
