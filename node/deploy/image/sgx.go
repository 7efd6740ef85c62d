package main

import "io/fs"

// sgxVariant returns an image that runs a signed enclave. root has the enclave, EGo's loader and
// their libraries. The loader is the first process: `ego run` would only wrap it.
func sgxVariant(root fs.FS, simulation bool) (imageVariant, error) {
	v := imageVariant{
		entrypoint: []string{
			"/opt/ego/bin/ego-host", "/opt/ego/share/ego-enclave:/opt/concordat/concordat-enclave",
		},
		// The enclave sees /data/node, and nothing else.
		cmd:   []string{"node", "--config", "config.json"},
		files: []layerFile{{name: "data/node/", mode: 0o750, owner: userID}},
		// The quote provider keeps its cache in the first folder that is named, also if it cannot
		// write there, as in the home /data.
		env: []string{"LD_LIBRARY_PATH=/usr/lib/x86_64-linux-gnu", "XDG_CACHE_HOME=/tmp"},
	}
	if simulation {
		v.env = append(v.env, "OE_SIMULATION=1")
	}
	err := fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		f, err := readFile(root, name, e)
		v.files = append(v.files, f)
		return err
	})
	return v, err
}

func readFile(root fs.FS, name string, e fs.DirEntry) (layerFile, error) {
	if e.IsDir() {
		return layerFile{name: name + "/", mode: 0o755}, nil
	}
	info, err := e.Info()
	if err != nil {
		return layerFile{}, err
	}
	data, err := fs.ReadFile(root, name)
	return layerFile{name: name, mode: int64(info.Mode().Perm()), data: data}, err
}
