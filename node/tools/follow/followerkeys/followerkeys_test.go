package followerkeys_test

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/node/tools/follow/followerkeys"
	"concordat/tests/fixture"
)

// A replacement may stop at any point, and the service may have either key.
func TestTheKeyInForceIsNeverLost(t *testing.T) {
	dir := t.TempDir()
	file := followerkeys.FileOf(filepath.Join(dir, "follower") + "/")
	fixture.Equal(t, string(file), filepath.Join(dir, "follower_privk.pem"))
	fixture.Equal(t, file.Exists(), false)
	has := func(cert string) bool { return fixture.Err(file.Load(cert)) == nil }

	first := fixture.Must(file.Generate(""))(t)
	fixture.Equal(t, file.Exists() && has(first), true)
	second := fixture.Must(file.Generate(first))(t) // the first was named, and never settled
	fixture.Equal(t, has(first) && has(second), true)
	third := fixture.Must(file.Generate(first))(t) // the second was never named
	fixture.Check(t, file.Settle(first))
	fixture.Equal(t, has(first) && !has(second) && has(third), true)

	fixture.Check(t, file.Settle(third))
	fixture.Fails(t, fixture.Err(file.Load(first)), "is not the key that the member has named")
	fixture.Equal(t, has(third), true)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 1)
	fixture.Equal(t, fixture.Must(os.Stat(string(file)))(t).Mode().Perm(), 0o600)
}
