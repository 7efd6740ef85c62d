package features

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// Support is what a program can do.
type Support struct {
	// Version is "" for a node that declares nothing.
	Version  string   `json:"version,omitempty"`
	Features []string `json:"features"`
}

// Own returns what this program supports.
func Own(version string) Support {
	s := Support{Version: version}
	for _, f := range all {
		s.Features = append(s.Features, f.Name)
	}
	return s
}

// OfOldestPeer returns what the release OldestPeer supports.
func OfOldestPeer() Support {
	s := Own(OldestPeer)
	s.Features = slices.DeleteFunc(s.Features,
		func(name string) bool { return IsNewerThan(name, OldestPeer) })
	return s
}

// Lacks returns the features that a state uses, and a program does not have.
func (s Support) Lacks(tx *kv.Tx) (names []string) {
	for _, f := range all {
		if !slices.Contains(s.Features, f.Name) && f.isUsed != nil && f.isUsed(tx) {
			names = append(names, f.Name)
		}
	}
	return names
}

// IsOutgrown reports whether a state may use a feature that a program does not have. Any state may
// use those that this program no longer looks for.
func (s Support) IsOutgrown(tx *kv.Tx) bool {
	return slices.ContainsFunc(all, func(f Feature) bool {
		return !slices.Contains(s.Features, f.Name) && (f.isUsed == nil || f.isUsed(tx))
	})
}

// Without returns those of some features that a program does not have.
func (s Support) Without(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names),
		func(name string) bool { return slices.Contains(s.Features, name) })
}

// DeclarationMark begins the line in which a node declares its version and features. The line
// follows the PEM block of the node's certificate request. Primaries of all releases copy that text
// into the node's row, and keep it when they rewrite the row. They would drop a new field.
// The tools of 0.7.0 take a program's file without this text for a release before 0.5.0.
const DeclarationMark = "concordat-features:"

// Declare returns a certificate request with the declaration of a program.
func (s Support) Declare(csr []byte) string {
	words := append([]string{DeclarationMark, "v" + strings.Join(strings.Fields(s.Version), "")},
		s.Features...)
	return string(csr) + strings.Join(words, " ") + "\n"
}

// Declared returns what a node has declared. Stored rows of CCF's nodes, and of releases before
// 0.5.0, declare nothing: they get no version and no features.
func Declared(n *tables.NodeInfo) (s Support, ok bool) {
	_, line, _ := strings.Cut(n.CertificateSigningRequest, "\n"+DeclarationMark+" v")
	if line == "" {
		return s, false
	}
	version, names, _ := strings.Cut(line, " ")
	return Support{Version: cmp.Or(version, "unnamed"), Features: strings.Fields(names)}, true
}

// OfNode is Declared for callers that treat a node without a declaration like any other.
func OfNode(n *tables.NodeInfo) Support {
	s, _ := Declared(n)
	return s
}

// parseRelease returns the three numbers of a version, with zeros for those that it lacks.
func parseRelease(version string) []int {
	numbers := make([]int, 3)
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &numbers[0], &numbers[1], &numbers[2])
	return numbers
}

// CompareVersions orders two versions by their numbers. One without numbers comes first.
func CompareVersions(a, b string) int { return slices.Compare(parseRelease(a), parseRelease(b)) }

// IsNewerThan reports whether a feature came after a version. It is false for a version without
// numbers.
func IsNewerThan(feature, version string) bool {
	return CompareVersions(version, "") > 0 && CompareVersions(Since(feature), version) > 0
}
