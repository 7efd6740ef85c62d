package confine

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// Names that the translator gives.
const (
	textsVariable = "__ccgo_ts1" // has all of C's string literals
	textsPointer  = "__ccgo_ts"
	pointerMaker  = "__ccgo_fp" // makes a pointer to a function
)

// layout has what the engine's pointers to globals and functions become.
type layout struct {
	offsets   map[string]int64 // of the variables in the region
	rare, end int64            // where those begin that isRare accepts, and where all end
	tables    []*table
}

// table has the functions of one signature whose address is taken.
type table struct {
	number    int
	signature types.Type
	functions []string
}

// first returns the pointer to the table's first function. It is in the range of no other table.
func (t *table) first() int { return t.number << 16 }

// layOut gives an offset to each global that is written, indexed or has its address taken, and a
// number to each function whose address is taken. Other globals stay Go's.
func (p *pass) layOut() {
	texts := p.decls[textsVariable].(*ast.GenDecl).Specs[0].(*ast.ValueSpec).Values[0]
	p.end = guard + int64(len(constant.StringVal(p.info.Types[texts].Value)))
	p.offsets = map[string]int64{}
	var rare []string
	for _, name := range p.liveNames() {
		p.forEachNode(name, func(n ast.Node) {
			for _, e := range exposedOperands(n) {
				if global := p.globalName(wholeVariable(e)); isRare(global) {
					rare = append(rare, global)
					p.checkRareUser(name, e)
				} else {
					p.placeGlobal(global)
				}
			}
			if function := p.argumentsOf(n, pointerMaker); function != nil {
				p.pointerTo(function[0])
			}
		})
	}
	p.rare = p.end
	for _, name := range rare {
		p.placeGlobal(name)
	}
}

// isRare reports the large tables that few calls read, and to which the heap keeps no pointer. A
// masked region restores them at their first use in a call, and not at each reset.
func isRare(name string) bool {
	return strings.HasPrefix(name, "_unicode_") || strings.HasPrefix(name, "_case_conv_") ||
		name == "_js_atom_init" || name == "_js_std_class_def"
}

// rareOffset is the function through which the masked engine gets each offset of a rare table.
const rareOffset = `
func own_rare(tls *libc.TLS, at uintptr) uintptr {
	if ` + State + `.RareAreStale { ` + State + `.RestoreRare() }
	return at
}
`

func (p *pass) checkRareUser(user string, table ast.Expr) {
	if p.function(user) == nil && !isRare(user) {
		p.refuse(table, "it could be read through "+user+" before it is restored")
	}
}

// globalOffset returns the expression for the offset of n, if that is a variable in the region.
func (p *pass) globalOffset(n ast.Node) (text string, ok bool) {
	name := p.globalName(n)
	at, ok := p.offsets[name]
	if !ok {
		return "", false
	} else if p.Masked && p.inFunction && isRare(name) {
		return fmt.Sprintf("own_rare(tls, %d)", at), true
	}
	return fmt.Sprintf("uintptr(%d)", at), true
}

// exposedOperands returns what a node writes, indexes, or takes the address of.
func exposedOperands(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			return []ast.Expr{n.X}
		}
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.IndexExpr:
		return []ast.Expr{n.X}
	case *ast.SliceExpr:
		return []ast.Expr{n.X}
	}
	return nil
}

// wholeVariable returns x for x.field and x[k].
func wholeVariable(e ast.Expr) ast.Expr {
	switch e := ast.Unparen(e).(type) {
	case *ast.SelectorExpr:
		return wholeVariable(e.X)
	case *ast.IndexExpr:
		return wholeVariable(e.X)
	default:
		return e
	}
}

func (p *pass) placeGlobal(name string) {
	if _, placed := p.offsets[name]; name != "" && !placed {
		p.offsets[name] = (p.end + 7) &^ 7
		p.end = p.offsets[name] + sizes.Sizeof(p.pkg.Scope().Lookup(name).Type())
	}
}

func (p *pass) tableFor(signature types.Type) *table {
	for _, t := range p.tables {
		if types.Identical(t.signature, signature) {
			return t
		}
	}
	t := &table{number: len(p.tables) + 1, signature: signature}
	p.tables = append(p.tables, t)
	return t
}

// pointerTo returns the number of a function.
func (p *pass) pointerTo(function ast.Expr) int {
	t, name := p.tableFor(p.info.TypeOf(function)), p.globalName(function)
	if name == "" {
		p.refuse(function, "it is no function of the engine")
	}
	if !slices.Contains(t.functions, name) {
		t.functions = append(t.functions, name)
	}
	return t.first() + slices.Index(t.functions, name)
}

// indirectCallee reads *(*func(...))(unsafe.Pointer(&struct{ uintptr }{pointer})).
func (p *pass) indirectCallee(n ast.Node) (_ *table, pointer ast.Expr) {
	star, ok := n.(*ast.StarExpr)
	if !ok {
		return nil, nil
	}
	signature, ok := types.Unalias(p.info.TypeOf(star)).(*types.Signature)
	_, x := p.reinterpretation(star.X)
	if literal, isLiteral := x.(*ast.CompositeLit); ok && isLiteral {
		return p.tableFor(signature), literal.Elts[0]
	}
	return nil, nil
}

// functionPointerText rewrites the making and the use of a pointer to a function. Go's check of the
// index refuses a wrong one.
func (p *pass) functionPointerText(n ast.Node) (string, bool) {
	if t, pointer := p.indirectCallee(n); t != nil {
		return fmt.Sprintf("own_table%d[(%s)-%d]", t.number, p.text(pointer), t.first()), true
	}
	if function := p.argumentsOf(n, pointerMaker); function != nil {
		return fmt.Sprintf("uintptr(%d)", p.pointerTo(function[0])), true
	}
	return "", false
}

// installation returns the tables, and the code that tells package region the layout.
func (p *pass) installation() string {
	var out strings.Builder
	fmt.Fprintf(&out, "\nconst %s = uintptr(region.Guard)\n", textsPointer)
	fmt.Fprintf(&out, "var _ [%d]byte = [region.Guard]byte{}\n", guard)
	for _, t := range p.tables {
		fmt.Fprintf(&out, "var own_table%d []%s\n", t.number, p.typeText(t.signature))
	}
	form := "Wide"
	if p.Masked {
		form = "Masked"
		out.WriteString(rareOffset)
	}
	fmt.Fprintf(&out, "func init() {\nregion.Install(region.%s, %s, %d, %d)\n",
		form, textsVariable, p.rare, p.end)
	for _, t := range p.tables {
		fmt.Fprintf(&out, "own_table%d = []%s{", t.number, p.typeText(t.signature))
		for _, name := range t.functions {
			out.WriteString(p.innerName(name) + ", ")
		}
		fmt.Fprintf(&out, "}\nregion.DeclareTable(&own_table%d, %d)\n", t.number, t.first())
	}
	for _, name := range slices.Sorted(maps.Keys(p.offsets)) {
		fmt.Fprintf(&out, "region.PlaceGlobal(%d, unsafe.Pointer(&%s), unsafe.Sizeof(%[2]s))\n",
			p.offsets[name], name)
	}
	return out.String() + "}\n"
}
