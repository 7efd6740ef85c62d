package constitution

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/revision"
)

var releases = []struct{ version, commit string }{
	{"0.1.0", revision.First}, {"0.2.0", revision.Second}, {"0.3.0", revision.Third},
	{"0.4.0", revision.Fourth}, {"0.5.0", revision.Fifth}, {"0.6.0", revision.Sixth},
}

func git(t *testing.T, args ...string) string {
	return string(fixture.Must(exec.Command("git", args...).Output())(t, args))
}

// filesAt returns those of the files that a commit has, with their texts there.
func filesAt(t *testing.T, commit string, files ...File) (found []File) {
	names := strings.Fields(git(t, "ls-tree", "--name-only", commit, "js/"))
	for _, f := range files {
		if slices.Contains(names, "js/"+f.Name) {
			found = append(found, File{f.Name, git(t, "show", commit+":./js/"+f.Name)})
		}
	}
	return found
}

func TestEachReleasedDefaultBecomesTodays(t *testing.T) {
	for i, r := range releases {
		files := filesAt(t, r.commit, Files()...)
		for suffix, extras := range map[string][]File{
			"": nil, ", with roles": {Roles()}, ", with the actions for virtual nodes": {Virtual()},
			", with the actions for virtual nodes, with roles": {Virtual(), Roles()},
		} {
			text := Join(slices.Concat(files, filesAt(t, r.commit, extras...))) + "\n"
			want := Join(append(Files(), extras...))
			name := "the default of " + r.version
			if strings.TrimSpace(text) == strings.TrimSpace(want) { // no file has changed since
				name = "this program's default"
			}
			fixture.Equal(t, Name(text), name+suffix)
			fixture.Equal(t, Upgrade(text) == want, true, r.version, suffix)
			for _, later := range releases[i+1:] { // their --upgrade appended what was missing
				grown := text + Join(filesAt(t, later.commit, Files()[len(files):]...))
				fixture.Equal(t, Name(grown), "the default of "+r.version+", with some later files"+suffix)
				fixture.Equal(t, Upgrade(grown) == want, true, r.version, later.version, suffix)
			}
		}
		fixture.Equal(t, UpgradeVirtual(Join(files)) == Development(), true, r.version)
	}
}

func TestAnEditedFileStaysAndItsFixesAreListed(t *testing.T) {
	files := filesAt(t, revision.Second, Files()...)
	files[2].Text = strings.Replace(files[2].Text, "active.size / 2", "active.size - 1", 1)
	next := Upgrade(Join(files) + "own();\n")
	for _, part := range []string{files[2].Text, "own();", actions, apply, upgrade} {
		fixture.Equal(t, strings.Count(next, strings.TrimSpace(part)), 1, part[:5])
	}
	fixture.Equal(t, Name(next), "not this program's default")
	missing := MissingFixes(next)
	fixture.Equal(t, len(missing), 1)
	fixture.Contains(t, missing[0].Text, "all founders count")
	fixture.Equal(t, len(MissingFixes(Default())), 0)
	fixture.Equal(t, len(MissingFixes(Join(filesAt(t, revision.First, Files()...)))), len(fixes))
}

func TestOnlyTheFilesInTheirOrderAreADefault(t *testing.T) {
	swapped := Files()
	swapped[3], swapped[4] = swapped[4], swapped[3]
	for _, text := range []string{
		Join(swapped), virtual + Default(), Default() + resolve, "/*\n" + Default() + "*/",
	} {
		fixture.Equal(t, Name(text), "not this program's default")
	}
}

// A released file is frozen, comments too, unless the change is a fix. Every change makes each
// service vote for a new constitution, and members who edited the file must learn of it.
func TestEachChangeSinceTheLastReleaseIsAFix(t *testing.T) {
	last := releases[len(releases)-1]
	for _, f := range filesAt(t, last.commit, append(Files(), Virtual(), Roles())...) {
		diff := git(t, "diff", "-U0", last.commit, "--", "js/"+f.Name)
		for _, hunk := range strings.Split(diff, "\n@@")[1:] {
			isInHunk := func(mark string) bool {
				return strings.Contains(hunk, mark) && !strings.Contains(f.Text, mark)
			}
			if !slices.ContainsFunc(fixes, func(fix Fix) bool {
				return fix.File == f.Name && slices.ContainsFunc(fix.marks, isInHunk)
			}) {
				t.Errorf("fixes.go has no mark for this change of %s:\n%s", f.Name, hunk)
			}
		}
	}
	// The first heading is that of the version in the making.
	headings := regexp.MustCompile(`(?m)^## (\S+)`).FindAllSubmatch(fixture.File(t, "../../CHANGELOG.md"), 2)
	version := string(headings[1][1])
	if !slices.ContainsFunc(releases, func(r struct{ version, commit string }) bool {
		return r.version == version
	}) {
		t.Errorf("%s is released: add it to releases, and its files to releasedFiles", version)
	}
}

func FuzzEditsSurviveAnUpgrade(f *testing.F) {
	f.Add(uint(0), "")
	f.Add(uint(len(validate)), "\n"+apply)
	f.Fuzz(func(t *testing.T, at uint, edit string) {
		text := Default()
		at %= uint(len(text))
		text = text[:at] + edit + "§" + text[at:]
		fixture.Equal(t, Name(text), "not this program's default")
		fixture.Equal(t, strings.Count(Upgrade(text), "§"), strings.Count(text, "§"))
	})
}
