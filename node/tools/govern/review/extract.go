package review

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/foreign"
)

// Names of files, as in the folder of an application.
const (
	proposalFile     = "proposal.json"
	constitutionFile = "constitution.js"
	metadataFile     = "app.json"
	sourceFolder     = "src"
	// renamedFolder has the modules whose names cannot be those of files.
	renamedFolder = "renamed"
)

// maxPath bounds the name of a module that is used as a path, and with it the folders made for it.
const maxPath = 200

// File is a file that Extract wrote.
type File struct {
	Path string `json:"path"` // below the folder, with slashes
	// Module is the name of the module in it, if that could not be its path.
	Module *string `json:"module,omitempty"`
}

// Extract writes a proposal and the code that it leaves in force into a folder that is new or
// empty. No name in the proposal leads out of the folder, or replaces a file.
func Extract(dir string, text []byte) ([]File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	entries, err := foreign.ReadDir(dir)
	if err != nil || len(entries) > 0 {
		return nil, errors.Join(err, fmt.Errorf("%s must be empty: name a new folder", dir))
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	x, code := &fileExtractor{root: root}, ParseCode(text)
	err = x.createFile(File{Path: proposalFile}, string(text))
	if err == nil && code.Constitution != nil {
		err = x.createFile(File{Path: constitutionFile}, *code.Constitution)
	}
	if err == nil && code.App != nil && code.App.Modules != nil {
		err = x.writeApp(code.App)
	}
	return x.files, err
}

type fileExtractor struct {
	root  *os.Root
	files []File
}

func (x *fileExtractor) writeApp(a *App) error {
	if err := x.createFile(File{Path: metadataFile}, indentJSON(a.Metadata)); err != nil {
		return err
	}
	for i, name := range slices.Sorted(maps.Keys(a.Modules)) {
		// The file system may refuse a name, or take it for that of another file or a folder.
		if isSafePath(name) && x.createFile(File{Path: sourceFolder + "/" + name},
			a.Modules[name]) == nil {
			continue
		}
		renamed := File{Path: fmt.Sprintf("%s/%d.js", renamedFolder, i+1), Module: &name}
		if err := x.createFile(renamed, a.Modules[name]); err != nil {
			return err
		}
	}
	return nil
}

// isSafePath reports whether a name is a path that listings show as it is. Hidden files do not
// count: they would not be read, and editors and git take their settings from them.
func isSafePath(name string) bool {
	odd := func(part string) bool { return part == "" || part[0] == '.' }
	return len(name) <= maxPath && filepath.IsLocal(name) && escape.Exact(name) == name &&
		!strings.ContainsAny(name, `\:`) && !slices.ContainsFunc(strings.Split(name, "/"), odd)
}

// createFile creates a file that does not exist yet.
func (x *fileExtractor) createFile(file File, content string) error {
	if err := x.root.MkdirAll(path.Dir(file.Path), 0o755); err != nil {
		return err
	}
	f, err := x.root.OpenFile(file.Path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Close()); err == nil {
		x.files = append(x.files, file)
	}
	return err
}
