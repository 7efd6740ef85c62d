package boot

import (
	"crypto/elliptic"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

func newCertificate(t testing.TB) string {
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "service",
		keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	return string(cert)
}

func TestAFolderFoundsOnlyWithoutAnInstructionOrByOne(t *testing.T) {
	dir := t.TempDir()
	fixture.Equal(t, fixture.Must(ReadInstruction(dir))(t).AllowsFounding(), true, "as in 0.5.0")
	for text, allows := range map[string]bool{
		"found\n": true, "found\r\n": true, "none": false, "recover\n" + newCertificate(t): false,
		"found\n2\n": true,
	} {
		fixture.Write(t, filepath.Join(dir, InstructionName), []byte(text))
		fixture.Equal(t, fixture.Must(ReadInstruction(dir))(t).AllowsFounding(), allows, text)
	}
}

func TestADamagedInstructionIsNotTakenForAMissingOne(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, InstructionName)
	for _, text := range []string{
		"", "\nfound", "Found", "found\nnone", "found\n-1", "none\n1", "recover\n", "recover\nx",
	} {
		fixture.Write(t, path, []byte(text))
		_, err := ReadInstruction(dir)
		fixture.Fails(t, err, "put the line none into it")
	}
	elsewhere := filepath.Join(t.TempDir(), "file")
	fixture.Write(t, elsewhere, []byte("found\n"))
	fixture.Check(t, os.Remove(path))
	fixture.Check(t, os.Symlink(elsewhere, path))
	_, err := ReadInstruction(dir)
	fixture.Equal(t, err != nil, true, "a link")
}

func FuzzParseInstruction(f *testing.F) {
	f.Add([]byte("found\n"))
	f.Add([]byte("recover\n" + newCertificate(f)))
	f.Fuzz(func(t *testing.T, text []byte) {
		i, err := ParseInstruction(text)
		if err != nil {
			return
		}
		fixture.Equal(t, i.Previous != nil, i.Task == RecoverTask)
		again := fixture.Must(ParseInstruction(i.Encode()))(t)
		fixture.Equal(t, string(again.Encode()), string(i.Encode()))
	})
}
