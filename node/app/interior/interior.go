// Package interior gives Concordat's own code the node's types behind those of package app. They
// change with each release, so package app does not hand them to applications.
package interior

import (
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

// Package app sets these functions when it is loaded. It imports this package, so their parameters
// cannot name its types.
var (
	// Request returns the request of an *app.Ctx.
	Request func(ctx any) *frontend.Context
	// Host returns what the node offers to an *app.App.
	Host func(app any) native.Host
	// SetDynamic gives an *app.App endpoints that are in the store instead of the program.
	SetDynamic func(app any, endpoints frontend.Dynamic)
	// Builtin returns an app.Builtin in the node's form.
	Builtin func(builtin any) native.Builtin
)
