// watch.go decides when a folder that is being edited has an application to propose. It uses no
// clock: the caller checks at regular intervals.

package dev

import (
	"strings"

	"concordat/js-apps/bundle"
)

// How many polls a folder must stay unchanged. An editor or a compiler writes files one after
// another, and a compiler may empty its folder first. A readable application must stay unchanged
// for one poll, an unreadable one for several.
const (
	stablePolls = 1
	brokenPolls = 4
)

// Watcher compares the content of a folder with the deployed application.
//
// The folder's state is unhandled at first, and whenever its stamp changes. It is built after
// stablePolls polls with the same stamp and, if that fails, again after brokenPolls. Then it is
// handled until the stamp changes, so each state gives at most one Step.
type Watcher struct {
	stamp     func() string
	build     func() (*bundle.Bundle, error)
	deployed  *bundle.Bundle
	lastStamp string // the stamp of the last poll
	polls     int    // number of further polls with the same stamp
	unhandled bool   // the present stamp is not handled yet
	diverged  bool   // the folder differed from the deployed application when it was last handled
}

// Step is the action after a poll.
type Step struct {
	// Bundle is the one to propose. It is nil if the folder equals the deployed application again,
	// or with Err.
	Bundle *bundle.Bundle
	// Changes names the files that differ from the deployed application.
	Changes []string
	// Err is the reason why the folder has no valid application.
	Err error
}

// NewWatcher watches a folder. stamp is cheap and identifies its state. build reads it, once it is
// stable. deployed is the present application.
func NewWatcher(stamp func() string, build func() (*bundle.Bundle, error),
	deployed *bundle.Bundle) *Watcher {
	return &Watcher{
		stamp: stamp, build: build, deployed: deployed, lastStamp: stamp(), unhandled: true,
	}
}

// SetDeployed reports that a bundle is now the application. A refused bundle is not proposed again
// until it changes.
func (w *Watcher) SetDeployed(b *bundle.Bundle) { w.deployed, w.diverged = b, false }

// Poll checks whether the folder changed and is stable. It returns false when there is nothing to
// do.
func (w *Watcher) Poll() (Step, bool) {
	if now := w.stamp(); now != w.lastStamp {
		w.lastStamp, w.polls, w.unhandled = now, 0, true
		return Step{}, false
	}
	w.polls++
	if !w.unhandled || w.polls != stablePolls && w.polls != brokenPolls {
		return Step{}, false
	}
	b, err := w.build()
	if err != nil && w.polls < brokenPolls {
		return Step{}, false
	}
	wasDiverged := w.diverged
	w.unhandled = false
	switch {
	case err != nil:
		w.diverged = true
		return Step{Err: err}, true
	case b.Hash() == w.deployed.Hash():
		w.diverged = false
		return Step{}, wasDiverged
	}
	w.diverged = true
	return Step{Bundle: b, Changes: Changes(w.deployed, b)}, true
}

// Changes names the differences between two bundles, in order of name.
func Changes(old, now *bundle.Bundle) []string {
	var list []string
	if string(old.Metadata) != string(now.Metadata) {
		list = append(list, "app.json")
	}
	i, j := 0, 0 // both are sorted
	for i < len(old.Modules) || j < len(now.Modules) {
		switch compareModuleNames(old, now, i, j) {
		case -1:
			list = append(list, "removed "+old.Modules[i].Name)
			i++
		case 1:
			list = append(list, "new "+now.Modules[j].Name)
			j++
		default:
			if old.Modules[i].Module != now.Modules[j].Module {
				list = append(list, old.Modules[i].Name)
			}
			i, j = i+1, j+1
		}
	}
	return list
}

// compareModuleNames compares the names at two indexes; a finished list comes last.
func compareModuleNames(old, now *bundle.Bundle, i, j int) int {
	switch {
	case i == len(old.Modules):
		return 1
	case j == len(now.Modules):
		return -1
	}
	return strings.Compare(old.Modules[i].Name, now.Modules[j].Name)
}

// maxSummaryChanges is the number of changes named on one line.
const maxSummaryChanges = 5

// Summary returns the changes on one line.
func Summary(changes []string) string {
	if len(changes) <= maxSummaryChanges {
		return strings.Join(changes, ", ")
	}
	return strings.Join(changes[:maxSummaryChanges], ", ") + ", …"
}
