package confine

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

const (
	// guard is region.Guard. The output asserts it.
	guard = 8192
	// maxDisplacement bounds a constant that is added after the mask. It is more than any frame.
	maxDisplacement = 4700
	// fixedBase is the variable in which a function has the address of a region that cannot move.
	fixedBase = "own_mem"
)

// location is a place in the region: the sum of an expression and a constant.
type location struct {
	offset       string
	displacement int64
}

// accessText rewrites what makes one of Go's pointers, or names a variable in the region.
func (p *pass) accessText(n ast.Node) (string, bool) {
	if to, x := p.reinterpretation(n); x != nil {
		return p.reinterpretedText(n.(*ast.CallExpr), to, x), true
	}
	if !p.inFunction {
		return "", false
	}
	switch n := n.(type) {
	case *ast.Ident, *ast.IndexExpr:
		// An element of an array is masked too, so that no proof needs Go's check of the index.
		if at, ok := p.locate(n.(ast.Expr)); ok {
			kind := p.info.TypeOf(n.(ast.Expr))
			return "(*(*" + p.typeText(kind) + ")(" + p.pointerText(n, at, kind) + "))", true
		}
	case *ast.CallExpr:
		to, _ := p.conversion(n)
		pointer, isPointer := to.(*types.Pointer)
		if !isPointer {
			break
		} else if p.of(n) == State {
			return State, true
		} else if at, ok := p.locate(n); ok {
			return p.of(n.Fun) + "(" + p.pointerText(n, at, pointer.Elem()) + ")", true
		}
		return p.refuse(n, "this pointer is unknown"), true
	}
	return "", false
}

// reinterpretedText rewrites T(unsafe.Pointer(&x)).
func (p *pass) reinterpretedText(n *ast.CallExpr, to types.Type, x ast.Expr) string {
	pointer, isPointer := to.(*types.Pointer)
	if at, isGlobal := p.globalOffset(x); !isPointer && isGlobal {
		return at
	} else if !isPointer {
		return p.refuse(n, "it makes a number of one of Go's addresses")
	}
	if at, ok := p.locate(x); ok && p.inFunction {
		return p.of(n.Fun) + "(" + p.pointerText(n, at, pointer.Elem()) + ")"
	}
	if kind := p.info.TypeOf(x); sizes.Sizeof(pointer.Elem()) > sizes.Sizeof(kind) {
		return p.refuse(n, "it reaches beyond one of Go's variables")
	} else if !hasOnlyNumbers(kind) || !hasOnlyNumbers(pointer.Elem()) {
		return p.refuse(n, "it reinterprets one of Go's pointers")
	}
	return p.of(n.Fun) + "(unsafe.Pointer(&" + p.text(x) + "))"
}

func hasOnlyNumbers(t types.Type) bool {
	switch t := t.Underlying().(type) {
	case *types.Basic:
		return t.Info()&types.IsNumeric != 0
	case *types.Array:
		return hasOnlyNumbers(t.Elem())
	case *types.Struct:
		for field := range t.Fields() {
			if !hasOnlyNumbers(field.Type()) {
				return false
			}
		}
		return true
	}
	return false
}

// pointerText returns Go's pointer to an object in the region. The constant is added after the
// mask, so that the compiler folds it into the access.
func (p *pass) pointerText(n ast.Node, at location, object types.Type) string {
	if at.displacement+sizes.Sizeof(object) > guard {
		return p.refuse(n, "it reaches beyond the guard")
	} else if !hasOnlyNumbers(object) {
		return p.refuse(n, "it has one of Go's pointers in the region")
	}
	base, offset := fixedBase, "uint32("+at.offset+")"
	if p.Masked {
		base, offset = State+".Mem", "("+at.offset+")&"+State+".Mask"
	}
	text := "unsafe.Add(" + base + ", " + offset + ")"
	if at.displacement == 0 {
		return text
	}
	return fmt.Sprintf("unsafe.Add(%s, %d)", text, at.displacement)
}

// plus returns the location so many bytes further on.
func (at location) plus(bytes int64) location {
	sum := at.displacement + bytes
	if sum < -maxDisplacement || sum > maxDisplacement {
		return location{offset: fmt.Sprintf("(%s)%+d", at.offset, sum)}
	}
	return location{at.offset, sum}
}

// locate returns where in the region a variable is, or a part of one, or what a pointer of Go
// points to. For one of Go's variables ok is false.
func (p *pass) locate(e ast.Expr) (at location, ok bool) {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		at.offset, ok = p.globalOffset(e)
	case *ast.StarExpr:
		return p.locate(e.X)
	case *ast.CallExpr:
		return p.locatePointer(e)
	case *ast.IndexExpr:
		if at, ok = p.locate(e.X); !ok {
			break
		}
		size := sizes.Sizeof(p.info.TypeOf(e))
		if index, isConstant := p.fold(e.Index); isConstant {
			return at.plus(index * size), true
		}
		at.offset = fmt.Sprintf("(%s)+uintptr(%s)*%d", at.offset, p.text(e.Index), size)
	case *ast.SelectorExpr:
		if at, ok = p.locate(e.X); ok {
			at = at.plus(p.fieldOffset(e))
		}
	}
	return at, ok
}

// locatePointer reads the translator's ways to make one of Go's pointers.
func (p *pass) locatePointer(call *ast.CallExpr) (at location, ok bool) {
	if _, x := p.reinterpretation(call); x != nil {
		return p.locate(x)
	}
	if operands := p.argumentsOf(call, "unsafe.Add"); operands != nil {
		if p.of(operands[0]) == "nil" {
			return p.locateOffset(operands[1]), true
		}
		at, ok = p.locate(operands[0])
		bytes, isConstant := p.fold(operands[1])
		return at.plus(bytes), ok && isConstant
	}
	if operands := p.argumentsOf(call, "unsafe.Pointer"); operands != nil {
		return p.locateOffset(operands[0]), hasOnlyNumbers(p.info.TypeOf(operands[0]))
	}
	if _, x := p.conversion(call); x != nil {
		return p.locate(x)
	}
	return at, false
}

// locateOffset takes the constants at the end of a sum for its displacement.
func (p *pass) locateOffset(e ast.Expr) location {
	if sum, ok := ast.Unparen(e).(*ast.BinaryExpr); ok &&
		(sum.Op == token.ADD || sum.Op == token.SUB) {
		if bytes, isConstant := p.fold(sum.Y); isConstant && sum.Op == token.ADD {
			return p.locateOffset(sum.X).plus(bytes)
		} else if isConstant {
			return p.locateOffset(sum.X).plus(-bytes)
		}
	}
	return location{offset: p.text(e)}
}

func (p *pass) fieldOffset(e *ast.SelectorExpr) int64 {
	outer := p.info.TypeOf(e.X)
	if pointer, ok := outer.(*types.Pointer); ok {
		outer = pointer.Elem()
	}
	fields := slices.Collect(outer.Underlying().(*types.Struct).Fields())
	return sizes.Offsetsof(fields)[slices.Index(fields, p.info.Uses[e.Sel].(*types.Var))]
}
