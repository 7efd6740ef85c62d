package recovery

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func TestASecondRunLeavesTheFilesOfTheFirstAlone(t *testing.T) {
	t.Chdir(t.TempDir())
	fixture.Tree(t, ".", map[string]string{".recover-start/files/tail": "before a power cut"})
	dir, removeFirst, err := makeScratchDir("start")
	fixture.Check(t, err)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 0)
	tail := filepath.Join(dir, "tail")
	fixture.Write(t, tail, "first")

	_, _, err = makeScratchDir("start")
	fixture.Fails(t, err, "already runs in this folder")
	fixture.Equal(t, string(fixture.File(t, tail)), "first")

	removeFirst()
	_, removeThird, err := makeScratchDir("start")
	fixture.Check(t, err)
	fixture.Write(t, tail, "third")
	removeFirst()
	fixture.Equal(t, string(fixture.File(t, tail)), "third")
	removeThird()
	fixture.Equal(t, len(fixture.Must(os.ReadDir("."))(t)), 0)
}
