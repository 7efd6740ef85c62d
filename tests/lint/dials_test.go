package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// A dial of package net lets a slow name server or a dead address use up the caller's deadline.
func TestEveryConnectionComesFromTheOneDialler(t *testing.T) {
	for name, text := range repositoryFiles(t, "*.go") {
		if inAny(name, []string{"tests", "ledger/base/dial"}) ||
			strings.HasSuffix(name, "_test.go") || !strings.Contains(text, `"net`) &&
			!strings.Contains(text, `"crypto/tls"`) {
			continue
		}
		for _, line := range otherDials(t, text) {
			t.Errorf("%s:%d: this connects or resolves by itself: use package ledger/base/dial",
				name, line)
		}
	}
}

func TestAnotherDialIsFound(t *testing.T) {
	fixture.SlicesEqual(t, otherDials(t, `package p
		func f() {
			net.DialTimeout("tcp", address, time.Second)
			new(net.Dialer).Dial("tcp", address)
			tls.Dial("tcp", address, nil)
			http.Get(url)
			_ = &http.Client{Timeout: time.Second}
			_ = &http.Transport{Proxy: nil}
			_ = new(http.Client)
			net.LookupHost(name)
			_ = &http.Client{Transport: &http.Transport{DialContext: dial.Context}}
			net.DialUnix("unixgram", nil, socket)
		}`), []int{3, 4, 5, 6, 7, 8, 9, 10})
}

var dialling = regexp.MustCompile(`^(net\.(Dial(er|Timeout|TCP|UDP|IP)?|(Default)?Resolver|` +
	`Lookup(Host|IP|Addr|CNAME|SRV)|Resolve(TCP|UDP|IP)Addr)|tls\.Dial\w*|proxy\.(Direct|Dial)|` +
	`http\.(Get|Head|Post|PostForm|DefaultClient|DefaultTransport))$`)

// dialFields names the field without which a type of net/http dials by itself.
var dialFields = map[string]string{"http.Client": "Transport", "http.Transport": "DialContext"}

// otherDials returns the lines that dial or resolve without package dial.
func otherDials(t *testing.T, source string) (lines []int) {
	fset := token.NewFileSet()
	ast.Inspect(fixture.Must(parser.ParseFile(fset, "", source, 0))(t), func(n ast.Node) bool {
		dials := false
		switch n := n.(type) {
		case *ast.SelectorExpr:
			dials = dialling.MatchString(types.ExprString(n))
		case *ast.CallExpr:
			dials = types.ExprString(n.Fun) == "new" && dialFields[types.ExprString(n.Args[0])] != ""
		case *ast.CompositeLit:
			field := dialFields[types.ExprString(n.Type)]
			dials = field != "" && !slices.ContainsFunc(n.Elts, func(e ast.Expr) bool {
				pair, ok := e.(*ast.KeyValueExpr)
				return ok && types.ExprString(pair.Key) == field
			})
		}
		if dials {
			lines = append(lines, fset.Position(n.Pos()).Line)
		}
		return true
	})
	return lines
}
