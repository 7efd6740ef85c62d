// Package scaffold writes a new application into a folder: a small one with a test, which
// `concordat dev` runs. The files are those below templates, without their suffix, and the
// declarations of package jsapps.
package scaffold

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	jsapps "concordat/js-apps"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/develop/appfolder"
)

//go:embed all:templates
var templates embed.FS

// maxTemplate bounds one of them, in bytes.
const maxTemplate = 64 << 10

// Language is that of an application, and the folder of its templates.
type Language string

// The languages.
const (
	JavaScript Language = "javascript"
	TypeScript Language = "typescript"
	Go         Language = "go"
)

// App is an application to write.
type App struct {
	Name     string
	Language Language
	// Source is where one in Go finds the module concordat: the result of FindSource.
	Source string
	// HasLibrary lets one in JavaScript or TypeScript use the app library.
	HasLibrary bool
}

// A name needs no quotes as a folder, a program, a module, or in a command line.
var namePattern = regexp.MustCompile(`^[a-z][a-z0-9]*([-_][a-z0-9]+)*$`)

const maxNameLength = 40

// ValidateName refuses what is not a plain name.
func ValidateName(name string) error {
	if len(name) > maxNameLength || !namePattern.MatchString(name) {
		return fmt.Errorf("name %q: want up to %d lower-case letters and digits, a letter first, with - or _ between words, as in my-app",
			name, maxNameLength)
	}
	return nil
}

// Write makes the application's folder in parent, and returns the names of the files in it. The
// folder must not exist. After an error nothing is left of it.
func (a App) Write(parent string) (files []string, err error) {
	if err := ValidateName(a.Name); err != nil {
		return nil, err
	}
	dir := filepath.Join(parent, a.Name)
	if err := os.Mkdir(dir, 0o777); errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s exists already: choose another name, or another folder", dir)
	} else if err != nil {
		return nil, err
	}
	if files, err = a.writeFiles(dir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return files, nil
}

func (a App) writeFiles(dir string) (files []string, err error) {
	chosen := a.listTemplates()
	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		files = append(files, name)
		err = cmp.Or(err, a.writeFile(filepath.Join(dir, name), templates, chosen[name]))
	}
	if err != nil || a.Language == Go {
		return files, err
	}
	types, err := writeTypes(dir)
	if files = append(files, types...); err != nil || !a.HasLibrary {
		return files, err
	}
	u, err := appfolder.UpdateLibrary(dir)
	if err != nil {
		return nil, err
	}
	folder, _ := filepath.Rel(dir, u.Folder) // it is below that
	return append(files, filepath.ToSlash(folder)+"/"), nil
}

// listTemplates returns the template of each file. An app with the library shares only the files of
// npm and Git with one without it.
func (a App) listTemplates() map[string]string {
	chosen := map[string]string{}
	add := func(root string) {
		_ = fs.WalkDir(templates, root, func(template string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				chosen[strings.TrimSuffix(strings.TrimPrefix(template, root+"/"), ".tmpl")] = template
			}
			return err // embedded files cannot fail
		})
	}
	if add(path.Join("templates", string(a.Language))); a.HasLibrary {
		maps.DeleteFunc(chosen, func(name, _ string) bool {
			return name == "app.json" || path.Dir(name) == "src" || path.Dir(name) == "ts"
		})
		add(path.Join("templates", "library", string(a.Language)))
	}
	return chosen
}

func writeTypes(dir string) (files []string, err error) {
	err = fs.WalkDir(jsapps.Types, ".", func(source string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		files = append(files, path.Join("types", d.Name()))
		return App{}.writeFile(filepath.Join(dir, "types", d.Name()), jsapps.Types, source)
	})
	return files, err
}

// RenewTypes replaces the declarations that Write has given an app. It leaves an app without them.
func RenewTypes(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "types", "concordat.d.ts")); err != nil {
		return nil
	}
	_, err := writeTypes(dir)
	return err
}

func (a App) writeFile(name string, from fs.FS, template string) error {
	f, err := from.Open(template)
	if err != nil {
		return err
	}
	defer f.Close()
	text, err := textfile.ReadAllBounded(f, template, maxTemplate)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
		return err
	}
	filled := strings.NewReplacer("{{name}}", a.Name, "{{source}}", a.Source).Replace(string(text))
	return os.WriteFile(name, []byte(filled), 0o666)
}

// Steps are the command lines that follow Write.
type Steps struct {
	// Needs names the tools that they use.
	Needs string `json:"needs"`
	// Run builds and tests the application. The last line runs it.
	Run []string `json:"run"`
	// Try calls it, from another terminal.
	Try []string `json:"try"`
}

// Steps returns what to do next. program is the name of concordat's executable.
func (a App) Steps(program string) Steps {
	enter := "cd " + a.Name
	s := Steps{Needs: "Node.js 26 or newer"}
	switch a.Language {
	case JavaScript:
		s.Needs += ", for the types only"
		s.Run = []string{enter, "npm install", program + " app test", program + " dev ."}
	case TypeScript:
		s.Run = []string{enter, "npm install", "npm test", program + " dev ."}
	case Go:
		program, s.Needs = "bin/"+a.Name, "Go 1.27 or newer"
		s.Run = []string{
			enter, "go get", "go test -trimpath", "go build -trimpath -o " + program, program + " dev",
		}
	}
	call := program + " call /app/notes/1 --as user0"
	s.Try = []string{call + ` --method PUT --data '{"text":"pay the rent"}'`, call}
	return s
}
