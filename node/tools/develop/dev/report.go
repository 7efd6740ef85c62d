package dev

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"concordat/ledger/base/escape"
	"concordat/node/tools/develop/dev/sourcemap"
)

// PrintRerun prints a report.
func PrintRerun(w io.Writer, r *Rerun, maps *sourcemap.Files) {
	var b strings.Builder
	if q := r.Request; q != nil {
		fmt.Fprintf(&b, "%s  %s %s", r.TxID, q.Method, q.Path)
		if q.Caller != "" {
			fmt.Fprintf(&b, " by %s", q.Caller)
		}
		fmt.Fprintf(&b, ", answered %d at %s\n", q.Status, q.Time.Format("2006-01-02 15:04:05.000"))
		fmt.Fprintf(&b,
			"  run again on the tables as they were before it, with the app deployed at %d:\n",
			q.App)
	} else {
		fmt.Fprintf(&b, "%s\n", r.TxID)
	}
	if r.Run != nil {
		printRun(&b, r.Run, maps)
	}
	if len(r.Written) == 0 {
		b.WriteString("  in the ledger: no writes\n")
	}
	for _, x := range r.Written {
		fmt.Fprintf(&b, "  in the ledger: %s\n", formatWrite(x.Table, x.Key, x.Value))
	}
	if r.Run != nil {
		printVerdict(&b, r)
	}
	_, _ = io.WriteString(w, replaceControlChars(b.String()))
}

// printRun prints the script's actions.
func printRun(b *strings.Builder, r *Run, maps *sourcemap.Files) {
	for _, l := range r.Console {
		fmt.Fprintf(b, "  console %-5s %s\n", l.Level, indentLines(l.Text))
	}
	for _, x := range r.Accesses {
		fmt.Fprintf(b, "  %-9s %s", x.Operation, x.Table)
		if x.Key != "" {
			fmt.Fprintf(b, "[%s]", truncateLine(x.Key))
		}
		switch {
		case x.Value != nil:
			fmt.Fprintf(b, " = %s", truncateLine(*x.Value))
		case x.Operation == "get":
			b.WriteString(" = nothing")
		}
		b.WriteByte('\n')
	}
	if r.More > 0 {
		fmt.Fprintf(b, "  … and %s on tables\n",
			escape.Plural(r.More, "more operation", "more operations"))
	}
	if r.Exception != nil {
		fmt.Fprintf(b, "  exception %s\n", indentLines(formatFailure(r.Exception, maps)))
	}
	fmt.Fprintf(b, "  answer    %d", r.Status)
	if r.Body != "" {
		fmt.Fprintf(b, " %s", truncateLine(r.Body))
	}
	fmt.Fprintf(b, " after %.1f ms\n", float64(r.Micros)/1000)
}

// printVerdict says whether both runs wrote the same.
func printVerdict(b *strings.Builder, r *Rerun) {
	if r.Same {
		b.WriteString("  same: it wrote what the ledger holds\n")
		return
	}
	b.WriteString("  DIFFERENT: not what the ledger holds. Scripts that read the clock, random numbers, new keys or the past cannot do the same twice\n")
	value := func(v *string) string {
		if v == nil {
			return "(not written)"
		}
		return truncateLine(*v)
	}
	for _, d := range r.Differs {
		key := ""
		if d.Key != "" {
			key = "[" + truncateLine(d.Key) + "]"
		}
		fmt.Fprintf(b, "    %s%s\n      ledger: %s\n      again:  %s\n", d.Table, key,
			value(d.Ledger), value(d.Run))
	}
}

func formatWrite(table, key string, value *string) string {
	if value == nil {
		return fmt.Sprintf("%s[%s] removed", table, truncateLine(key))
	}
	return fmt.Sprintf("%s[%s] = %s", table, truncateLine(key),
		truncateLine(strings.TrimRight(*value, " ")))
}

func indentLines(s string) string {
	return strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n"+strings.Repeat(" ", 4))
}

// maxLineRunes bounds a value on one line; --output json has the whole value.
const maxLineRunes = 200

// truncateLine returns a value for one line.
func truncateLine(s string) string {
	s = strings.Join(strings.FieldsFunc(s, func(r rune) bool {
		return r == '\n' || r == '\r'
	}), " ")
	if utf8.RuneCountInString(s) <= maxLineRunes {
		return s
	}
	return string([]rune(s)[:maxLineRunes]) + "…"
}
