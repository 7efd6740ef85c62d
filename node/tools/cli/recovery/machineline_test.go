package recovery

import (
	"strings"
	"testing"

	"concordat/node/attest/platform"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/rejoin"
	"concordat/node/tools/operate/nodeline"
	"concordat/tests/fixture"
)

func TestARecoveryGoesByTheRememberedCommand(t *testing.T) {
	const image, process = "concordat image run IMAGE data.img", "concordat-node"
	for name, c := range map[string]struct {
		on                platform.Kind
		remembered, given string
		isMachine         bool
	}{
		"no command on hardware": {platform.SNP, "", "", true},
		"no command elsewhere":   {platform.Virtual, "", "", false},
		"an image on hardware":   {platform.SNP, image, "", true},
		"an emulated image":      {platform.Virtual, image, "", true},
		"a process on hardware":  {platform.SNP, process, "", false},
		"a given process":        {platform.SNP, image, process, false},
		"a given image":          {platform.TDX, "", image, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if line := strings.Fields(c.remembered); len(line) > 0 {
				fixture.Check(t, nodeline.Folder(".").Store(t.TempDir(), line))
			}
			s := &start{nodeLine: strings.Fields(c.given)}
			s.recovery.Folder = new(rejoin.Rebuilt)
			s.recovery.Folder.Present = &founding.Present{Code: founding.Code{Platform: c.on}}
			fixture.Equal(t, s.isMachine(), c.isMachine)
		})
	}
}
