package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const configPackage = "concordat/node/host/config"

// accessorFiles of package config pass values on to the node. Its other files only fill, check or
// compare them, which gives no key an effect.
var accessorFiles = []string{"config.go", "election.go", "files.go"}

// keysWithOneValue accept only the value that describes what the node does anyway.
var keysWithOneValue = []string{"Interface.Protocol", "Signatures.Mode"}

// A key that nothing reads would be accepted, and then ignored in silence.
func TestEveryConfigurationKeyIsReadOrNamed(t *testing.T) {
	g := &callGraph{fset: token.NewFileSet(), own: map[*types.Package]bool{}, info: &types.Info{
		Uses: map[*ast.Ident]types.Object{},
	}}
	g.typeCheck(t, "./node/host/run")
	isRead := map[types.Object]bool{}
	for name, object := range g.info.Uses {
		dir, file := filepath.Split(g.fset.Position(name.Pos()).Filename)
		if !strings.HasSuffix(dir, "/node/host/config/") || slices.Contains(accessorFiles, file) {
			isRead[object] = true
		}
	}
	i := slices.IndexFunc(g.named, func(n *types.Named) bool {
		return n.Obj().Pkg().Path() == configPackage && n.Obj().Name() == "Node"
	})
	unread := findUnreadKeys(g.named[i], isRead)
	slices.Sort(unread)
	fixture.SlicesEqual(t, slices.Compact(unread), keysWithOneValue,
		`read a new key, or give it the option "idle" and a tag "why"`)
}

// findUnreadKeys returns the fields at and below a type that are neither read nor idle.
func findUnreadKeys(typ types.Type, isRead map[types.Object]bool) (unread []string) {
	if container, ok := typ.(interface{ Elem() types.Type }); ok {
		return findUnreadKeys(container.Elem(), isRead)
	}
	section, ok := typ.Underlying().(*types.Struct)
	for i := 0; ok && i < section.NumFields(); i++ {
		field, tag := section.Field(i), reflect.StructTag(section.Tag(i))
		key := strings.Split(tag.Get("key"), ",")
		switch {
		case key[0] == "" || strings.HasPrefix(key[0], "-"):
		case slices.Contains(key[1:], "idle") && tag.Get("why") != "":
		case isRead[field]:
			unread = append(unread, findUnreadKeys(field.Type(), isRead)...)
		default:
			unread = append(unread, typ.(*types.Named).Obj().Name()+"."+field.Name())
		}
	}
	return unread
}
