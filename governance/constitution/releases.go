// releases.go recognises the constitution of every release. It is for stored data: a service keeps
// the text that its members last voted for, however old that is.

package constitution

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// headBytes is how much of its first line a file must keep for ever, since its stored texts are
// found by that. The rest of a file may change freely.
const headBytes = 40

// knownFile is a file within a constitution.
type knownFile struct {
	start, end int
	// row is its index in releasedFiles, or the length of that for a text of no release.
	row int
}

// findFile looks for a file, as it is today or was in a release.
func findFile(text string, f File) (at knownFile, found bool) {
	start := strings.Index("\n"+text, "\n"+f.Text[:headBytes])
	if start < 0 {
		return at, false
	}
	rest, today := text[start:], strings.TrimSpace(f.Text)
	if strings.HasPrefix(rest, today) {
		rest, at = today, knownFile{start, start + len(today), len(releasedFiles)}
	}
	for i, r := range releasedFiles {
		// One text of a file may begin with another, so the longest counts.
		if r.name != f.Name || r.size > len(rest) || start+r.size < at.end {
			continue
		}
		if sum := sha256.Sum256([]byte(rest[:r.size])); hex.EncodeToString(sum[:]) == r.digest {
			at = knownFile{start, start + r.size, i}
		}
	}
	return at, at.end > 0
}

// HasFile reports whether a constitution has a file, as it is today or was in a release.
func HasFile(text string, f File) bool {
	_, found := findFile(text, f)
	return found
}

// inventory says which known files a constitution has.
type inventory struct {
	replaced string // the constitution with today's text for each of them
	extras   []File // Virtual and Roles, if it has them
	// isDefault: it has the core files, any others in their order, and nothing else.
	isDefault bool
	// rows has the knownFile.row of each file, by name.
	rows map[string]int
}

// coreFiles is the number of files with which each default begins.
const coreFiles = 4

func findFiles(text string) inventory {
	v := inventory{replaced: text, isDefault: true, rows: map[string]int{}}
	files := Files()
	// rest is the text without the files so far. The newest ends at last.
	rest, last, afterCore := text, 0, 0
	for i, f := range append(files, Virtual(), Roles()) {
		at, found := findFile(text, f)
		if !found {
			v.isDefault = v.isDefault && i >= coreFiles
			continue
		}
		old := text[at.start:at.end]
		v.rows[f.Name] = at.row
		v.replaced = strings.Replace(v.replaced, old, strings.TrimSpace(f.Text), 1)
		rest = strings.Replace(rest, old, "", 1)
		if i >= len(files) { // earlier upgrades appended their files after these
			v.extras, last = append(v.extras, f), afterCore
		}
		v.isDefault, last = v.isDefault && at.start >= last, at.end
		if i < coreFiles {
			afterCore = at.end
		}
	}
	v.isDefault = v.isDefault && strings.TrimSpace(rest) == ""
	return v
}

// nameRelease names the newest release of whose default a constitution has all files, or later
// texts of them.
func (v *inventory) nameRelease() string {
	release, end := "", 0
	for i, r := range releasedFiles {
		row, found := v.rows[r.name]
		isExtra := r.name == Virtual().Name || r.name == Roles().Name
		if !isExtra && (!found || row < i) {
			break
		}
		if i+1 == len(releasedFiles) || releasedFiles[i+1].release != r.release {
			release, end = r.release, i
		}
	}
	for _, row := range v.rows {
		if row > end {
			return release + ", with some later files"
		}
	}
	return release
}

// IsDefault reports whether a text has nothing but files of this program or of a release, as their
// default constitutions do.
func IsDefault(text string) bool { return findFiles(text).isDefault }

// Name says whether a constitution is the default of this program or of a release.
func Name(text string) string {
	v := findFiles(text)
	if !v.isDefault {
		return "not this program's default"
	}
	name := "this program's default"
	isMissing := func(f File) bool { _, found := v.rows[f.Name]; return !found }
	if v.replaced != text || slices.ContainsFunc(Files(), isMissing) {
		name = "the default of " + v.nameRelease()
	}
	if _, found := v.rows[Virtual().Name]; found {
		name += ", with the actions for virtual nodes"
	}
	if _, found := v.rows[Roles().Name]; found {
		name += ", with roles"
	}
	return name
}

// Identify returns the digest of a constitution, and its Name.
func Identify(text string) string {
	return fmt.Sprintf("SHA-256 %x (%s)", sha256.Sum256([]byte(text)), Name(text))
}
