package text

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
	"unicode"

	"concordat/tests/fixture"
)

// The digests in this file are of what strings and regexp return in Go 1.26, whose tables are those
// of Unicode 15.0. Other tables would change the bits of concordat-onnx/2.

func digestOf(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

func TestCaseIsThatOfUnicode15(t *testing.T) {
	all := []byte("\xff")
	for r := range unicode.MaxRune + 1 {
		all = append(all, string(r)...)
	}
	fixture.Equal(t, digestOf(toLower(string(all))+toUpper(string(all))), "d66c4112bf30b537")
}

func TestClassesAreThoseOfUnicode15(t *testing.T) {
	names := slices.Concat(slices.Sorted(maps.Keys(unicode.Categories)),
		[]string{"Any", "ASCII", "Assigned", "Letter"})
	for _, name := range slices.Sorted(maps.Keys(unicode.Scripts)) {
		// Go 1.26 has no later scripts, and refuses these names.
		later := []string{"Garay", "Sidetic", "Sunuwar", "Todhri", "SignWriting"}
		if !strings.Contains(name, "_") && !slices.Contains(later, name) {
			names = append(names, name)
		}
	}
	var classes strings.Builder
	for _, name := range names {
		for _, form := range []string{`\p{%s}`, `(?i)\P{%s}`, `(?i)[^\p{%s}ɤ]`, `[\p{^%s}ʕ]`} {
			expression := pinClasses(fmt.Sprintf(form, name))
			fmt.Fprintln(&classes, name, parseAtom(expression, syntax.Perl))
		}
	}
	fixture.Equal(t, digestOf(classes.String()), "3436844c7f1c714b")
}

// expressionParts has each kind of token, and characters that have changed in each way.
var expressionParts = strings.Fields(`( ) ) (?i) (?i) (?-i) (?i: (?s-i: (?P<i> (?: [ [ [^ ] ] ] | * +
	? {2} - ^ $ . \b \Q \E \\ \] \pL \PL \p{Ll} \P{Lu} \p{^Mn} \pC \p{Latin} \W [:alpha:] [: :] a K p
	ɤ ɤ \x{264} \x{A7CB} \633 \6330 \x41 ʕ ﬅ ΐ ` + "\ua7cb \U00010d50 \U00010d70 \U0001171e")

func TestExpressionsMatchAsUnderUnicode15(t *testing.T) {
	letters := []rune("aAkKp]-\\0\n \u0264\ua7cb\u019b\ua7dc\u0295\ufb05\ufb06\u0390\u1fd3" +
		"\U00010d50\U00010d70\U0001171e")
	random := rand.New(rand.NewPCG(1, 2))
	var matches strings.Builder
	for valid := 0; valid < 3000; {
		expression := []string{"", "(?i)"}[random.IntN(2)]
		for range 1 + random.IntN(7) {
			expression += expressionParts[random.IntN(len(expressionParts))]
		}
		if _, err := regexp.Compile(expression); err != nil {
			continue
		}
		valid++
		text := make([]rune, 400)
		for i := range text {
			text[i] = letters[random.IntN(len(letters))]
		}
		re := regexp.MustCompile(pinClasses(expression))
		re.Longest()
		fmt.Fprintln(&matches, expression, re.FindAllStringIndex(string(text), -1))
	}
	fixture.Equal(t, digestOf(matches.String()), "72ab28de39a72764")
}

// Go would match the capital letter U+A7CB, which Unicode 16.0 has added for ɤ.
func TestFlagsEndWithTheirGroup(t *testing.T) {
	const pinned = `(?-i:[\P{Any}\x{264}-\x{264}])`
	for expression, want := range map[string]string{
		`[a-z]+|\bɤ`:          `[a-z]+|\bɤ`,
		`((?i)ɤ(?-i:ɤ)ɤ)ɤ`:    `((?i)` + pinned + `(?-i:ɤ)` + pinned + `)ɤ`,
		`(?i:[(]\(\Q)ɤ\E\))ɤ`: `(?i:[(]\(\Q)\E` + pinned + `\Q\E\))ɤ`,
	} {
		fixture.Equal(t, pinClasses(expression), want)
	}
}

func FuzzPinClasses(f *testing.F) {
	f.Add(`(?i)[^]\pLɤ[:alpha:]]+\Qɤ\E(?P<n>\633|\P{Lu})`)
	f.Fuzz(func(t *testing.T, expression string) {
		_, err := syntax.Parse(expression, syntax.Perl)
		if err != nil || len(expression) > maxPattern {
			return
		}
		if _, err := syntax.Parse(pinClasses(expression), syntax.Perl); err != nil {
			t.Errorf("%q: %.200v", expression, err)
		}
	})
}
