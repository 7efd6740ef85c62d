// Package constitution holds the default constitution: the rules of a new service, unless its
// configuration names other files.
//
// A constitution is one ECMAScript module made of files joined in order. It exports validate, apply
// and resolve. Names and arguments of the actions are those of CCF 7, so that members' tools work.
// The text is Concordat's own.
package constitution

import (
	_ "embed"
	"strings"
)

// File is one part of a constitution.
type File struct {
	Name, Text string
}

var (
	//go:embed js/validate.js
	validate string
	//go:embed js/apply.js
	apply string
	//go:embed js/resolve.js
	resolve string
	//go:embed js/actions.js
	actions string
	//go:embed js/replacement.js
	replacement string
	//go:embed js/renewal.js
	renewal string
	//go:embed js/models.js
	models string
	//go:embed js/roots.js
	roots string
	//go:embed js/recovery.js
	recovery string
	//go:embed js/followers.js
	followers string
	//go:embed js/builtin.js
	builtin string
	//go:embed js/organisations.js
	organisations string
	//go:embed js/upgrade.js
	upgrade string
	//go:embed js/accounts.js
	accounts string
	//go:embed js/virtual.js
	virtual string
	//go:embed js/moves.js
	moves string
	//go:embed js/rotation.js
	rotation string
	//go:embed js/former.js
	former string
	//go:embed js/disclosures.js
	disclosures string
	//go:embed js/authorities.js
	authorities string
	//go:embed js/erasure.js
	erasure string
	//go:embed js/readers.js
	readers string
	//go:embed js/postquantum.js
	postQuantum string
	//go:embed js/recoverykey.js
	recoveryKey string
	//go:embed js/roles.js
	roles string
)

// Files returns the default constitution in order, without the actions that trust nodes of the
// virtual platform.
func Files() []File {
	return []File{
		{"validate.js", validate}, {"apply.js", apply}, {"resolve.js", resolve},
		{"actions.js", actions}, {"replacement.js", replacement}, {"renewal.js", renewal},
		{"models.js", models}, {"roots.js", roots}, {"recovery.js", recovery},
		{"builtin.js", builtin},
		{"organisations.js", organisations},
		{"upgrade.js", upgrade},
		{"moves.js", moves},
		{"accounts.js", accounts},
		{"followers.js", followers},
		{"authorities.js", authorities},
		{"rotation.js", rotation},
		{"former.js", former},
		{"disclosures.js", disclosures},
		{"erasure.js", erasure},
		{"postquantum.js", postQuantum},
		{"readers.js", readers},
		{"recoverykey.js", recoveryKey},
	}
}

// HasMajorityRule reports whether a constitution has this version's resolve, for which all members'
// votes weigh the same, and names no other: this one might be a comment, or be replaced later.
func HasMajorityRule(text string) bool {
	before, after, found := strings.Cut(text, strings.TrimSpace(resolve))
	return found && !strings.Contains(before, "resolve") && !strings.Contains(after, "resolve")
}

// The line by which the first models.js differs from today's.
const (
	oldExecutors = `const EXECUTORS = ["concordat-onnx/1"];`
	executors    = `const EXECUTORS = ["concordat-onnx/2", "concordat-onnx/1"];`
)

// Renew returns a service's constitution with today's text for each file of a release in it. An
// edited file stays, but its set_model gets the newest executor. The default of a release becomes
// today's default.
func Renew(text string) string {
	found := findFiles(text)
	if found.isDefault {
		return Join(append(Files(), found.extras...))
	}
	return strings.ReplaceAll(found.replaced, oldExecutors, executors)
}

// Virtual returns the file that adds those actions. It must be the last one.
func Virtual() File { return File{"virtual.js", virtual} }

// Roles returns the file that adds set_role_definition. Services need it if their application gives
// its users roles. It comes after the actions.
func Roles() File { return File{"roles.js", roles} }

// Join makes one constitution of its files, as the start command does: in order, with one line end
// between them.
func Join(files []File) string {
	texts := make([]string, len(files))
	for i, f := range files {
		texts[i] = f.Text
	}
	return strings.Join(texts, "\n")
}

// Default returns the default constitution.
func Default() string { return Join(Files()) }

// Development returns the default constitution with the actions for virtual nodes.
func Development() string { return Join(append(Files(), Virtual())) }
