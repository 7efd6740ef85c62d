// Package sgxmanifest reads and checks the manifest of an SGX enclave under EGo (enclave.json).
// `ego sign` makes from it what the processor measures: the size of the memory, and the files and
// variables that come from the host. Lint finds faults that keep the enclave from starting, make it
// unsafe, or leave a node too little memory.
package sgxmanifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Manifest is enclave.json, with EGo's names.
type Manifest struct {
	Exe             string  `json:"exe"`
	Key             string  `json:"key"`
	Debug           bool    `json:"debug"`
	Marble          bool    `json:"marble"`
	HeapSize        int     `json:"heapSize"` // MiB
	ExecutableHeap  bool    `json:"executableHeap"`
	ProductID       int     `json:"productID"`
	SecurityVersion int     `json:"securityVersion"`
	Mounts          []Mount `json:"mounts"`
	Env             []Env   `json:"env"`
	Files           []File  `json:"files"`
}

// Mount is a folder in the enclave's file system.
type Mount struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	Type     string `json:"type"` // hostfs or memfs
	ReadOnly bool   `json:"readOnly"`
}

// Env is an environment variable: a fixed value, or the host's.
type Env struct {
	Name     string `json:"name"`
	Value    string `json:"value"`
	FromHost bool   `json:"fromHost"`
}

// File is a file that is measured with the code.
type File struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

// maxManifest bounds a manifest, in bytes.
const maxManifest = 1 << 20

// Parse reads a manifest. A key that EGo does not know is an error: EGo would silently ignore the
// setting.
func Parse(text []byte) (*Manifest, error) {
	if len(text) > maxManifest {
		return nil, fmt.Errorf("the manifest has %d bytes, at most %d", len(text), maxManifest)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	m := &Manifest{}
	if err := d.Decode(m); err != nil {
		return nil, fmt.Errorf("the manifest: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("the manifest: there is text after the JSON object")
	}
	return m, nil
}
