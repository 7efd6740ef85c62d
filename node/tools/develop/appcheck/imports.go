// imports.go finds the modules that an endpoint can reach.

package appcheck

import (
	"path"
	"regexp"
	"strings"
)

// importedName matches static and dynamic imports of a literal name, also in minified code.
var importedName = regexp.MustCompile(`\b(?:from|import)\s*\(?\s*["'` + "`" + `]([^"'` + "`" + `\n]+)`)

// graph has the modules of an app, and the imports of those that it has read.
type graph struct {
	sources map[string]string
	imports map[string][]string
	// matching remembers the search of mentions, by word and module.
	matching map[[2]string]bool
}

func newGraph(sources map[string]string) *graph {
	return &graph{sources, map[string][]string{}, map[[2]string]bool{}}
}

func (g *graph) importsOf(module string) []string {
	list, known := g.imports[module]
	if known {
		return list
	}
	for _, match := range importedName.FindAllStringSubmatch(g.sources[module], -1) {
		name := match[1]
		if strings.HasPrefix(name, ".") {
			name = path.Join(path.Dir(module), name)
		}
		if _, exists := g.sources[strings.TrimPrefix(name, "/")]; exists {
			list = append(list, strings.TrimPrefix(name, "/"))
		}
	}
	g.imports[module] = list
	return list
}

// reach returns these modules, and all that they import.
func (g *graph) reach(modules ...string) map[string]bool {
	reached := map[string]bool{}
	for queue := append([]string{}, modules...); len(queue) > 0; queue = queue[1:] {
		if !reached[queue[0]] {
			reached[queue[0]] = true
			queue = append(queue, g.importsOf(queue[0])...)
		}
	}
	return reached
}
