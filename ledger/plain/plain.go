// Package plain makes text that strangers wrote safe to show, in a terminal and on a page. Members
// choose their names, proposals and data. Such text must not steer a terminal, look like further
// lines of the program, or turn the direction in which the rest is read.
package plain

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line returns s as one line. Everything that does not print is shown as its code.
func Line(s string) string { return escape(s, "") }

// Text does the same for a text that keeps its lines and tabs, such as a script.
func Text(s string) string { return escape(s, "\n\t") }

func escape(s, keep string) string {
	fine := func(r rune) bool { // French and Japanese have spaces of their own
		return unicode.IsPrint(r) && r != utf8.RuneError ||
			unicode.Is(unicode.Zs, r) || strings.ContainsRune(keep, r)
	}
	if strings.IndexFunc(s, func(r rune) bool { return !fine(r) }) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if fine(r) {
			b.WriteRune(r)
		} else {
			q := strconv.QuoteRuneToASCII(r)
			b.WriteString(q[1 : len(q)-1])
		}
	}
	return b.String()
}

// Word returns s so that a shell reads it as one word, for commands that people copy.
func Word(s string) string {
	if s != "" && strings.Trim(s, wordLetters) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// wordLetters mean nothing special to a shell.
const wordLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:,@+="
