// query.go finds apps that were written for a CCF that decoded request.query for them.

package appcheck

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// queryRead matches request.query, also with brackets or in a pattern that takes it apart.
	queryRead = regexp.MustCompile(`\.query\b[^(]|\[["']query["']\]|[{,]\s*query\s*[,}:=]`)
	// queryParse matches code that splits a text at ampersands, or takes the query apart otherwise.
	queryParse = regexp.MustCompile(`\.split\(\s*(["'` + "`" + `]&["'` + "`" + `]|/\[?[?;=]*&)|` +
		`\.query\??\.(split|match|matchAll|replace|slice|substring|substr)\(|\.exec\([\w$]+\.query\)`)
	// decoding matches a call that decodes, with its argument if that is a parameter of the path.
	decoding = regexp.MustCompile(
		`\b(?:decodeURIComponent|decodeURI|unescape|URLSearchParams|searchParams)\b(\([\w$.]*\bparams\b)?`)
)

// parserBytes is how far from the splitting a parser's decoding is looked for. A whole module may
// be a bundle of libraries, which decode other things.
const parserBytes = 2000

// checkQuery returns a warning if these modules, with all that they import, read the query and
// have a parser for it that decodes nothing.
func checkQuery(g *graph, entries []string) []string {
	modules := slices.Sorted(maps.Keys(g.reach(entries...)))
	readsQuery := func(name string) bool {
		return strings.Contains(g.sources[name], "query") && queryRead.MatchString(g.sources[name])
	}
	at := slices.IndexFunc(modules,
		func(name string) bool { return parsesUndecoded(g.sources[name]) })
	if at < 0 || !slices.ContainsFunc(modules, readsQuery) {
		return nil
	}
	return []string{fmt.Sprintf(`%s parses request.query and decodes nothing, so it can read "north%%20east" for "north east": add "decode_query": true at the top of app.json, or false if the app decodes the query itself`,
		shown(modules[at]))}
}

func parsesUndecoded(source string) bool {
	for _, word := range []string{".split(", ".query"} {
		for at := 0; ; at += len(word) {
			next := strings.Index(source[at:], word)
			if next < 0 {
				break
			}
			at += next
			const around = 24 // the expression would be slow on a whole module
			if queryParse.MatchString(excerpt(source, at, around)) &&
				!decodesQuery(excerpt(source, at, parserBytes)) {
				return true
			}
		}
	}
	return false
}

func decodesQuery(code string) bool {
	return slices.ContainsFunc(decoding.FindAllStringSubmatch(code, -1),
		func(match []string) bool { return match[1] == "" })
}

func excerpt(source string, at, around int) string {
	return source[max(at-around, 0):min(at+around, len(source))]
}
