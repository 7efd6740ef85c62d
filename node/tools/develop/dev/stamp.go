package dev

import (
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"

	"concordat/node/tools/develop/appfolder"
)

// Stamp identifies the state of an application's folder by the names, sizes and times of its files.
// A missing or unreadable file is also part of the state.
func Stamp(app string) string {
	h := fnv.New128a()
	fmt.Fprintln(h, appfolder.StampSources(app))
	for _, name := range []string{"", "app.json", "schema.json", "src", "dist/app.json", "dist/src"} {
		place := filepath.Join(app, filepath.FromSlash(name))
		info, err := os.Stat(place)
		switch {
		case err != nil:
			fmt.Fprintf(h, "%s: %v\n", name, err)
		case name == "" && info.IsDir(): // other folders, such as node_modules, do not matter
		default:
			_ = filepath.WalkDir(place, func(file string, d fs.DirEntry, err error) error {
				if err != nil {
					fmt.Fprintf(h, "%s: %v\n", file, err)
					return nil
				}
				if info, err := d.Info(); err == nil && !d.IsDir() {
					fmt.Fprintf(h, "%s %d %d\n", file, info.Size(), info.ModTime().UnixNano())
				}
				return nil
			})
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}
