package image

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func TestAnImageReplacesOnlyAnImage(t *testing.T) {
	dir, built := t.TempDir(), build(t, fakeInputs(SNP))
	fixture.Write(t, filepath.Join(dir, ProposalFile), "mine")
	fixture.Fails(t, built.Write(dir), "proposal.json is not part of a complete image")
	fixture.Equal(t, string(fixture.File(t, dir, ProposalFile)), "mine")

	fixture.Check(t, os.Rename(filepath.Join(dir, ProposalFile), filepath.Join(dir, "notes")))
	fixture.Check(t, built.Write(dir))
	fixture.DeepEqual(t, fixture.Must(ReadManifest(dir))(t), built.Manifest)
	for name, digest := range built.Manifest.Outputs {
		fixture.Equal(t, hexDigest(fixture.File(t, dir, name)), digest, name)
	}

	// The proposal of the earlier image must not stay beside one that has none.
	fixture.Check(t, (&Image{Manifest: &Manifest{Version: manifestVersion, For: TDX}}).Write(dir))
	fixture.SlicesEqual(t, fixture.Find(t, dir, "*"),
		[]string{filepath.Join(dir, ManifestFile), filepath.Join(dir, "notes")})
}
