package keyrings

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

func TestMutations(t *testing.T) {
	mutant.Gate(t, []mutant.Bug{
		{"puncture before the commit", "node/storage/keyrings/committed.go", "!ok || seqno > committed", "!ok || seqno == 0"},
		{"load an older file as it is", "node/storage/keyrings/search.go", "file.Ring.Puncture(c.punctured)", "file.Ring"},
		{"believe the file of another branch", "node/storage/keyrings/choice.go", "lacking.Without(unknown)", "lacking"},
		{"erase dropped keys without a vote", "node/storage/keyrings/choice.go", "!isWhole && !acceptsLoss", "false"},
		{"believe only the newest era", "node/storage/keyrings/choice.go", "file.Ring.Puncture(found.erased)", "file.Ring"},
		{"remove the file of another service", "node/storage/keyrings/folder.go", "!record.Owns(name)", "false"},
		{"prefer the older file", "node/storage/keyrings/search.go", "b.name.Compare(a.name)", "a.name.Compare(b.name)"},
		{"retain rolled-back keys", "js-apps/erasure/subjects.go", "keyring.Spans{skipped}", "keyring.Spans{skipped}[:0]"},
		{"use lost views again", "node/storage/keyrings/era.go", "maxClockEra = 1 << 33", "maxClockEra = 0"},
		{"leave a file unsynced", "node/storage/keyrings/folder.go", "out.Sync(), ", ""},
		{"leave a removal unsynced", "node/storage/keyrings/folder.go", "f.needsSync = true", ""},
	}, "-test.failfast", "-test.skip", "TestMutations")
}
