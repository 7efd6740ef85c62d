package gov

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

func TestARotationTakesNoKeyOutOfAVault(t *testing.T) {
	dir := t.TempDir()
	own := fixture.Must(founding.InitMember(t.Context(), dir, "bob", nil))(t)
	e := &eventCommand{
		app:     app{&cmdutil.App{Env: func(string) string { return "" }}},
		newKeys: filepath.Join(dir, founding.NextKeysDir),
	}
	own.Profile.MemberKey, own.Profile.Signer = "", "vault"
	fixture.Fails(t, fixture.Err(e.openOrMakeKeys(t.Context(), own)), "init member bob")
	fixture.Equal(t, os.IsNotExist(fixture.Err(os.Stat(e.newKeys))), true)

	made := fixture.Must(founding.InitMember(t.Context(), e.newKeys, "bob", nil))(t)
	next := fixture.Must(e.openOrMakeKeys(t.Context(), own))(t)
	fixture.Equal(t, next.Card.Identity, made.Card.Identity)
}
