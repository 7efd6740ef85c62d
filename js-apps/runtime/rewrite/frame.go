package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"strconv"
)

// frame is the memory in which a translated function keeps the C variables that have an address.
type frame struct {
	base      string     // the variable that has its address
	size      int        // 0 if the function only calls alloca
	prologue  []ast.Stmt // the statements that allocate and free it
	hasAlloca bool
	variables []*variable
	// accesses has the reads and writes of variables that become Go's.
	accesses map[ast.Node]access
	// inMemory: the function still needs the memory.
	inMemory bool
}

var (
	allocCall   = newPattern("tls.Alloc(A)")
	freeCall    = newPattern("tls.Free(A)")
	allocaEntry = newPattern("tls.AllocaEntry()")
	allocaExit  = newPattern("tls.AllocaExit()")
)

// readFrame returns the frame of a function, or nil if it has none.
func readFrame(src *source, body *ast.BlockStmt) (*frame, error) {
	f := &frame{base: ownPrefix + "bp"}
	for k := 1; k < len(body.List); k++ {
		switch s := body.List[k-1].(type) {
		case *ast.AssignStmt:
			size, ok := allocCall.match(s.Rhs[0])
			if !ok {
				continue
			}
			freed, ok := deferred(body.List[k], freeCall)
			f.base = label(s.Lhs[0])
			if f.size, _ = number(size[0]); k != 1 || !ok || label(freed[0]) != label(size[0]) {
				return nil, errors.New("its frame does not last from its start to its end")
			}
			if f.size == 0 || f.size > maxFrame {
				return nil, fmt.Errorf("its frame has %s bytes", src.of(size[0]))
			}
		case *ast.ExprStmt:
			_, enters := allocaEntry.match(s.X)
			if _, exits := deferred(body.List[k], allocaExit); !enters || !exits {
				continue
			}
			f.hasAlloca = true
		default:
			continue
		}
		f.prologue = append(f.prologue, body.List[k-1], body.List[k])
	}
	if f.prologue == nil {
		return nil, nil
	}
	return f, f.promoteVariables(src, body)
}

func deferred(s ast.Stmt, call pattern) (found [3]ast.Expr, ok bool) {
	if d, ok := s.(*ast.DeferStmt); ok {
		return call.match(d.Call)
	}
	return found, false
}

func number(e ast.Expr) (int, bool) {
	literal, ok := e.(*ast.BasicLit)
	if !ok {
		return 0, false
	}
	n, err := strconv.Atoi(literal.Value)
	return n, err == nil
}

// offsetOf reads `bp` and `bp + 8`. The translator begins every address in a frame so, with the
// offset of the variable from which it is derived.
func (f *frame) offsetOf(n ast.Node) (int, bool) {
	if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD && isName(sum.X, f.base) {
		return number(sum.Y)
	}
	return 0, isName(n, f.base)
}
