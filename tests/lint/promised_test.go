package lint

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
)

const promisedFile = "testdata/promised.txt"

const promisedHead = `# What the Go packages that docs/STABILITY.md promises export. A removed or changed line may break
# a user's program, and then needs an upgrade step.
# Write it again with: go test ./tests/lint -run TestPromisedNamesAreListed -update
`

// partlyPromised has the packages of which docs/STABILITY.md promises only some names.
var partlyPromised = map[string]*regexp.Regexp{
	"node/attest":      regexp.MustCompile(`^(Registry|Format[A-Z]\w*)$`),
	"node/attest/dcap": regexp.MustCompile(`^(New|Options)$`),
	"node/attest/snp":  regexp.MustCompile(`^Verifier$`),
	"js-apps/api":      regexp.MustCompile(`^(Caller|JWT|State)$`),
}

func TestPromisedNamesAreListed(t *testing.T) {
	want := promisedHead
	for _, p := range importPackages(t, promisedPackages(t)) {
		want += "\n" + strings.Join(describePackage(p), "\n") + "\n"
	}
	if *update {
		fixture.Write(t, promisedFile, want)
	}
	if listed := string(fixture.File(t, promisedFile)); listed != want {
		t.Errorf("%s is stale: if that is meant, run this test with -update\ngone:\n%snew:\n%s",
			promisedFile, linesOnlyIn(listed, want), linesOnlyIn(want, listed))
	}
}

func linesOnlyIn(text, other string) (only string) {
	for line := range strings.Lines(text) {
		if !strings.Contains("\n"+other, "\n"+line) {
			only += line
		}
	}
	return only
}

// promisedPackages returns the folders that docs/STABILITY.md names.
func promisedPackages(t *testing.T) []string {
	const page = "docs/STABILITY.md"
	cell := firstMatch(t, page, `^\| Go packages (.*?) \|`)
	folders := strings.Split(strings.ReplaceAll(cell, "`", ""), ", ")
	for folder := range partlyPromised {
		fixture.Contains(t, fixture.File(t, fixture.Root(t), page), "`"+folder+"`")
	}
	return slices.Sorted(slices.Values(slices.AppendSeq(folders, maps.Keys(partlyPromised))))
}

// importPackages reads the files in which the compiler says what each package exports.
func importPackages(t *testing.T, folders []string) (imported []*types.Package) {
	list := engine.Go(t, fixture.Root(t), "list", "-export", "-deps", "-f={{.ImportPath}} {{.Export}}")
	for _, folder := range folders {
		list.Args = append(list.Args, "./"+folder)
	}
	list.Stderr = t.Output()
	files := map[string]string{}
	for line := range strings.Lines(string(fixture.Must(list.Output())(t, "go list"))) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc",
		func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	for _, folder := range folders {
		imported = append(imported, fixture.Must(from.Import(module+folder))(t))
	}
	return imported
}

// describePackage returns a line for each promised name. Types of other packages are only named,
// and without their folders, which may move.
func describePackage(p *types.Package) []string {
	lines, only := []string{"package " + p.Path()}, partlyPromised[strings.TrimPrefix(p.Path(), module)]
	for _, name := range p.Scope().Names() {
		if !token.IsExported(name) || only != nil && !only.MatchString(name) {
			continue
		}
		if o, isType := p.Scope().Lookup(name).(*types.TypeName); isType {
			lines = append(lines, describeType(o)...)
		} else {
			lines = append(lines, types.ObjectString(p.Scope().Lookup(name), (*types.Package).Name))
		}
	}
	return lines
}

// describeType returns a line for a type, and one for each exported field and method. An alias has
// those of the type that it stands for.
func describeType(o *types.TypeName) []string {
	text := func(t types.Type) string { return types.TypeString(t, (*types.Package).Name) }
	name, kind := text(o.Type()), text(o.Type().Underlying())
	var members []string
	receiver := types.Type(types.NewPointer(o.Type()))
	switch u := o.Type().Underlying().(type) {
	case *types.Interface:
		kind, receiver = "interface", o.Type()
	case *types.Struct:
		kind = "struct"
		for f := range u.Fields() {
			if f.Exported() {
				members = append(members, fmt.Sprintf("field %s.%s %s", name, f.Name(), text(f.Type())))
			}
		}
	}
	for m := range types.NewMethodSet(receiver).Methods() {
		if m.Obj().Exported() {
			signature := strings.TrimPrefix(text(m.Type()), "func")
			members = append(members, fmt.Sprintf("method %s.%s%s", name, m.Obj().Name(), signature))
		}
	}
	if o.IsAlias() {
		kind = "= " + text(types.Unalias(o.Type()))
	}
	return append([]string{"type " + name + " " + kind}, members...)
}
