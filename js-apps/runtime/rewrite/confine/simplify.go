package confine

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

// The translator converts numbers by calls such as libc.Int32FromUint8, since Go refuses constants
// that wrap. Those calls hide displacements from this pass, and make small functions too costly for
// Go's compiler to inline. So they become constants and conversions.

var (
	numberFunction    = regexp.MustCompile(`^(Bool\w*|(Int|Uint|Float)\w*From\w+)$`)
	integerConversion = regexp.MustCompile(`^libc\.((?:Int|Uint)\w*)From((?:Int|Uint)\w*)$`)
)

// simplifiedText returns a cheaper form of n, if there is one.
func (p *pass) simplifiedText(n ast.Node) (string, bool) {
	e, ok := n.(ast.Expr)
	if !ok || p.info.Types[e].Value != nil {
		return "", false
	}
	if v, ok := p.fold(e); ok {
		kind := p.integerType(e)
		if kind.Info()&types.IsUnsigned != 0 {
			return fmt.Sprintf("%s(%d)", kind, uint64(v)), true
		}
		return fmt.Sprintf("%s(%d)", kind, v), true
	}
	if _, x := p.conversion(e); x != nil {
		if _, ok := p.fold(x); ok { // to a float, which as a constant would have no negative zero
			return p.of(e), true
		}
	}
	if to, from, x := p.libcConversion(e); x != nil {
		return to + "(" + from + "(" + p.text(x) + "))", true
	}
	if x := p.argumentsOf(e, "libc.Bool"); x != nil {
		return "(" + p.text(x[0]) + ")", true
	}
	return "", false
}

// libcConversion reads a conversion between integers by libc.
func (p *pass) libcConversion(e ast.Expr) (to, from string, x ast.Expr) {
	if call, ok := e.(*ast.CallExpr); ok {
		if m := integerConversion.FindStringSubmatch(p.of(call.Fun)); m != nil {
			return strings.ToLower(m[1]), strings.ToLower(m[2]), call.Args[0]
		}
	}
	return "", "", nil
}

// integerType returns the type of an integer expression, and nil for others.
func (p *pass) integerType(e ast.Expr) *types.Basic {
	kind, ok := types.Unalias(p.info.Types[e].Type).(*types.Basic)
	if !ok || kind.Info()&types.IsInteger == 0 {
		return nil
	}
	return kind
}

// fold returns the value that an integer expression without variables has at run time, extended to
// 64 bits as its type is.
func (p *pass) fold(e ast.Expr) (v int64, ok bool) {
	kind := p.integerType(e)
	if kind == nil {
		return 0, false
	}
	if value := p.info.Types[e].Value; value != nil {
		if v, ok = constant.Int64Val(value); ok {
			return v, true
		}
		large, ok := constant.Uint64Val(value)
		return int64(large), ok
	}
	unsigned := kind.Info()&types.IsUnsigned != 0
	if v, ok = p.foldOperation(e, unsigned); !ok {
		return 0, false
	}
	unused := 64 - 8*sizes.Sizeof(kind)
	if unsigned {
		return int64(uint64(v) << unused >> unused), true
	}
	return v << unused >> unused, true
}

// foldOperation is fold before the result is cut to the size of its type.
func (p *pass) foldOperation(e ast.Expr, unsigned bool) (int64, bool) {
	switch e := e.(type) {
	case *ast.ParenExpr:
		return p.fold(e.X)
	case *ast.CallExpr:
		if _, _, x := p.libcConversion(e); x != nil || p.info.Types[e.Fun].IsType() {
			return p.fold(e.Args[0])
		}
	case *ast.UnaryExpr:
		x, ok := p.fold(e.X)
		if e.Op == token.XOR {
			return ^x, ok
		} else if ok {
			return calculate(0, e.Op, x)
		}
	case *ast.BinaryExpr:
		y, ok := p.fold(e.Y)
		if !ok {
			break
		}
		if x, ok := p.fold(e.X); ok && unsigned {
			return calculate(uint64(x), e.Op, uint64(y))
		} else if ok {
			return calculate(x, e.Op, y)
		}
	}
	return 0, false
}

func calculate[T int64 | uint64](x T, op token.Token, y T) (int64, bool) {
	switch {
	case op == token.ADD:
		x += y
	case op == token.SUB:
		x -= y
	case op == token.MUL:
		x *= y
	case op == token.QUO && y != 0:
		x /= y
	case op == token.REM && y != 0:
		x %= y
	case op == token.AND:
		x &= y
	case op == token.OR:
		x |= y
	case op == token.XOR:
		x ^= y
	case op == token.SHL:
		x <<= uint64(y)
	case op == token.SHR:
		x >>= uint64(y)
	default:
		return 0, false
	}
	return int64(x), true
}
