package consortium

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/node/client"
)

// ErrRuleUnknown comes from a node of CCF.
var ErrRuleUnknown = errors.New("this node does not tell the rule in force")

// IsRule reports whether an action replaces a whole rule, so that an edit has to start from it.
func IsRule(name string) bool { return tables.Rules[name] != "" || name == "set_erasure" }

// RuleInForce returns the arguments with which an action would leave its rule as it is. It returns
// nil if there is no such rule. Numbers are json.Number.
func RuleInForce(ctx context.Context, c *client.Client, name string) (map[string]any, error) {
	if !IsRule(name) {
		return nil, nil
	}
	var rules map[string]json.RawMessage
	err := c.GetJSON(ctx, "/gov/service/rules"+apiVersion, &rules)
	row := rules[name]
	if isNotFound(err) {
		return nil, ErrRuleUnknown
	}
	if err != nil || row == nil {
		return nil, err
	}
	var args map[string]any
	d := json.NewDecoder(bytes.NewReader(row))
	d.UseNumber()
	if err := d.Decode(&args); err != nil {
		return nil, fmt.Errorf("the rule of %s: %w", name, err)
	}
	maps.DeleteFunc(args, func(field string, value any) bool {
		list, isList := value.([]any)
		return value == nil || isList && len(list) == 0 || action.Find(name).Field(field) == nil
	})
	return args, nil
}

func isNotFound(err error) bool {
	var refusal *client.ServiceError
	return errors.As(err, &refusal) && refusal.Status == http.StatusNotFound
}
