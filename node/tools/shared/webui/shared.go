package webui

import (
	"embed"
	"io/fs"
)

//go:embed web
var web embed.FS

// Shared has the folder shared: the style, the components and the library that all pages use.
func Shared() fs.FS {
	tree, err := fs.Sub(web, "web")
	if err != nil {
		panic(err) // the folder is compiled in
	}
	return tree
}
