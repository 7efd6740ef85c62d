package nodeline

import (
	"os"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAFolderShowsWhetherItsNodeIsAnotherProgram(t *testing.T) {
	for line, isOther := range map[string]bool{
		"concordat node":                  false,
		"nice /opt/concordat-0.4.0 node":  false,
		os.Args[0] + " node":              false, // an app in Go that has the tools too
		"./payments node":                 true,
		"concordat-node node":             true,
		"sudo -u node ./start":            true,
		"ego run concordat node":          true,
		"concordat image run IMAGE d.img": true,
	} {
		t.Run(line, func(t *testing.T) {
			f := Folder(t.TempDir())
			fixture.Check(t, f.Store(t.TempDir(), strings.Fields(line)))
			fixture.Equal(t, f.RunsOtherProgram(), isOther)
		})
	}
}
