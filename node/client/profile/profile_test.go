package profile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func TestPathsAreRelativeToTheFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, FolderFile)
	for signer, want := range map[string]string{"vault": "vault", "./vault": filepath.Join(dir, "vault")} {
		fixture.Check(t, (&Profile{ServiceCert: "ca.pem", Memory: dir, Signer: signer}).Write(path))
		fixture.DeepEqual(t, fixture.Must(Read(path))(t), &Profile{ServiceCert: filepath.Join(dir, "ca.pem"), Memory: dir, Signer: want, file: path})
	}
}

func TestStore(t *testing.T) {
	s := Store(filepath.Join(t.TempDir(), "profiles"))
	for _, name := range []string{"", None, "../a", ".a", "a/b", "a\n"} {
		fixture.Fails(t, s.Save(&Profile{Name: name}), "cannot name a profile", name)
		fixture.Fails(t, s.Remove(name), "cannot name a profile", name)
	}
	for _, name := range []string{"a", "b", "current"} {
		fixture.Check(t, s.Save(&Profile{Name: name}))
		fixture.Returns(s.CurrentName())(t, name)
	}
	fixture.Check(t, s.Remove("a"))
	fixture.Returns(s.CurrentName())(t, "current")
	fixture.Write(t, s.path("current"), "damaged")
	fixture.Check(t, s.Remove("current"))
	fixture.Returns(s.CurrentName())(t, "")
	fixture.Fails(t, s.Remove("a"), ErrUnknown)
	fixture.DeepEqual(t, fixture.Must(s.List())(t), []*Profile{{Name: "b", file: s.path("b")}})
}

func TestFolderReachesNoFurtherUntilItIsAdopted(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	fixture.Check(t, os.Symlink(outside, filepath.Join(dir, "link")))
	for _, c := range []struct {
		p    Profile
		want string
	}{
		{Profile{MemberKey: "keys/key.pem", Memory: "copy"}, ""},
		{Profile{Signer: "sh"}, "the program sh"},
		{Profile{MemberKey: "../key.pem"}, "outside this folder"},
		{Profile{RecoveryKey: "link/key.pem"}, "outside this folder"},
		{Profile{Memory: outside}, "outside this folder"},
	} {
		s := Store(t.TempDir())
		fixture.Check(t, c.p.Write(filepath.Join(dir, FolderFile)))
		p := fixture.Must(ReadFolder(dir))(t)
		fixture.FailsOrNoError(t, s.CheckFolder(dir, p), c.want, c.p)
		p.Name = "adopted"
		fixture.Check(t, s.Save(p))
		fixture.Check(t, s.CheckFolder(dir, p))
		p.URLs = []string{"https://127.0.0.1:1"}
		fixture.FailsOrNoError(t, s.CheckFolder(dir, p), c.want, "another service", c.p)
	}
}

func TestFolderFileIsOnlyTheUsers(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	path := filepath.Join(dir, FolderFile)
	fixture.Returns(ReadFolder(dir))(t, nil)
	fixture.Check(t, (&Profile{}).Write(path))
	fixture.Equal(t, fixture.Must(os.Stat(path))(t).Mode().Perm(), 0o600)
	fixture.Check(t, os.Symlink(path, filepath.Join(other, FolderFile)))
	fixture.Fails(t, fixture.Err(ReadFolder(other)), "no plain file")
	for mode, want := range map[os.FileMode]string{0o644: "", 0o620: "chmod go-w", 0o602: "chmod go-w"} {
		fixture.Check(t, os.Chmod(path, mode))
		fixture.FailsOrNoError(t, fixture.Err(ReadFolder(dir)), want, mode)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"name":"a","urls":["https://a:1"],"member_key":"k"}`))
	f.Add([]byte(`{"urls":["http://a"],"member_key":"k","signer":"s"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if p, err := parse(text); err == nil {
			encoded := fixture.Must(json.Marshal(p))(t)
			again := fixture.Must(parse(encoded))(t)
			fixture.SlicesEqual(t, fixture.Must(json.Marshal(again))(t), encoded)
		}
	})
}
