package ledgerapp

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/node/app"
)

// azureAudience is what Azure's clients request tokens for, whatever the ledger.
const azureAudience = "https://confidential-ledger.azure.com"

// settings are what members voted.
type settings struct {
	// administrators are user ids. Nil stands for the users whom members voted in.
	administrators []string
	issuer         string // of the tokens that count; "" admits none
	audience       string
	// ignoreRequestID leaves it to Idempotency-Key alone to mark a retry.
	ignoreRequestID bool
}

func settingsOf(c *app.Ctx) *settings { return c.Settings().(*settings) }

func parseSettings(text []byte) (any, error) {
	var given map[string]json.RawMessage
	if err := json.Unmarshal(text, &given); err != nil {
		return nil, errors.New("the settings must be a JSON object")
	}
	s := &settings{}
	known := map[string]any{
		"administrators": &s.administrators, "issuer": &s.issuer, "audience": &s.audience,
		"ignoreClientRequestId": &s.ignoreRequestID,
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if known[name] == nil {
			return nil, fmt.Errorf("%.40q is no setting: use administrators, issuer, audience, ignoreClientRequestId", name)
		}
		if json.Unmarshal(given[name], known[name]) != nil {
			return nil, fmt.Errorf("%s has the wrong type: administrators is a list of texts, issuer and audience are texts, ignoreClientRequestId is true or false", name)
		}
	}
	s.audience = cmp.Or(s.audience, azureAudience)
	for i, text := range s.administrators {
		id, ok := parseUserID(text)
		if !ok {
			return nil, fmt.Errorf("the administrator %.100q must be %s", text, userIDForms)
		}
		if isObjectID(id) && s.issuer == "" {
			return nil, fmt.Errorf("the administrator %s is the oid of a token: set issuer too", id)
		}
		s.administrators[i] = id
	}
	return s, nil
}
