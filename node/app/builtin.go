package app

import (
	"errors"
	"fmt"
	"os"

	"concordat/node/serve/endpoints/native"
)

// Builtin is an application that members switch on, with the action set_builtin_app. Until then it
// has no routes, no index and no cost. A service runs one of them or a JavaScript application.
type Builtin struct {
	Name string // in the proposal
	// ParseSettings validates the JSON object that members vote; its error fails the proposal. It
	// also runs on each node once for each change, and must have the same result everywhere. Nil
	// means that there are no settings.
	ParseSettings func(text []byte) (any, error)
	// Scripts, if set, returns the code in a result of ParseSettings. A preview and the deciding
	// vote load each script, and one that does not load fails the proposal. Settings that are in
	// force are not checked again.
	Scripts func(settings any) []Script
	// NamesReceipts fails the proposal unless the service has an issuer and a subject for its COSE
	// receipts (Ctx.COSESignatures).
	NamesReceipts bool
	// Build runs on each node for each change of the settings, which the index outlasts. So it
	// starts no goroutines. It cannot use package custom or App.GenesisClaims.
	Build func(*App) error
}

// Offer does the same as Main, for a program whose applications members switch on.
func Offer(name string, builtins ...Builtin) {
	list := make(native.Builtins, len(builtins))
	for i, b := range builtins {
		list[i] = b.toNative()
	}
	os.Exit(runCommandLine(name, nil, list...))
}

// toNative returns the application in the node's form.
func (b Builtin) toNative() native.Builtin {
	if b.ParseSettings == nil {
		b.ParseSettings = refuseSettings
	}
	return native.Builtin{
		Name: b.Name, ParseSettings: b.ParseSettings, NamesReceipts: b.NamesReceipts,
		LoadScripts: b.loadScripts,
		Build: Build(func(a *App) error {
			a.isBuiltin = true
			err := b.Build(a)
			if err == nil && (a.dynamic != nil || a.genesisClaims != nil) {
				err = errors.New("a built-in application has neither custom endpoints nor GenesisClaims")
			}
			return err
		}),
	}
}

// maxLoadErrorRunes bounds what a refused vote quotes of a script's exception.
const maxLoadErrorRunes = 1024

func (b Builtin) loadScripts(settings any) error {
	if b.Scripts == nil {
		return nil
	}
	for _, script := range b.Scripts(settings) {
		if err := script.load(); err != nil {
			return fmt.Errorf("a script does not load: %.*s", maxLoadErrorRunes, err.Error())
		}
	}
	return nil
}

func refuseSettings(text []byte) (any, error) {
	if string(text) != "{}" {
		return nil, errors.New("it takes none: leave them out")
	}
	return nil, nil
}

// Settings returns what Builtin.ParseSettings returned; nil in other applications.
func (a *App) Settings() any { return a.host.Settings }

// Settings returns what Builtin.ParseSettings made of the settings that the request's transaction
// sees; nil in other applications. All requests share the value, so it is read-only.
func (c *Ctx) Settings() any { return c.host.Settings }
