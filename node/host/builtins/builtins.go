// Package builtins lists the applications that concordat and concordat-node offer to members.
package builtins

import (
	"concordat/js-apps/ledgerapp"
	"concordat/js-apps/transparency"
	"concordat/node/app"
)

// All returns the applications.
func All() []app.Builtin {
	return []app.Builtin{ledgerapp.Builtin, transparency.Builtin}
}
