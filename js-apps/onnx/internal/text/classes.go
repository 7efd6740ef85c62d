package text

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
)

// propertySyntax is that of a class such as \pL or \P{Greek}.
const propertySyntax = `\\[pP](?:\{[^}]*\}|.)`

var (
	// nextToken matches the start of an expression: quoted text, the start of a group with its
	// flags, an escape, or a character.
	nextToken = regexp.MustCompile(`^(?s:\\Q.*?(?:\\E|$)|\(\?[imsU-]*[:)]|` + propertySyntax +
		`|\\x\{[^}]*\}|\\[0-7]{1,3}|\\.|.)`)
	escapeInClass = regexp.MustCompile(`(?s)` + propertySyntax + `|\\.`)
)

// pinClasses rewrites a valid expression so that it matches as under Unicode 15.0. It writes out
// those classes and letters that would match other characters under Go's tables.
func pinClasses(expression string) string {
	var pinned strings.Builder
	ignoresCase := []bool{false} // for each open group
	for rest := expression; rest != ""; {
		token := firstToken(rest)
		rest = rest[len(token):]
		last := len(ignoresCase) - 1
		switch {
		case token == ")":
			ignoresCase = ignoresCase[:last]
		case token[0] == '(' && strings.HasSuffix(token, ")"):
			ignoresCase[last] = applyFlags(token, ignoresCase[last])
		case token[0] == '(':
			ignoresCase = append(ignoresCase, applyFlags(token, ignoresCase[last]))
		case strings.HasPrefix(token, `\Q`):
			token = pinQuoted(token, ignoresCase[last])
		default:
			token = pinAtom(token, ignoresCase[last])
		}
		pinned.WriteString(token)
	}
	return pinned.String()
}

// firstToken takes a class in brackets as one token, and leaves it to the parser to find its end.
func firstToken(expression string) string {
	if expression[0] == '[' {
		for end, c := range expression {
			if c != ']' {
				continue
			}
			explicit, _ := splitProperties(expression[:end+1])
			if _, err := syntax.Parse(explicit, syntax.Perl); err == nil {
				return expression[:end+1]
			}
		}
	}
	return nextToken.FindString(expression)
}

// applyFlags reports whether case is ignored after the start of a group, such as "(?i-s:".
func applyFlags(group string, ignoresCase bool) bool {
	set, cleared, _ := strings.Cut(group, "-")
	return (ignoresCase || strings.Contains(set, "i")) && !strings.Contains(cleared, "i")
}

func pinQuoted(quoted string, ignoresCase bool) string {
	var pinned strings.Builder
	for _, r := range quoted {
		if _, changed := findStandIn(r); changed {
			pinned.WriteString(`\E` + pinAtom(string(r), ignoresCase) + `\Q`)
		} else {
			pinned.WriteRune(r)
		}
	}
	return pinned.String()
}

// pinAtom rewrites a token that matches one character, if it must. It returns all others unchanged.
func pinAtom(atom string, ignoresCase bool) string {
	flags := syntax.Perl
	if ignoresCase {
		flags |= syntax.FoldCase
	}
	explicitText, propertiesText := splitProperties(atom)
	if !ignoresCase && propertiesText == "" {
		return atom
	}
	today, explicit := parseAtom(atom, flags), parseAtom(explicitText, syntax.Perl)
	properties := parseAtom(`[`+noCharacter+propertiesText+`]`, syntax.Perl)
	edges := slices.Concat(today, explicit, added)
	for r := range reclassified {
		edges = append(edges, r, r+1)
	}
	specified := collectRunes(edges, func(r rune) bool {
		standIn, changed := findStandIn(r)
		switch {
		case !changed:
			return today.has(r)
		case properties.has(standIn):
			return !strings.HasPrefix(atom, "[^")
		default:
			return explicit.has(r)
		}
	})
	if slices.Equal(specified, today) {
		return atom
	}
	class := []byte(`(?-i:[` + noCharacter)
	for pair := range slices.Chunk(specified, 2) {
		class = fmt.Appendf(class, `\x{%x}-\x{%x}`, pair[0], pair[1]-1)
	}
	return string(class) + `])`
}

// noCharacter is a class that matches nothing.
const noCharacter = `\P{Any}`

// splitProperties returns an atom with an empty class in place of each property such as \pL. It
// also returns those properties.
func splitProperties(atom string) (explicit, properties string) {
	explicit = escapeInClass.ReplaceAllStringFunc(atom, func(escape string) string {
		if escape[1] != 'p' && escape[1] != 'P' {
			return escape
		}
		properties += escape
		return noCharacter
	})
	return explicit, properties
}

// parseAtom returns the characters that a class or a letter matches, and none for other tokens.
func parseAtom(atom string, flags syntax.Flags) runeSet {
	tree, err := syntax.Parse(atom, flags)
	if err != nil {
		return nil
	}
	var edges []rune
	switch tree.Op {
	case syntax.OpAnyChar:
		return runeSet{0, unicode.MaxRune + 1}
	case syntax.OpAnyCharNotNL:
		return runeSet{0, '\n', '\n' + 1, unicode.MaxRune + 1}
	case syntax.OpCharClass:
		for pair := range slices.Chunk(tree.Rune, 2) {
			edges = append(edges, pair[0], pair[1]+1)
		}
	case syntax.OpLiteral:
		letters := []rune{tree.Rune[0]}
		if tree.Flags&syntax.FoldCase != 0 {
			for r := unicode.SimpleFold(letters[0]); r != letters[0]; r = unicode.SimpleFold(r) {
				letters = append(letters, r)
			}
		}
		for _, r := range letters {
			edges = append(edges, r, r+1)
		}
		return collectRunes(edges, func(r rune) bool { return slices.Contains(letters, r) })
	}
	return edges
}
