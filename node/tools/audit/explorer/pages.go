//go:build !js

package explorer

import (
	"embed"
	"io/fs"
)

//go:embed web
var web embed.FS

// Files are the pages.
func Files() fs.FS {
	tree, err := fs.Sub(web, "web")
	if err != nil {
		panic(err) // the folder is compiled in
	}
	return tree
}

// HasEngine reports whether the pages include the engine that verifies ledgers in a browser.
func HasEngine() bool {
	_, err := fs.Stat(Files(), "engine/engine.wasm.gz")
	return err == nil
}
