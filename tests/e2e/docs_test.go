package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture/ports"
	"concordat/tests/manual"
)

// runPage runs a page for a reader who has installed the program, with its nodes at free ports.
func runPage(t *testing.T, dir string, page manual.Page) string {
	t.Helper()
	first := ports.Reserve(t, 4)
	page.Text = scriptWithPort(fmt.Sprint(first), []string{page.Text})
	for i := 1; i < 4; i++ {
		page = page.Replace(fmt.Sprint("127.0.0.1:", 8000+i), fmt.Sprint("127.0.0.1:", first+i),
			fmt.Sprint("--http-port ", 8000+i), fmt.Sprint("--http-port ", first+i))
	}
	shell := manual.NewShell(t, dir,
		fmt.Sprint("CONCORDAT_URL=https://127.0.0.1:", first), "XDG_CONFIG_HOME="+t.TempDir())
	shell.Exec("export PATH=" + filepath.Join(dir, "bin") + ":$PATH")
	return shell.Run(page)
}

// scriptWithPort joins the blocks of a page, with its service at another port.
func scriptWithPort(port string, blocks []string) string {
	pairs := []string{"127.0.0.1:8000", "127.0.0.1:" + port}
	for _, dev := range []string{"concordat dev", "bin/notes dev"} {
		pairs = append(pairs, dev+" join ", dev+" join ",
			dev+" ", dev+" --http-port "+port+" ", dev+"\n", dev+" --http-port "+port+"\n")
	}
	return strings.NewReplacer(pairs...).Replace(strings.Join(blocks, ""))
}
