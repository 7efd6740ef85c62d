package confine

import (
	"go/ast"
	"maps"
	"slices"
	"strings"
)

// QuickJS keeps the limit of its stack in its own memory, and does not check every recursion. So
// each cycle of calls gets a function that counts down to region.CheckDepth. A cycle through the
// host passes an entry point, which counts too.

const countDown = "if " + State + ".Countdown--; " + State + ".Countdown < 0 { " +
	State + ".CheckDepth() }; "

// innerName returns the name by which the engine itself uses a function or variable.
func (p *pass) innerName(name string) string {
	if slices.Contains(p.Entries, name) {
		return "own_" + name
	}
	return name
}

// entryPoint returns the function through which the host calls f, if it does. That is not inlined,
// so all of the engine's machine code is in the engine's own functions.
func (p *pass) entryPoint(f *ast.FuncDecl, signature string) string {
	name := f.Name.Name
	if !slices.Contains(p.Entries, name) {
		return ""
	}
	var parameters []string
	for _, field := range f.Type.Params.List {
		for _, parameter := range field.Names {
			parameters = append(parameters, parameter.Name)
		}
	}
	call := p.innerName(name) + "(" + strings.Join(parameters, ", ") + ")"
	if f.Type.Results != nil {
		call = "return " + call
	}
	entry := countDown
	if name == "XJS_NewRuntime2" {
		entry = "region.MustOwn(tls); " + entry
	}
	return "//go:noinline\nfunc " + name + signature + "{ " + entry + call + " }\n\n"
}

// callGraph returns what each function can call. Through a pointer that is all of a table.
func (p *pass) callGraph() map[string][]string {
	callees := map[string][]string{}
	for _, name := range p.liveNames() {
		p.forEachNode(name, func(n ast.Node) {
			if call, ok := n.(*ast.CallExpr); ok && p.globalName(call.Fun) != "" {
				callees[name] = append(callees[name], p.globalName(call.Fun))
			} else if t, _ := p.indirectCallee(n); t != nil {
				callees[name] = append(callees[name], t.functions...)
			}
		})
	}
	return callees
}

// breakCycles chooses functions until each cycle of calls has one. Of a cycle it takes the longest,
// in which a check costs least.
func breakCycles(callees map[string][]string, length func(string) int) map[string]bool {
	chosen, acyclic := map[string]bool{}, map[string]bool{}
	var findCycle func(path []string, name string) []string
	findCycle = func(path []string, name string) []string {
		if chosen[name] || acyclic[name] {
			return nil
		} else if k := slices.Index(path, name); k >= 0 {
			return path[k:]
		}
		path = append(path, name)
		for _, callee := range callees[name] {
			if cycle := findCycle(path, callee); cycle != nil {
				return cycle
			}
		}
		acyclic[name] = true
		return nil
	}
	byLength := func(a, b string) int { return length(a) - length(b) }
	for _, name := range slices.Sorted(maps.Keys(callees)) {
		for cycle := findCycle(nil, name); cycle != nil; cycle = findCycle(nil, name) {
			chosen[slices.MaxFunc(cycle, byLength)] = true
		}
	}
	return chosen
}
