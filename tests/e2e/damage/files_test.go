//go:build integration

package damage

import (
	"bytes"
	"cmp"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// kind is a kind of file. Its pattern matches a path in an organisation's folder, or in the root.
type kind struct {
	name, pattern string
	traits        trait
}

type trait int

const (
	// recovers marks what a recovery by hand reads.
	recovers trait = 1 << iota
	// lasts marks what never changes, so that damage stays until it is found.
	lasts
	// ordered marks kinds whose first, last and other files each get their cases.
	ordered
)

const (
	completeFile = `ledger_\d+-\d+\.committed`
	openFile     = `ledger_\d+(-\d+)?`
	snapshotFile = `snapshot_\d+_\d+\.committed`
	keyringFile  = `keyring/keyring_[\w.-]+`
)

var kinds = []kind{
	{"node-ledger", `node/ledger/` + completeFile, recovers | lasts | ordered},
	{"node-open-ledger", `node/ledger/` + openFile, recovers},
	{"node-set-aside", `node/(ledger|snapshots)/(set-aside/.*|.*\.(ignored|unusable))`, 0},
	{"node-seats", `node/ledger/seats\.txt`, 0},
	{"node-snapshot", `node/snapshots/` + snapshotFile, recovers | lasts | ordered},
	{"node-model", `node/models/[0-9a-f-]+\.sealed`, recovers | lasts},
	{"node-keyring", `node/` + keyringFile, recovers | lasts},
	{"node-sealed-secret", `node/sealed/\d+\.sealed\.json`, ordered},
	{"node-sealing-key", `node/virtual_sealing\.key`, 0},
	{"node-state", `node/state/(spill|index|private)/(LOCK|\d+\.sst)`, 0},
	{"node-config", `node/config\.json`, 0},
	{"node-instruction", `node/instruction`, 0},
	{"node-rejoin", `node/rejoin\.json`, 0},
	{"node-constitution", `node/constitution\.js`, 0},
	{"node-founder", `node/members/\w+/(data\.json|\w+\.pem)`, 0},
	{"node-operator-cert", `node/operator_cert\.pem`, 0},
	{"node-operator-key", `node/operator_privk\.pem`, 0},
	{"node-service-cert", `node/service_cert\.pem`, 0},
	{"node-output", `node/(node\.pid|nodecert\.pem|join_proposal\.json)`, 0},

	{"follower-ledger", `follower/ledger/` + completeFile, recovers | lasts | ordered},
	{"follower-open-ledger", `follower/ledger/` + openFile, recovers},
	{"follower-keyring", `follower/` + keyringFile, recovers | lasts},
	{"follower-aside", `follower/aside/.*`, 0},
	{"follower-index", `follower/follow/index`, 0},
	{"follower-lock", `follower/follow/lock`, 0},
	{"follower-notes", `follower/follow/notes`, 0},
	{"follower-state", `follower/follow/state`, 0},
	{"follower-root", `follower/memory/root\.json`, recovers},
	{"follower-status", `follower/memory/status\.json`, 0},
	{"follower-service-cert", `follower/service_cert\.pem`, recovers},
	{"follower-key", `follower\.key`, 0},

	{"backup-ledger", `backup/ledger/` + completeFile, recovers | lasts | ordered},
	{"backup-snapshot", `backup/snapshots/` + snapshotFile, recovers | lasts | ordered},
	{"backup-model", `backup/models/[0-9a-f-]+\.sealed`, recovers | lasts},
	{"backup-keyring", `backup/` + keyringFile, recovers | lasts},
	{"backup-tail", `backup/(ledger\.tail|snapshot\.waiting)`, 0},
	{"backup-lock", `backup/backup\.lock`, 0},
	{"backup-state", `backup/backup\.json`, recovers},
	{"backup-service-cert", `backup/service_cert\.pem`, recovers},
}

// file is one that the sweep may damage.
type file struct {
	kind
	owner int    // the number of the organisation; Alice's for the backup
	path  string // below the root
}

func (f file) is(t trait) bool { return f.traits&t != 0 }

func (f file) isKeyring() bool { return strings.HasSuffix(f.name, "-keyring") }

// folder returns "node", "follower" or "backup".
func (f file) folder() string { return f.name[:strings.Index(f.name, "-")] }

var number = regexp.MustCompile(`\d+`)

// seqnos returns the first two numbers in the file's name, 0 for those that it lacks.
func (f file) seqnos() (first, last ledger.Seqno) {
	texts := append(number.FindAllString(filepath.Base(f.path), 2), "0", "0")
	first, _ = strconv.ParseUint(texts[0], 10, 64)
	last, _ = strconv.ParseUint(texts[1], 10, 64)
	return first, last
}

// checkTableOfFiles compares the table in OPERATE.md with the nodes of the founder and a joiner.
func checkTableOfFiles(t *testing.T, root string) {
	_, table, _ := strings.Cut(string(fixture.File(t, fixture.Root(t), "docs/OPERATE.md")),
		"| back it up? |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	found := []string{"join_proposal.json"} // a joiner that gets its seat at once writes none
	for row := range strings.Lines(table) {
		listed = append(listed, regexp.MustCompile(`[\w.]+`).FindAllString(strings.Split(row, "|")[1], -1)...)
	}
	for _, path := range walk(t, root, "alice/node", "bob/node") {
		found = append(found, strings.Split(path, "/")[2])
	}
	slices.Sort(listed)
	slices.Sort(found)
	fixture.SlicesEqual(t, listed, slices.Compact(found), "the files in docs/OPERATE.md")
}

// findFiles walks the folders of the founder, of a joiner and of the backup. It returns their files
// in groups, of each of which one stands for all.
func findFiles(t *testing.T, root string) map[string][]file {
	checkTableOfFiles(t, root)
	groups := map[string][]file{}
	for owner, folders := range [][]string{
		{"alice/node", "alice/follower", "alice/follower.key", "backup"},
		{"bob/node", "bob/follower", "bob/follower.key"},
	} {
		byKind := map[string][]file{}
		for _, path := range walk(t, root, folders...) {
			i := slices.IndexFunc(kinds, func(k kind) bool {
				return regexp.MustCompile(`^(alice/|bob/)?` + k.pattern + `$`).MatchString(path)
			})
			if i < 0 {
				t.Errorf("%s is of no known kind: add it to kinds, and run make damage", path)
				continue
			}
			byKind[kinds[i].name] = append(byKind[kinds[i].name], file{kinds[i], owner, path})
		}
		for name, files := range byKind {
			slices.SortStableFunc(files, func(a, b file) int {
				x, _ := a.seqnos()
				y, _ := b.seqnos()
				return cmp.Compare(x, y)
			})
			for i, f := range files {
				group := name + position(f, i, len(files))
				groups[group] = append(groups[group], f)
			}
		}
	}
	return groups
}

func position(f file, i, count int) string {
	switch {
	case !f.is(ordered):
		return ""
	case i == count-1:
		return "-last"
	case i == 0:
		return "-first"
	case i == 1:
		return "-second"
	}
	return "-middle"
}

// walk returns the paths of all files in some folders, from the root on.
func walk(t *testing.T, root string, folders ...string) (paths []string) {
	for _, folder := range folders {
		fixture.Check(t, fs.WalkDir(os.DirFS(root), folder,
			func(path string, entry fs.DirEntry, err error) error {
				if err == nil && !entry.IsDir() {
					paths = append(paths, path)
				}
				return err
			}))
	}
	return paths
}

// harms are what happens to a file. None turns an address in it into another valid one.
var harms = []string{"remove", "cut", "flip"}

// inflict damages a file, and returns what is left of it: nil if it is removed.
func inflict(t *testing.T, harm, path string, r *rand.Rand) []byte {
	if harm == "remove" {
		fixture.Check(t, os.Remove(path))
		return nil
	}
	content := fixture.File(t, path)
	at := int(r.Float64() * float64(len(content)))
	t.Logf("at byte %d of %d", at, len(content))
	if harm == "cut" {
		content = content[:len(bytes.TrimRight(content[:at], "0123456789.:"))]
	} else {
		content[at] ^= 0xff
	}
	fixture.Check(t, os.Chmod(path, 0o600))
	fixture.Check(t, os.WriteFile(path, content, 0o600))
	return content
}

// overlaps reports whether this is a ledger file with one of the transactions from..to.
func (f file) overlaps(from, to ledger.Seqno) bool {
	first, last := f.seqnos()
	return strings.HasSuffix(f.name, "-ledger") && first <= to && (last == 0 || from <= last)
}
