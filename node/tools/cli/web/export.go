package web

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"concordat/node/tools/audit/explorer"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/webui"
)

// exportSite writes a folder that any web server can offer: the pages, their engine, and a ledger.
// Each visitor's browser verifies it.
func exportSite(to string, ledgers []string) error {
	if !explorer.HasEngine() {
		return errors.New("this program was built without the engine for web pages: " +
			"build it with `make build`, or take a released one")
	}
	if _, err := os.Stat(to); !errors.Is(err, fs.ErrNotExist) {
		return errors.New(to + " exists already: name a new folder")
	}
	err := writeSite(to, ledgers)
	if err != nil { // half a site would stand in the way of the next attempt
		err = errors.Join(err, os.RemoveAll(to))
	}
	return err
}

func writeSite(to string, ledgers []string) error {
	for _, tree := range []fs.FS{explorer.Files(), webui.Shared()} {
		if err := os.CopyFS(to, tree); err != nil {
			return err
		}
	}
	// it replaces the page that expects this program
	hosted, index := filepath.Join(to, "hosted.html"), filepath.Join(to, "index.html")
	if err := os.Rename(hosted, index); err != nil {
		return err
	}
	if len(ledgers) == 0 {
		return nil
	}
	return exportLedger(to, ledgers)
}

// exportedChunk is a ledger file in the list that pages read.
type exportedChunk struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
}

// exportLedger copies the files that an audit reads: one for each range of entries, however many
// folders have it.
func exportLedger(to string, ledgers []string) error {
	files, err := explorer.Chunks(ledgers)
	if err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(to, "ledger"), 0o755); err != nil {
		return err
	}
	var list []exportedChunk
	for _, path := range files {
		name := filepath.Base(path)
		size, err := copyFile(filepath.Join(to, "ledger", name), path)
		if err != nil {
			return err
		}
		list = append(list, exportedChunk{name, size})
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return cmdutil.WriteOutputFile(filepath.Join(to, "ledger.json"), text, 0o644)
}

func copyFile(to, from string) (int64, error) {
	in, err := os.Open(from)
	if err != nil {
		return 0, err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return 0, err
	}
	n, err := io.Copy(out, in)
	return n, errors.Join(err, out.Close())
}
