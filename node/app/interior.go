package app

import (
	"concordat/node/app/interior"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

func init() {
	interior.Request = func(c any) *frontend.Context { return c.(*Ctx).fc }
	interior.Host = func(a any) native.Host { return a.(*App).host }
	interior.SetDynamic = func(a any, d frontend.Dynamic) { a.(*App).dynamic = d }
	interior.Builtin = func(b any) native.Builtin { return b.(Builtin).toNative() }
}
