package scaffold

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestOddNamesAreRefused(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{
		"", ".", "..", "../up", "a/b", `a\b`, "-rf", "a b", "a\n", `a"`, "$(id)", "Notes", "1st", "a-",
		"a--b", "é", "{{name}}", strings.Repeat("a", maxNameLength+1),
	} {
		if _, err := (App{Name: name, Language: JavaScript}).Write(dir); err == nil {
			t.Errorf("%q is accepted", name)
		}
	}
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 0, "files written")
	for _, name := range []string{"a", "my-app_2", strings.Repeat("a", maxNameLength)} {
		fixture.NoError(t, ValidateName(name))
	}
}

func TestNothingIsOverwritten(t *testing.T) {
	dir := t.TempDir()
	fixture.Check(t, os.Mkdir(filepath.Join(dir, "folder"), 0o755))
	fixture.Write(t, filepath.Join(dir, "folder", "app.json"), []byte("mine"))
	fixture.Write(t, filepath.Join(dir, "file"), []byte("mine"))
	fixture.Check(t, os.Symlink("nowhere", filepath.Join(dir, "link")))
	for _, name := range []string{"folder", "file", "link"} {
		_, err := App{Name: name, Language: JavaScript}.Write(dir)
		if err == nil || !strings.Contains(err.Error(), "exists already") {
			t.Errorf("%s: %v", name, err)
		}
	}
	fixture.Equal(t, string(fixture.File(t, dir, "folder", "app.json")), "mine")
	fixture.Equal(t, string(fixture.File(t, dir, "file")), "mine")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 3, "files")
}

// Versions are those that the tests of other applications use, and no file keeps a placeholder.
func TestVersionsAreExact(t *testing.T) {
	type manifest struct{ DevDependencies map[string]string }
	var tested manifest
	fixture.Decode(t, fixture.File(t, fixture.Root(t), "tests/npm/package.json"), &tested)
	dir := t.TempDir()
	for _, language := range []Language{JavaScript, TypeScript, Go} {
		name := string(language)
		for _, file := range fixture.Must(App{name, language, "../clone", false}.Write(dir))(t) {
			text := fixture.File(t, dir, name, file)
			fixture.Equal(t, strings.Contains(string(text), "{{"), false, "a placeholder in", file)
			if file == "package.json" {
				var m manifest
				fixture.Decode(t, text, &m)
				for library, version := range m.DevDependencies {
					fixture.Equal(t, version, tested.DevDependencies[library], language, library)
				}
			}
		}
	}
	goLine := func(dir string) string {
		return string(regexp.MustCompile(`(?m)^go .*`).FindSubmatch(fixture.File(t, dir, "go.mod"))[0])
	}
	fixture.Equal(t, goLine(filepath.Join(dir, "go")), goLine(fixture.Root(t)))
}

func TestFindSource(t *testing.T) {
	clone, other := filepath.Join(t.TempDir(), `a "clone"`), t.TempDir()
	fixture.Check(t, os.Mkdir(clone, 0o755))
	fixture.Write(t, filepath.Join(clone, "go.mod"), []byte("module concordat\n"))
	fixture.Write(t, filepath.Join(other, "go.mod"), []byte("module concordat-app\n"))
	fixture.Equal(t, fixture.Must(FindSource("", other, filepath.Join(clone, "bin")))(t),
		strconv.Quote(clone))
	fixture.Equal(t, fixture.Must(FindSource(clone))(t), strconv.Quote(clone))
	fixture.Equal(t, fixture.Must(FindSource("git.example/acme/concordat.git@109eb08", clone))(t),
		"git.example/acme/concordat.git 109eb08")
	if _, err := FindSource("", other); !errors.Is(err, ErrNoSource) {
		t.Errorf("without a clone: %v", err)
	}
	for _, named := range []string{
		other, "git.example/c.git", "https://git.example/c.git@v1", "git.example/c.git@v1\nrequire x",
	} {
		if source, err := FindSource(named, clone); err == nil {
			t.Errorf("%q is accepted as %s", named, source)
		}
	}
}
