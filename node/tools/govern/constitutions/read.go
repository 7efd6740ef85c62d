package constitutions

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/governance/constitution"
	"concordat/ledger/base/foreign"
)

// folderFiles are the files of a constitution's folder, in the order of CCF's sandbox.sh.
var folderFiles = []string{"actions.js", "validate.js", "resolve.js", "apply.js"}

// Paths returns the files that words of a command line name, in order. A word is a file, a folder
// with CCF's four files, or several of those with commas between them. The warnings name other
// scripts in such a folder, which are not read.
func Paths(words ...string) (paths, warnings []string, err error) {
	for _, word := range words {
		names := []string{word}
		if _, err := os.Stat(word); err != nil {
			names = strings.Split(word, ",")
		}
		for _, name := range names {
			if info, err := os.Stat(name); err != nil || !info.IsDir() {
				paths = append(paths, name) // its reader reports one that is missing
				continue
			}
			for _, file := range folderFiles {
				path := filepath.Join(name, file)
				if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
					return nil, nil, fmt.Errorf("%w: a constitution's folder has %s; name other files one by one, with commas between them",
						err, strings.Join(folderFiles, ", "))
				}
				paths = append(paths, path)
			}
			warnings = append(warnings, warnOfOtherScripts(name, words)...)
		}
	}
	return paths, warnings, nil
}

func warnOfOtherScripts(folder string, words []string) (warnings []string) {
	entries, _ := foreign.ReadDir(folder) // its four files can be read without that
	for _, e := range entries {
		name := e.Name()
		isNamed := func(word string) bool { return strings.Contains(word, name) }
		if strings.HasSuffix(name, ".js") && !slices.Contains(folderFiles, name) &&
			!slices.ContainsFunc(words, isNamed) {
			warnings = append(warnings, fmt.Sprintf("%s is not read: if it belongs to the constitution, name it after the folder and a comma",
				filepath.Join(folder, name)))
		}
	}
	return warnings
}

// Read returns the files at these paths.
func Read(paths []string, read func(string) ([]byte, error)) ([]constitution.File, error) {
	var files []constitution.File
	for _, path := range paths {
		text, err := read(path)
		if err != nil {
			return nil, err
		}
		files = append(files, constitution.File{Name: path, Text: string(text)})
	}
	return files, nil
}
