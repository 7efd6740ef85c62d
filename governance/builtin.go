package governance

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// checkBuiltinApp refuses a change that leaves two applications, or a built-in one that the node
// cannot run.
func (e *Engine) checkBuiltinApp(tx *kv.Tx) error {
	writes := tx.WriteSet()
	_, switches := writes.Map(tables.BuiltinAppTable)
	if _, deploys := writes.Map(tables.EndpointsTable); !switches && !deploys {
		return nil
	}
	app, on, err := tables.Builtin.Get(tx)
	if err != nil || !on {
		return err
	}
	const either = "a service runs a built-in application or one in JavaScript, never both: "
	switch hasScripts := tx.Map(tables.EndpointsTable).Size() > 0; {
	case hasScripts && switches:
		return errors.New(either + "add remove_js_app to the proposal")
	case hasScripts:
		return errors.New(either + "add remove_builtin_app to the proposal")
	case !switches || e.ValidateBuiltin == nil:
		return nil
	}
	if err := e.ValidateBuiltin(app); err != nil {
		return fmt.Errorf("the built-in application %.64q: %w", app.Name, err)
	}
	return nil
}
