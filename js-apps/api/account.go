package api

import "concordat/js-apps/runtime"

// A caller's account is not enumerable: code that copies or prints a caller sees the same as in
// CCF. An assignment would keep that flag, and hide an application's own caller.account. So the
// property is an accessor, which an assignment replaces, and the value is stored beside it.

var (
	nameAccount       = runtime.NewName("account")
	nameStoredAccount = runtime.NewName("concordat:account")
	accountAccessor   = runtime.Register(accessAccount)
)

// withAccount adds the account to a caller. Its value is the next property, as Copy needs it.
func withAccount(i *runtime.Isolate, caller runtime.Value, account string) runtime.Value {
	accessor := i.Retained(accountAccessorIndex)
	return completeOrFree(i, caller,
		i.Define(caller, nameStoredAccount, i.String(account), runtime.Configurable) &&
			i.DefineAccessor(caller, nameAccount, i.Dup(accessor), i.Dup(accessor),
				runtime.Configurable))
}

// accessAccount is the getter of caller.account, and with an argument its setter.
func accessAccount(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
	if len(args) == 0 {
		return i.Get(this, nameStoredAccount)
	}
	i.Delete(this, nameAccount) // a new property comes after all others
	if !i.Define(this, nameAccount, i.Dup(args[0]), runtime.Plain|runtime.OrThrow) {
		return runtime.Exception
	}
	return runtime.Undefined
}
