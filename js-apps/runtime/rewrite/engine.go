package main

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"strings"

	"concordat/js-apps/runtime/rewrite/confine"
)

// The files of the engine's module that the platform compiles.
const (
	translatedFile = "ccgo_linux_amd64.go"
	depthFile      = "libquickjs.go" // has the check of the stack's depth
	typesFile      = "types_linux.go"
)

// inputs has the SHA-256 of the files from which the rewritten module is made: those of v0.14.0.
var inputs = map[string]string{
	translatedFile:       "5e02bd9239f77cf921e6f8aee87298809c5c80e1bb79e0e449585e5d98088f8d",
	depthFile:            "23bd9f2b2608ac57b61a16f9272f619677015b7e3d193f4838e69afe0e6659e5",
	typesFile:            "ef683a11043fdaed97fee0ad720c714a1da6872ad3535bd3ea18fef3b448c9f1",
	"go.mod":             "18580f09e3fce3d1749569b035f3505f91bb706a87080e8b66c5281fc5bc1904",
	"LICENSE":            "2ba0de05b7951c15291bf307444703bbd705ba454b4dc171cd88eb8b0769c314",
	"LICENSE-LIBQUICKJS": "598fd7fc928e4350abce36e337ba5a1346923c5c692f5be92c3d8e29ddd7c18d",
}

// The imports of the added code. They are on the line of the package clause.
const (
	regionImport  = `; import "concordat/js-apps/runtime/region"`
	engineImports = regionImport +
		`; import (own_atomic "sync/atomic"; own_bits "math/bits"; "concordat/js-apps/runtime/clib")`
)

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// rewriteModule replaces the files of the module, which it gets by name.
func rewriteModule(files map[string]string, masked bool) (err error) {
	for name, text := range files {
		if files[name], err = rewriteFile(name, text); err != nil {
			return err
		}
	}
	code, err := confine.Package(
		[]string{files[translatedFile], files[depthFile], files[typesFile]},
		confine.Options{Masked: masked, Entries: entries, IsArithmetic: isArithmetic})
	if err == nil {
		files[translatedFile], files[depthFile], files[typesFile] = code[0], code[1], code[2]
	}
	return err
}

// rewriteFile is the first pass, which needs to see only one function at a time.
func rewriteFile(name, text string) (string, error) {
	if digest(text) != inputs[name] {
		return "", fmt.Errorf("%s of %s is not the file that the rewrite was tested with: "+
			"give make ENGINE=plain, or see js-apps/DESIGN.md for a new version of the engine",
			name, engineModule)
	}
	switch name {
	case translatedFile:
		text, err := rewriteFunctions(text+plantedFaults, engineImports, rewriteBody)
		text = withOwnPointers(text)
		text += fmt.Sprintf(additions, maxFrame) + libraryAdditions()
		return text + hashAdditions + sortAdditions, err
	case depthFile:
		return rewriteFunctions(text, regionImport, rewriteDepth)
	}
	return text, nil
}

// rewriteFunctions replaces the body of each function, and adds imports.
func rewriteFunctions(text, imports string,
	body func(*source, *ast.FuncDecl) (string, error)) (string, error) {
	src, err := parse(text)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	at := src.file.Name.End()
	out.WriteString(src.between(1, at) + imports)
	for _, d := range src.file.Decls {
		decl, ok := d.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name := decl.Name.Name
		if want, ok := expanded[name]; ok && digest(src.of(decl)) != want {
			return "", fmt.Errorf("%s has changed: change its copy in shortcuts.go too", name)
		}
		text, err := body(src, decl)
		if err != nil {
			return "", fmt.Errorf("%s cannot be rewritten: %w", name, err)
		}
		out.WriteString(src.between(at, decl.Body.Pos()) + text)
		at = decl.Body.End()
	}
	out.WriteString(src.text[at-1:])
	return out.String(), nil
}

var depthCall = newPattern("tls.StackSlots()")

// rewriteDepth lets the check of the depth count the frames in the region.
func rewriteDepth(src *source, decl *ast.FuncDecl) (string, error) {
	found := false
	var text func(ast.Node) string
	text = func(n ast.Node) string {
		if _, ok := depthCall.match(n); ok {
			found = true
			return state + ".Frames"
		}
		return src.splice(n, text)
	}
	body := text(decl.Body)
	if found != (decl.Name.Name == "_js_check_stack_overflow") {
		return "", fmt.Errorf("it reads the depth: %v", found)
	}
	return body, nil
}
