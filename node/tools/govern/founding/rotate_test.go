package founding

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/node/client/profile"
	"concordat/tests/fixture"
)

func TestAnInterruptedSwitchLosesNoKey(t *testing.T) {
	dir, store := t.TempDir(), profile.Store(t.TempDir())
	open := func(name string) *Folder {
		return fixture.Must(OpenFolder(filepath.Join(dir, name), store))(t)
	}
	for _, name := range []string{".", NextKeysDir} {
		fixture.Must(InitMember(t.Context(), filepath.Join(dir, name), "bob", nil))(t)
	}
	read := func(parts ...string) string {
		return string(fixture.File(t, filepath.Join(dir, filepath.Join(parts...))))
	}
	oldKey, newKey := read(memberKeyFile), read(NextKeysDir, memberKeyFile)
	card := open(NextKeysDir).Card.Identity
	fixture.Fails(t, open(".").SwitchKeys(open(".")), "another folder")

	// The node's key cannot be written, after the member's has been.
	obstacle := filepath.Join(dir, inNode(operatorKeyFile))
	fixture.Check(t, os.MkdirAll(filepath.Join(obstacle, "full"), 0o700))
	fixture.Equal(t, open(".").SwitchKeys(open(NextKeysDir)) != nil, true)
	fixture.Equal(t, read(memberKeyFile), newKey)
	fixture.Check(t, os.RemoveAll(obstacle))
	fixture.Check(t, os.WriteFile(obstacle, nil, 0o600))

	fixture.Check(t, open(".").SwitchKeys(open(NextKeysDir)))
	fixture.Equal(t, open(".").Card.Identity, card)
	fixture.Equal(t, read(OldKeysDir(card), memberKeyFile), oldKey)
	fixture.Equal(t, read(inNode(operatorKeyFile)), read(operatorKeyFile))
	fixture.Equal(t, open(".").exists(NextKeysDir), false)
}
