// Command man writes a page for man(1) for each command of concordat.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"concordat/node/tools/cli"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "man: want DIR and the date of the pages, as 2006-01-02")
		os.Exit(2)
	}
	if err := writeManPages(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "man:", err)
		os.Exit(1)
	}
}

func writeManPages(dir, date string) error {
	at, err := time.Parse(time.DateOnly, date)
	if err != nil {
		return err
	}
	root := cli.Commands()
	escapeMarkdown(root)
	return doc.GenManTree(root, &doc.GenManHeader{
		Section: "1", Source: "Concordat " + cli.Version, Manual: "Concordat", Date: &at,
	}, dir)
}

// escapeMarkdown keeps words of the help texts from being read as Markdown, as which the pages are
// made.
func escapeMarkdown(c *cobra.Command) {
	c.DisableAutoGenTag = true
	c.Long = strings.NewReplacer("<", `\<`, "*", `\*`, "_", `\_`).Replace(c.Long)
	for _, sub := range c.Commands() {
		escapeMarkdown(sub)
	}
}
