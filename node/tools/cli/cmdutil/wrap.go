// wrap.go breaks the program's own texts and command lines into rows of a given width.

package cmdutil

import (
	"strings"
	"unicode/utf8"
)

// WrapWords fills rows with the words of a text. The first row begins with first, and the others
// with indent. Each ends with a newline. A word that is wider than a row stays whole.
func WrapWords(text, first, indent string, width int) string {
	return fillRows(strings.Fields(text), first, indent, "", width)
}

// fillRows is WrapWords with a mark at the end of each row but the last.
func fillRows(words []string, first, indent, mark string, width int) string {
	var rows strings.Builder
	row := first
	for i, word := range words {
		switch {
		case i == 0:
			row += word
		case utf8.RuneCountInString(row+" "+word+mark) <= width,
			i == len(words)-1 && utf8.RuneCountInString(row+" "+word) <= width:
			row += " " + word
		default:
			rows.WriteString(row + mark + "\n")
			row = indent + word
		}
	}
	return rows.String() + strings.TrimRight(row, " ") + "\n"
}

// WrapText fills rows anew with a text that was broken for another width. A line continues the one
// before it, unless that ends a sentence or is indented otherwise. The rows of an item that begins
// with "* " hang below its first word. A line that begins with a tab is code, and stays as it is.
func WrapText(text string, width int) string {
	var rows strings.Builder
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for len(lines) > 0 {
		line := lines[0]
		lines = lines[1:]
		if line == "" || line[0] == '\t' {
			rows.WriteString(line + "\n")
			continue
		}
		first := leadOf(line)
		indent := strings.Repeat(" ", len(first))
		for len(lines) > 0 && !strings.HasSuffix(line, ".") && lines[0] != "" &&
			leadOf(lines[0]) == indent {
			line, lines = line+" "+lines[0], lines[1:]
		}
		rows.WriteString(WrapWords(line[len(first):], first, indent, width))
	}
	return rows.String()
}

// leadOf returns the indentation of a line, with the bullet if the line begins an item.
func leadOf(line string) string {
	words := strings.TrimPrefix(strings.TrimLeft(line, " \t"), "* ")
	return line[:len(line)-len(words)]
}

// WrapCommand breaks a command line with backslashes, so that a shell still reads it as one. A
// flag or a redirection stays in the row of its value if both fit there.
func WrapCommand(line string, width int) string {
	const first, indent, mark = "  ", "      ", ` \`
	var parts []string
	afterFlag := false
	for _, word := range shellWords(line) {
		isFlag := strings.HasPrefix(word, "--") || word == ">"
		if last := len(parts) - 1; afterFlag && !isFlag &&
			utf8.RuneCountInString(indent+parts[last]+" "+word+mark) <= width {
			parts[last] += " " + word
		} else {
			parts = append(parts, word)
		}
		afterFlag = isFlag
	}
	return fillRows(parts, first, indent, mark, width)
}

// shellWords splits a command line at the spaces outside of quotes, and keeps the quotes.
func shellWords(line string) []string {
	var words []string
	var word strings.Builder
	var quote rune
	for _, r := range line + " " {
		switch {
		case r == quote:
			quote = 0
		case quote != 0:
		case r == '\'', r == '"':
			quote = r
		case r == ' ':
			if word.Len() > 0 {
				words = append(words, word.String())
			}
			word.Reset()
			continue
		}
		word.WriteRune(r)
	}
	return words
}
