package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// record says what an enclave was made of, and what nodes report of it.
type record struct {
	Measurement string            `json:"measurement"`
	HostData    string            `json:"host_data"` // in simulation, where nodes are virtual
	Inputs      map[string]string `json:"inputs"`
}

// newRecord describes the enclave of the working directory. inputs are given as NAME=VALUE.
func newRecord(measurement string, inputs []string, packages io.Reader) (*record, error) {
	hostData, err := computeHostData(programFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", programFile, err)
	}
	digests, err := hashSources(packages)
	if err != nil {
		return nil, fmt.Errorf("the sources: %w", err)
	}
	for _, input := range inputs {
		name, value, _ := strings.Cut(input, "=")
		digests[name] = value
	}
	return &record{measurement, hostData, digests}, nil
}

// goPackage is a package as `go list -json` prints it.
type goPackage struct {
	ImportPath, Dir string
	Module          *struct{ Path string } // nil in Go's library

	GoFiles, CgoFiles, CFiles, HFiles, SFiles, SysoFiles, EmbedFiles []string
}

// hashSources returns a digest for each module, of the files that are compiled.
func hashSources(packages io.Reader) (map[string]string, error) {
	hashes := map[string]hash.Hash{}
	for list := json.NewDecoder(packages); list.More(); {
		var p goPackage
		err := list.Decode(&p)
		if err != nil {
			return nil, err
		}
		name := "sources of Go's library"
		if p.Module != nil {
			name = "sources of " + p.Module.Path
		}
		if hashes[name] == nil {
			hashes[name] = sha256.New()
		}
		for _, file := range slices.Concat(p.GoFiles, p.CgoFiles, p.CFiles, p.HFiles, p.SFiles,
			p.SysoFiles, p.EmbedFiles) {
			text, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(hashes[name], "%x  %s/%s\n", sha256.Sum256(text), p.ImportPath, file)
		}
	}
	digests := map[string]string{}
	for name, h := range hashes {
		digests[name] = fmt.Sprintf("%x", h.Sum(nil))
	}
	return digests, nil
}

func readRecord(name string) (*record, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("AGAINST: %w", err)
	}
	var r record
	err = json.Unmarshal(text, &r)
	if err != nil || r.Measurement == "" || len(r.Inputs) == 0 {
		return nil, fmt.Errorf("AGAINST=%s: want the %s that `make enclave` wrote for another member",
			name, recordFile)
	}
	return &r, nil
}

// compare goes by the measurement. The other's inputs are that member's word, and serve to name the
// cause of a difference.
func (r *record) compare(other *record, out io.Writer) error {
	if r.Measurement == other.Measurement {
		fmt.Fprintln(out, "The other enclave is identical to your build.")
		return nil
	}
	fmt.Fprintln(out, "The other enclave differs from your build:")
	show := func(name, own, theirs string) {
		if own != theirs { // quoted, so that another's text cannot steer the terminal
			fmt.Fprintf(out, "  %q is different\n    yours  %q\n    theirs %q\n", name, own, theirs)
		}
	}
	all := maps.Clone(other.Inputs)
	maps.Copy(all, r.Inputs)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		show(name, r.Inputs[name], other.Inputs[name])
	}
	show("measurement", r.Measurement, other.Measurement)
	return errDifferent
}
