// Package docref is how messages and help cite the manual, which the packages install.
package docref

// Cite returns the words that lead a reader to a page of the folder docs, such as "RECOVER.md". The
// name must be a literal: a test looks for each such page in the packages.
func Cite(page string) string { return "docs/" + page + " (installed in share/doc/concordat)" }
