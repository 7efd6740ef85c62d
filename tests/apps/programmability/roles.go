package programmability

import (
	"encoding/json"
	"errors"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/custom"
)

// globals are the objects that scripts find beside ccf, as in CCF's sample.
var globals = custom.Globals{"my_object": {
	Texts:     map[string]string{"my_constant": "Hello world"},
	Functions: map[string]custom.Function{"hasRole": hasRole},
}}

// hasRole reports whether one of a user's roles permits an action: my_object.hasRole(user, action).
// Members set the roles in the user's data. A table that scripts cannot read tells what a role
// permits.
func hasRole(tx *kv.Tx, args []string) (any, error) {
	if len(args) != 2 {
		return nil, errors.New("hasRole wants a user's id and an action")
	}
	row, ok := tx.Map(tables.UsersInfo).Get([]byte(args[0]))
	if !ok {
		return false, nil
	}
	var user struct {
		Data struct {
			Roles []string `json:"roles"`
		} `json:"user_data"`
	}
	if err := json.Unmarshal(row, &user); err != nil {
		return nil, errors.New("the user's roles are not a list of texts")
	}
	action, err := json.Marshal(args[1])
	if err != nil {
		return nil, err
	}
	for _, role := range user.Data.Roles {
		if tx.Map("public:" + reservedPrefix + "roles." + role).Has(action) {
			return true, nil
		}
	}
	return false, nil
}
