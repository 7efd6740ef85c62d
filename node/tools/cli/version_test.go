package cli

import (
	"runtime/debug"
	"testing"

	"concordat/tests/fixture"
)

// TestCommitOfConcordat: an application in a module of its own names the commit of concordat, not
// its own.
func TestCommitOfConcordat(t *testing.T) {
	recorded := []debug.BuildSetting{
		{Key: "vcs.revision", Value: "0123456789ab"}, {Key: "vcs.modified", Value: "true"},
	}
	of := func(replaced *debug.Module) []*debug.Module {
		return []*debug.Module{{Path: "example.org/other", Version: "v1.2.3"}, {
			Path: modulePath, Version: "v0.0.0", Replace: replaced,
		}}
	}
	for want, info := range map[string]debug.BuildInfo{
		"0123456789ab+": {Main: debug.Module{Path: modulePath}, Settings: recorded},
		"ba9876543210": {Settings: recorded, Deps: of(&debug.Module{
			Path: "git.example/acme/concordat.git", Version: "v0.0.0-20261223010203-ba9876543210",
		})},
		"cba987654321": {Main: *of(&debug.Module{
			Path: "git.example/acme/concordat.git", Version: "v0.0.0-20261223010203-cba987654321",
		})[1]},
		"v1.0.0-rc1": {Settings: recorded, Deps: of(&debug.Module{Version: "v1.0.0-rc1"})},
		"":           {Settings: recorded, Deps: of(&debug.Module{Path: "../c", Version: "(devel)"})},
	} {
		fixture.Equal(t, buildCommit(&info), want)
	}
}
