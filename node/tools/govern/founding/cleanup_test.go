package founding

import (
	"os"
	"testing"

	"concordat/tests/fixture"
)

// Earlier releases set no limit and logged each request. Some of them bound the published names.
func TestOnlyANewFolderLimitsItsSnapshots(t *testing.T) {
	alice, _, _ := people(t)
	f, c := &Folder{dir: t.TempDir(), Card: &alice.Card}, newCharter(t)
	writeOperatorKey(t, f)
	at := fixture.Must(NewAddresses("a.example:1", "", ""))(t)
	written := func() string { return string(fixture.File(t, f.path(NodeConfigFile))) }
	for _, files := range []func(Addresses) nodeFiles{
		func(at Addresses) nodeFiles { return founderFiles(c, at, "") },
		func(at Addresses) nodeFiles { return joinerFiles(c, at, c.Address, "") },
	} {
		fixture.Check(t, f.writeNode(files(at)))
		fixture.Contains(t, written(), `"max_snapshots": 3`, `"host_level": "Notice"`)
		for _, bound := range []Addresses{at, at.bindPublished()} {
			earlier := files(bound).config
			for _, newer := range []string{"logging", "files_cleanup"} {
				delete(earlier, newer)
				fixture.Write(t, f.path(NodeConfigFile), encodeFile(earlier))
				fixture.Check(t, f.writeNode(files(at)))
				fixture.Equal(t, written(), string(encodeFile(earlier)))
			}
		}
		fixture.Check(t, os.RemoveAll(f.path(NodeDir)))
	}
}
