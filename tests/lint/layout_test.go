package lint

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// maxFolders bounds the folders side by side in node, and in each folder below it.
const maxFolders = 12

// commandsFolder has one folder for each command, so it has as many as there are commands.
const commandsFolder = "node/tools/cli"

func TestNoFolderOfTheNodeIsCrowded(t *testing.T) {
	fixture.SlicesEqual(t, crowdedFolders(packageFolders(t)), nil,
		"group their folders, as ARCHITECTURE.md describes")

	var many []string
	for i := range maxFolders + 1 {
		many = append(many, path.Join("node/tools", fmt.Sprint("group", i), "package"))
	}
	fixture.SlicesEqual(t, crowdedFolders(many), []string{"node/tools"})
	fixture.SlicesEqual(t, crowdedFolders(many[1:]), nil)
}

func packageFolders(t *testing.T) (folders []string) {
	for _, p := range packages(t) {
		folders = append(folders, strings.TrimPrefix(p.ImportPath, module))
	}
	return folders
}

func crowdedFolders(folders []string) (crowded []string) {
	children := map[string][]string{}
	for _, folder := range folders {
		for ; strings.HasPrefix(folder, "node/"); folder = path.Dir(folder) {
			if parent := path.Dir(folder); !slices.Contains(children[parent], folder) {
				children[parent] = append(children[parent], folder)
			}
		}
	}
	for _, parent := range slices.Sorted(maps.Keys(children)) {
		if len(children[parent]) > maxFolders && parent != commandsFolder {
			crowded = append(crowded, parent)
		}
	}
	return crowded
}

// Two packages with one name need an alias wherever they meet, and a reader cannot tell which one
// a line means. Folders of tests that nothing imports may have the name of what they test.
func TestPackagesHaveNamesOfTheirOwn(t *testing.T) {
	imported := outputLines(t, "go", "list", "-tags=integration", "-f",
		`{{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}`, "./...")
	var folders []string
	for name := range strings.FieldsSeq(strings.Join(imported, " ")) {
		if folder, isOurs := strings.CutPrefix(name, module); isOurs {
			folders = append(folders, folder)
		}
	}
	fixture.Equal(t, slices.Contains(folders, "ledger/kv"), true)
	fixture.SlicesEqual(t, namesakes(folders), nil, "rename one of each pair")

	fixture.SlicesEqual(t, namesakes([]string{
		"ledger/kv", "ledger/kv", path.Join("node", "kv"), "node/tools/follow", commandsFolder + "/follow",
	}), []string{"ledger/kv and " + path.Join("node", "kv")})
}

// namesakes returns the pairs of packages that share a name. A command may have the name of the
// package that does its work.
func namesakes(folders []string) (pairs []string) {
	first := map[string]string{}
	for _, folder := range slices.Compact(slices.Sorted(slices.Values(folders))) {
		name := path.Base(folder)
		switch {
		case path.Dir(folder) == commandsFolder:
		case first[name] != "":
			pairs = append(pairs, first[name]+" and "+folder)
		default:
			first[name] = folder
		}
	}
	return pairs
}
