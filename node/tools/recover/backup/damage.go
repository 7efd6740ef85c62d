// damage.go describes what a backup has lost, and keeps that in damage.json, so that runs and the
// gateway know what a verification found.

package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"concordat/ledger/base/escape"
)

// Damage is a file of a backup that is missing, or does not verify.
type Damage struct {
	// File is its name in the backup. Ledger files that are missing in a row have one name.
	File   string `json:"file"`
	Reason string `json:"reason"`
	// Cost says what is lost without it, and what to do if no other copy has it.
	Cost string `json:"cost"`
	// Unreadable: the store did not give out the file. It may be good.
	Unreadable bool `json:"unreadable,omitempty"`
	// Version is that of an object whose content is surely wrong.
	Version string `json:"version,omitempty"`
}

// String returns one line for a person.
func (d Damage) String() string { return escape.Line(d.File + ": " + d.Reason + "; " + d.Cost) }

func isOfFile(name string) func(Damage) bool {
	return func(d Damage) bool { return d.File == name }
}

// Costs of files, and what mends them.
const (
	metadataCost = "a recovery does not need it: run the backup, which writes it again"
	tailCost     = "a recovery ends with the last complete ledger file: run the backup, which copies the rest again"
	strayCost    = "nothing needs it: remove it"
	snapshotCost = "a recovery begins with another snapshot or the first entry: if no copy has it, remove it and run the backup again"
	modelCost    = "a recovered service lacks this model: remove the file and " + badModelAdvice
	repairAdvice = "repair the backup with `concordat backup verify PLACE --repair-from SOURCE`, from a node's address or the folder of a node, follower or backup"
)

var (
	errMissing = fmt.Errorf("%w: it is missing", ErrRefused)
	errStray   = fmt.Errorf("%w: somebody else wrote it into the backup", ErrRefused)
)

// damageError returns an error that names damaged files, nil if there are none. It is ErrRefused
// unless only the store failed.
func damageError(list []Damage) error {
	if len(list) == 0 {
		return nil
	}
	var text []string
	for _, d := range list[:min(len(list), maxFindings)] {
		text = append(text, d.String())
	}
	if more := len(list) - len(text); more > 0 {
		text = append(text, fmt.Sprintf("And %d more", more))
	}
	if slices.ContainsFunc(list, func(d Damage) bool { return strings.Contains(d.File, "/") }) {
		text = append(text, "If there is another copy, "+repairAdvice)
	}
	err := errors.New("the backup is damaged: " + strings.Join(text, ". "))
	if slices.ContainsFunc(list, func(d Damage) bool { return !d.Unreadable }) {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return err
}

// loadDamage returns what the last verification found.
func loadDamage(ctx context.Context, from Store) ([]Damage, error) {
	b, err := readSmallObject(ctx, from, damageName)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil && !errors.Is(err, ErrRefused) {
		return nil, err
	}
	return parseDamage(b), nil
}

// parseDamage decodes damage.json. If that is damaged itself, the list says so.
func parseDamage(b []byte) (list []Damage) {
	if json.Unmarshal(b, &list) != nil {
		return []Damage{{
			File: damageName, Reason: "it is no list of files", Cost: "backup verify writes it again",
		}}
	}
	return list
}

// saveDamage writes damage.json if it changes. So a backup that was always whole has none.
func saveDamage(ctx context.Context, to Store, list []Damage) error {
	known, err := loadDamage(ctx, to)
	if err != nil || slices.Equal(known, list) {
		return err
	}
	b, err := json.MarshalIndent(append([]Damage{}, list...), "", " ")
	if err != nil {
		return err
	}
	return to.Replace(ctx, damageName, append(b, '\n'))
}

// withoutDamaged leaves out the objects of a folder that are known to be wrong. One that was
// written since then stays.
func withoutDamaged(objects []Object, folder string, known []Damage) []Object {
	versions := map[string]string{}
	for _, d := range known {
		versions[d.File] = d.Version
	}
	return slices.DeleteFunc(objects, func(o Object) bool {
		return o.Version != "" && versions[folder+"/"+o.Name] == o.Version
	})
}

// loadKnownDamage returns the damage that a run cannot mend, and forgets the rest: the run writes
// the certificate, and looks for missing snapshots and models itself.
func (r *jobRun) loadKnownDamage(ctx context.Context) ([]Damage, error) {
	known, err := loadDamage(ctx, r.To)
	if err != nil || len(known) == 0 {
		return nil, err
	}
	stored, err := listVersions(ctx, r.To)
	if err != nil {
		return nil, err
	}
	known = slices.DeleteFunc(known, func(d Damage) bool {
		_, exists := stored[d.File]
		_, isChunk := parseCommittedName(path.Base(d.File))
		return !exists && !isChunk && d.File != damageName
	})
	return known, saveDamage(ctx, r.To, known)
}
