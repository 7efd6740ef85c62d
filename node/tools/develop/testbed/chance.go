// chance.go compares values that are partly random. Each list has one value of each run.

package testbed

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// splitters cut a value into words, ever more finely. A secret between random parts of varying
// length has a fixed place in one of these forms, unless it is made of the same characters.
var splitters = []*regexp.Regexp{
	regexp.MustCompile(`(?s)[\w+/-]+|.`),
	regexp.MustCompile(`(?s)[A-Za-z0-9]+|.`),
	regexp.MustCompile(`(?s)[A-Za-z]+|[0-9]+|.`),
}

func isConstant(values []string) bool { return len(slices.Compact(slices.Clone(values))) == 1 }

// separates reports whether one list has a single value, and the other never has that.
func separates(a, b []string) bool {
	return isConstant(a) && !slices.Contains(b, a[0]) || isConstant(b) && !slices.Contains(a, b[0])
}

func mapAll[T, U any](list []T, f func(T) U) (mapped []U) {
	for _, item := range list {
		mapped = append(mapped, f(item))
	}
	return mapped
}

// pick returns the i-th item from one end of a list, and the zero value beyond the other end.
func pick[T any](list []T, i int, fromEnd bool) (item T) {
	if i >= len(list) {
		return item
	} else if fromEnd {
		return list[len(list)-1-i]
	}
	return list[i]
}

// differsAnywhere counts the parts of lists from both ends, and compares those at each place.
func differsAnywhere(a, b [][]string, differ func(a, b []string) bool) bool {
	longest := slices.Max(mapAll(slices.Concat(a, b), func(l []string) int { return len(l) }))
	for i := range longest {
		for _, fromEnd := range []bool{false, true} {
			at := func(parts []string) string { return pick(parts, i, fromEnd) }
			if differ(mapAll(a, at), mapAll(b, at)) {
				return true
			}
		}
	}
	return false
}

// tellsApart reports whether some length or character holds in all runs of one scenario, and in no
// run of the other.
func tellsApart(a, b []string) bool {
	if isConstant(a) && isConstant(b) {
		return a[0] != b[0]
	}
	return wordsDiffer(a, b) || slices.ContainsFunc(splitters, func(splitter *regexp.Regexp) bool {
		split := func(text string) []string { return splitter.FindAllString(text, -1) }
		return differsAnywhere(mapAll(a, split), mapAll(b, split), wordsDiffer)
	})
}

func wordsDiffer(a, b []string) bool {
	if isConstant(a) && isConstant(b) {
		return a[0] != b[0]
	}
	length := func(word string) string { return strconv.Itoa(len(word)) }
	characters := func(word string) []string { return strings.Split(word, "") }
	return separates(a, b) || separates(mapAll(a, length), mapAll(b, length)) ||
		differsAnywhere(mapAll(a, characters), mapAll(b, characters), separates)
}

// maskRandom returns the first value, with a note in place of each part that varies.
func maskRandom(values []string) string {
	if isConstant(values) {
		return values[0]
	}
	split := func(text string) []string { return splitters[0].FindAllString(text, -1) }
	words := mapAll(values, split)
	if slices.ContainsFunc(words, func(w []string) bool { return len(w) != len(words[0]) }) {
		return maskWord(values)
	}
	var masked strings.Builder
	for i := range words[0] {
		masked.WriteString(maskWord(mapAll(words, func(w []string) string { return w[i] })))
	}
	return masked.String()
}

// maskWord keeps the beginning and the end that all words share.
func maskWord(words []string) string {
	if isConstant(words) {
		return words[0]
	}
	runes := mapAll(words, func(word string) []rune { return []rune(word) })
	shortest := slices.Min(mapAll(runes, func(r []rune) int { return len(r) }))
	shared := func(fromEnd bool, limit int) (n int) {
		for n < limit && isConstant(mapAll(runes, func(r []rune) string {
			return string(pick(r, n, fromEnd))
		})) {
			n++
		}
		return n
	}
	first, head := runes[0], shared(false, shortest)
	tail := len(first) - shared(true, shortest-head)
	return fmt.Sprintf("%s⟨%d random⟩%s", string(first[:head]), tail-head, string(first[tail:]))
}
