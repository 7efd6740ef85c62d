package features

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// Support is what a program can do.
type Support struct {
	// Version is "" for a node that declares nothing, and whose release is not known yet.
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

// OfRelease returns what one of the releases supports whose nodes declare nothing.
func OfRelease(release string) Support {
	s := Support{Version: release, Features: []string{}}
	early := []string{Release1, Release2, Release3, Release4}
	for _, f := range all {
		if slices.Contains(early[:slices.Index(early, release)+1], f.Since) {
			s.Features = append(s.Features, f.Name)
		}
	}
	return s
}

// Lacks returns the features that a state uses, and a program does not have.
func (s Support) Lacks(tx *kv.Tx) (names []string) {
	for _, f := range all {
		if !slices.Contains(s.Features, f.Name) && f.isUsed(tx) {
			names = append(names, f.Name)
		}
	}
	return names
}

// Without returns those of some features that a program does not have.
func (s Support) Without(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names),
		func(name string) bool { return slices.Contains(s.Features, name) })
}

// DeclarationMark begins the line in which a node declares its version and features. The line
// follows the PEM block of the node's certificate request. Primaries of all releases copy that text
// into the node's row, and keep it when they rewrite the row. They would drop a new field.
const DeclarationMark = "concordat-features:"

// Declare returns a certificate request with the declaration of a program.
func (s Support) Declare(csr []byte) string {
	words := append([]string{DeclarationMark, "v" + strings.Join(strings.Fields(s.Version), "")},
		s.Features...)
	return string(csr) + strings.Join(words, " ") + "\n"
}

// Declared returns what a node has declared, if anything.
func Declared(n *tables.NodeInfo) (s Support, ok bool) {
	_, line, _ := strings.Cut(n.CertificateSigningRequest, "\n"+DeclarationMark+" v")
	if line == "" {
		return s, false
	}
	version, names, _ := strings.Cut(line, " ")
	if version == "" {
		version = "unnamed"
	}
	return Support{Version: version, Features: strings.Fields(names)}, true
}

// Releases remembers the releases of programs that declare nothing, as a node has found them out.
// It knows them by their code, so also those of nodes that have stopped since. The zero value is
// ready, and any goroutine may use it.
type Releases struct {
	byCode sync.Map
	probe  atomic.Pointer[Probe]
}

// Probe asks a node for its release now, and gives an answer to Learn. It reports whether the node
// runs.
type Probe func(nodeID string) (isRunning bool)

// SetProbe lets a vote that follows a join at once find out the joiner's release.
func (r *Releases) SetProbe(probe Probe) { r.probe.Store(&probe) }

func (r *Releases) probeRelease(nodeID string) (isRunning bool) {
	probe := r.probe.Load()
	return probe != nil && (*probe)(nodeID)
}

func codeKey(n *tables.NodeInfo) [2]string {
	measurement, hostData := n.Code()
	return [2]string{measurement, hostData}
}

// Learn notes the release that a node runs.
func (r *Releases) Learn(n *tables.NodeInfo, release string) { r.byCode.Store(codeKey(n), release) }

// Support returns what a node supports. One of an unknown release gets the features of the last
// one that declared nothing, and no version.
func (r *Releases) Support(n *tables.NodeInfo) Support {
	if s, ok := Declared(n); ok {
		return s
	}
	if r != nil {
		if release, ok := r.byCode.Load(codeKey(n)); ok {
			return OfRelease(release.(string))
		}
	}
	return Support{Features: OfRelease(Release4).Features}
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
