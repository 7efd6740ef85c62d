package revision

import (
	_ "embed" // for the table
	"strings"
)

//go:embed releases.txt
var table string

// Release is a row of the table of releases. What one has stored opens in every later version.
type Release struct{ Version, Commit string }

// Releases returns all releases, the oldest first.
func Releases() (all []Release) {
	for line := range strings.Lines(table) {
		if version, commit, _ := strings.Cut(strings.TrimSpace(line), " "); version != "#" {
			all = append(all, Release{version, commit})
		}
	}
	return all
}

// Newest returns the last release. It is the only one whose programs tests build and run.
func Newest() Release {
	all := Releases()
	return all[len(all)-1]
}
