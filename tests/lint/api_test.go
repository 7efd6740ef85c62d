package lint

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
)

// built lists the packages that other people's programs are built with.
var built = []string{
	"node/app", "node/custom", "node/client", "node/attest/pin", "ledger", "ledger/receipt",
	"ledger/audit", "ledger/scitt", "js-apps/apptest", "node/app/apptest", "ledger/proof",
	"ledger/answer", "node/client/attested",
}

// builtIn returns those of built that a revision has.
func builtIn(root string) []string {
	return slices.DeleteFunc(slices.Clone(built), func(path string) bool {
		_, err := os.Stat(filepath.Join(root, path))
		return err != nil
	})
}

// written lists the names of other packages that such programs have to write themselves.
var written = map[string][]string{
	"node/attest":      {"Registry", "FormatSGX", "FormatSNP", "FormatTDX", "FormatVirtual"},
	"node/attest/dcap": {"New", "Options"},
	"node/attest/snp":  {"Verifier"},
	"js-apps/api":      {"Caller", "JWT", "State"},
}

// accessors hand out or take the node's own types. They stay, but since 0.5.0 the list takes no
// name that only they reach.
var accessors = []string{
	"app.Build", "app.App.Dynamic", "app.App.Host", "app.Builtin.Native", "app.Ctx.Frontend",
	"apptest.App.Begin", "custom.Registry.Document", "custom.Registry.Routes",
}

// frozenBehindAccessors is the number of such names that releases up to 0.4.0 put on the list.
const frozenBehindAccessors = 600

const apiFile = "testdata/api.txt"

const inDCAP = "the type is the same, and has been in package dcap since the second release"

const heirIsAlias = "Heir is an alias of Successor"

// changed lists what is not as it was, and why programs compile all the same.
var changed = map[string]string{
	"method pin.Pin.Add(*attest.Claims)": "it has an error to return now, which calls of then ignore",
	`field client.Preview.Warnings []struct{Code string "json:\"code\""; Text string "json:\"text\""}`: "the elements have a name and a member more now",
	"field dcap.Options.Root pck.Root": inDCAP, "field dcap.Policy.Statuses []tcb.Status": inDCAP,
	"type pck.Root [32]byte": inDCAP, "type tcb.Status string": inDCAP,
	"type witness.Heir struct": heirIsAlias,
	"method witness.Root.Missing(*witness.Heir, merkle.Edges) (*witness.Gap, error)":          heirIsAlias,
	"method witness.Heir.Candidate(string, *witness.Root, merkle.Edges) (*witness.Candidate)": heirIsAlias,
	"method witness.Heir.VotedCheckpoint(string) (witness.Checkpoint)":                        heirIsAlias,
}

// notPromised matches what has changed in packages that docs/STABILITY.md does not name. The
// listing reaches it through other types, but only the follower and the node call it.
var notPromised = regexp.MustCompile(`^field witness\.Successor\.|` +
	`^method (witness\.Memory\.DecideApproval|archive\.Archive\.Offload|index\.Index\.Await)\(`)

// What is exported by the packages that others build on, and by the types that they need for it, is
// still there as it was. Names may be added.
func TestReleasedAPIIsUnchanged(t *testing.T) {
	released := strings.Split(strings.TrimSpace(string(fixture.File(t, apiFile))), "\n")
	now := exports(t, fixture.Root(t), nil)
	if len(released) < 100 {
		t.Errorf("%s has %d lines only", apiFile, len(released))
	}
	for _, line := range released {
		if !now[line] && changed[line] == "" && !notPromised.MatchString(line) {
			t.Errorf("no longer there as it was: %s", line)
		}
	}
}

func TestThePromisedPackagesAreTheCheckedOnes(t *testing.T) {
	page := fixture.File(t, filepath.Join(fixture.Root(t), "docs/STABILITY.md"))
	_, row, _ := strings.Cut(string(page), "| Go packages ")
	cell, _, _ := strings.Cut(row, " |")
	promised := strings.Split(strings.ReplaceAll(cell, "`", ""), ", ")
	if !slices.Equal(slices.Sorted(slices.Values(promised)), slices.Sorted(slices.Values(built))) {
		t.Errorf("docs/STABILITY.md promises the packages %q, but built lists %q", promised, built)
	}
}

func TestAccessorsFreezeNoFurtherNames(t *testing.T) {
	all, direct := exports(t, fixture.Root(t), nil), exports(t, fixture.Root(t), accessors)
	count := 0
	for line := range strings.SplitSeq(string(fixture.File(t, apiFile)), "\n") {
		if all[line] && !direct[line] {
			count++
		}
	}
	if count == 0 || count > frozenBehindAccessors {
		t.Errorf("%s has %d names that only accessors reach, want 1 to %d", apiFile, count,
			frozenBehindAccessors)
	}
}

// exports lists what the packages export, a name a line. Packages have their names there,
// not their folders, since a package that signatures only mention may move.
// It does not follow the signatures of the functions and methods in opaque.
func exports(t *testing.T, root string, opaque []string) map[string]bool {
	t.Helper()
	files := compiled(t, root)
	from := importer.ForCompiler(token.NewFileSet(),
		"gc", func(path string) (io.ReadCloser, error) {
			return os.Open(files[path])
		})
	l := &listing{lines: map[string]bool{}, seen: map[*types.TypeName]bool{}, opaque: opaque}
	for _, path := range builtIn(root) {
		p := fixture.Must(from.Import(module + path))(t)
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				l.object(o)
			}
		}
	}
	for path, names := range written {
		p := fixture.Must(from.Import(module + path))(t)
		for _, name := range names {
			if o := p.Scope().Lookup(name); o != nil { // the first release lacks some
				l.object(o)
			}
		}
	}
	return l.lines
}

// compiled are the files in which the compiler says what each package exports.
func compiled(t *testing.T, root string) map[string]string {
	t.Helper()
	cmd := engine.Go(t, root, "list", "-export", "-deps", "-json=ImportPath,Export")
	for _, path := range slices.AppendSeq(builtIn(root), maps.Keys(written)) {
		cmd.Args = append(cmd.Args, "./"+path)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v: %s", err, &stderr)
	}
	files := map[string]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct{ ImportPath, Export string }
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return files
		} else if err != nil {
			t.Fatal(err)
		}
		files[p.ImportPath] = p.Export
	}
}

// listing grows by what the types in it need.
type listing struct {
	lines  map[string]bool
	seen   map[*types.TypeName]bool
	opaque []string
}

// former are names that packages had when they stood elsewhere.
var former = map[string]string{"node/serve/http/server": "httpd", "node/serve/historical": "historical"}

func byName(p *types.Package) string {
	return cmp.Or(former[strings.TrimPrefix(p.Path(), module)], p.Name())
}

func (l *listing) object(o types.Object) {
	switch o := o.(type) {
	case *types.TypeName:
		l.named(o)
	case *types.Const: // its value may change
		l.add("const %s.%s %s", byName(o.Pkg()), o.Name(), o.Type())
	case *types.Func:
		l.add("func %s.%s%s", byName(o.Pkg()), o.Name(), signature(o.Signature()))
		l.follow(byName(o.Pkg()), o)
	default:
		l.add("var %s.%s %s", byName(o.Pkg()), o.Name(), o.Type())
		l.needs(o.Type())
	}
}

func (l *listing) add(format string, args ...any) {
	for i, a := range args {
		if t, ok := a.(types.Type); ok {
			args[i] = text(t)
		}
	}
	l.lines[fmt.Sprintf(format, args...)] = true
}

func text(t types.Type) string {
	if s, ok := t.(*types.Signature); ok {
		return "func" + signature(s)
	}
	return types.TypeString(t, byName)
}

// signature leaves out the names of parameters, which callers do not use.
func signature(s *types.Signature) string {
	list := func(of *types.Tuple) (all []string) {
		for v := range of.Variables() {
			all = append(all, text(v.Type()))
		}
		return all
	}
	in := list(s.Params())
	if last := len(in) - 1; s.Variadic() {
		in[last] = "..." + strings.TrimPrefix(in[last], "[]")
	}
	out := "(" + strings.Join(in, ", ") + ")"
	if s.Results().Len() > 0 {
		out += " (" + strings.Join(list(s.Results()), ", ") + ")"
	}
	var open []string
	for p := range s.TypeParams().TypeParams() {
		open = append(open, text(p.Constraint()))
	}
	if len(open) > 0 {
		out = "[" + strings.Join(open, ", ") + "]" + out
	}
	return out
}

// named lists a type with its exported fields and methods.
func (l *listing) named(o *types.TypeName) {
	if l.seen[o] || o.Pkg() == nil || !strings.HasPrefix(o.Pkg().Path(), module) {
		return
	}
	l.seen[o] = true
	name := byName(o.Pkg()) + "." + o.Name()
	if o.IsAlias() {
		l.add("type %s = %s", name, types.Unalias(o.Type()))
		l.needs(o.Type())
		return
	}
	switch u := o.Type().Underlying().(type) {
	case *types.Struct:
		l.add("type %s struct", name)
		for f := range u.Fields() {
			if f.Exported() {
				l.add("field %s.%s %s", name, f.Name(), f.Type())
				l.needs(f.Type())
			}
		}
	case *types.Interface:
		l.add("type %s interface", name)
	default:
		l.add("type %s %s", name, u)
		l.needs(u)
	}
	for m := range types.NewMethodSet(types.NewPointer(o.Type())).Methods() {
		l.method(name, m.Obj())
	}
	if types.IsInterface(o.Type()) { // a pointer to one has no methods
		for m := range types.NewMethodSet(o.Type()).Methods() {
			l.method(name, m.Obj())
		}
	}
}

func (l *listing) method(of string, m types.Object) {
	if m.Exported() {
		l.add("method %s.%s%s", of, m.Name(), strings.TrimPrefix(text(m.Type()), "func"))
		l.follow(of, m)
	}
}

// follow lists what a function of a package, or a method of a type, needs.
func (l *listing) follow(of string, function types.Object) {
	if !slices.Contains(l.opaque, of+"."+function.Name()) {
		l.needs(function.Type())
	}
}

func (l *listing) needs(t types.Type) {
	switch t := t.(type) {
	case *types.Named:
		l.named(t.Obj())
		for a := range t.TypeArgs().Types() {
			l.needs(a)
		}
	case *types.Alias:
		l.named(t.Obj())
		l.needs(types.Unalias(t))
	case *types.Signature:
		l.needs(t.Params())
		l.needs(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			l.needs(v.Type())
		}
	case *types.Map:
		l.needs(t.Key())
		l.needs(t.Elem())
	case interface{ Elem() types.Type }: // pointers, slices, arrays, channels
		l.needs(t.Elem())
	}
}
