// Package constitution holds the default constitution: the rules of a new service, unless its
// configuration names other files.
//
// A constitution is one ECMAScript module made of files joined in order. It exports validate, apply
// and resolve. Names and arguments of the actions are those of CCF 7, so that members' tools work.
// The text is Concordat's own.
package constitution

import (
	_ "embed"
	"strconv"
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
	}
}

// HasMajorityRule reports whether a constitution has this version's resolve, for which all members'
// votes weigh the same, and names no other: this one might be a comment, or be replaced later.
func HasMajorityRule(text string) bool {
	before, after, found := strings.Cut(text, strings.TrimSpace(resolve))
	return found && !strings.Contains(before, "resolve") && !strings.Contains(after, "resolve")
}

// addOn is a file that can follow any constitution.
type addOn struct {
	text    string
	actions []string
}

var addOns = []addOn{
	{replacement, []string{"set_node_replacement", "remove_node_replacement"}},
	{renewal, []string{"set_certificate_renewal", "remove_certificate_renewal"}},
	{models, []string{"set_model", "remove_model"}},
	{roots, []string{"set_root_recording", "remove_root_recording"}},
	{recovery, []string{
		"set_recovery_approval", "remove_recovery_approval",
		"set_certificate_authority", "remove_certificate_authority",
	}},
	{builtin, []string{"set_builtin_app", "remove_builtin_app", "set_scitt_configuration"}},
	{organisations, []string{"admit_organisation", "expel_organisation"}},
	{upgrade, []string{"set_code_upgrade", "remove_code_upgrade"}},
	{moves, []string{"move_node", "cancel_node_move"}},
	{accounts, []string{"renew_user"}},
	{followers, []string{"set_follower_keys", "remove_follower_keys"}},
	{authorities, []string{"set_organisation_authority", "remove_organisation_authority"}},
	{rotation, []string{"rotate_organisation_keys"}},
	{former, []string{"allow_revoked_keys", "record_former_member"}},
	{disclosures, []string{"set_disclosure", "remove_disclosure"}},
	{erasure, []string{"set_erasure", "accept_keyring_loss"}},
	{postQuantum, []string{"set_post_quantum"}},
	{readers, []string{"set_closed_service", "remove_closed_service", "set_reader", "remove_reader"}},
}

func (a *addOn) isIncludedIn(constitution string) bool {
	return HasAction(constitution, a.actions[0])
}

// HasAction reports whether a constitution names an action. Only a preview proves that it runs.
func HasAction(text, name string) bool { return strings.Contains(text, strconv.Quote(name)) }

// The line by which the first models.js differs from today's.
const (
	oldExecutors = `const EXECUTORS = ["concordat-onnx/1"];`
	executors    = `const EXECUTORS = ["concordat-onnx/2", "concordat-onnx/1"];`
)

// Missing returns the actions that Upgrade adds to a service's constitution.
func Missing(text string) (actions []string) {
	for _, a := range addOns {
		if !a.isIncludedIn(text) {
			actions = append(actions, a.actions...)
		}
	}
	if strings.Contains(text, oldExecutors) {
		actions = append(actions, "set_model for concordat-onnx/2")
	}
	return actions
}

// Upgrade returns a service's constitution with today's text for each file of a release in it, and
// with the actions that it lacks. An edited file stays, but its set_model gets the newest executor.
// The default of a release becomes today's default.
func Upgrade(text string) string {
	found := findFiles(text)
	if found.isDefault {
		return Join(append(Files(), found.extras...))
	}
	text = found.replaced
	text = strings.ReplaceAll(text, oldExecutors, executors)
	for _, a := range addOns {
		if !a.isIncludedIn(text) {
			text = strings.TrimRight(text, "\n") + "\n" + a.text
		}
	}
	return text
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
