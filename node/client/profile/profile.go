// Package profile keeps what a member's commands need under a name: the addresses of a service,
// its certificate, and where the member's keys are. A profile has paths, never a key.
//
// A profile is a file in a member's folder, or one of a Store. Only the user writes to the store,
// while a folder may come from anywhere: see ReadFolder.
package profile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
)

// FolderFile is the name of the profile in a member's folder.
const FolderFile = "concordat.profile.json"

// maxFileBytes bounds the file of a profile.
const maxFileBytes = 64 << 10

// Profile names a service and a member. In a file, paths are relative to that file.
type Profile struct {
	Name        string   `json:"name,omitempty"`
	URLs        []string `json:"urls,omitempty"`
	ServiceCert string   `json:"service_cert,omitempty"`
	MemberCert  string   `json:"member_cert,omitempty"`
	MemberKey   string   `json:"member_key,omitempty"`
	// Signer is a program that signs instead of MemberKey: a path, or a name to find in PATH.
	Signer      string `json:"signer,omitempty"`
	RecoveryKey string `json:"recovery_key,omitempty"`
	// Memory is the folder of the member's follower.
	Memory string `json:"memory,omitempty"`
	// Invitation is the file with which the member was invited.
	Invitation string `json:"invitation,omitempty"`
	// Allow is the default of --allow for the member's follower.
	Allow []string `json:"allow,omitempty"`

	file string // from which it was read
}

// File returns the file from which the profile was read, "" if there is none.
func (p *Profile) File() string { return p.file }

// NodesFile returns the file for the addresses that were learnt from the ledger. It is "" for a
// profile that has no file itself.
func (p *Profile) NodesFile() string {
	if p.file == "" {
		return ""
	}
	return nodesFileOf(p.file)
}

func nodesFileOf(path string) string { return strings.TrimSuffix(path, fileSuffix) + ".nodes" }

// Read reads a profile. The paths of the result are absolute.
func Read(path string) (*Profile, error) {
	text, err := textfile.ReadJSON(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	p, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("the profile %s: %w", path, err)
	}
	p.file = path
	return p, p.Resolve(filepath.Dir(path))
}

// parse ignores members that it does not know: a later version may have written them.
func parse(text []byte) (*Profile, error) {
	p := &Profile{}
	if err := json.Unmarshal(text, p); err != nil {
		return nil, err
	}
	return p, p.validate()
}

func (p *Profile) validate() error {
	for _, url := range p.URLs {
		if !strings.HasPrefix(url, "https://") || strings.Contains(url, ",") {
			return fmt.Errorf("the address %q: want https://HOST:PORT", url)
		}
	}
	if p.MemberKey != "" && p.Signer != "" {
		return errors.New("it names a key and a signer: remove one")
	}
	return nil
}

// Resolve makes the paths absolute, taking relative ones to begin at dir.
func (p *Profile) Resolve(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	paths := []*string{
		&p.ServiceCert, &p.MemberCert, &p.MemberKey, &p.RecoveryKey, &p.Memory, &p.Invitation,
	}
	if p.Signer != filepath.Base(p.Signer) {
		paths = append(paths, &p.Signer)
	}
	for _, path := range paths {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	return nil
}

// Write replaces a file by the profile, with its paths as they are. Only the user can read it.
func (p *Profile) Write(path string) error {
	if err := p.validate(); err != nil {
		return fmt.Errorf("the profile %s: %w", path, err)
	}
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return writePrivate(path, text)
}

func writePrivate(path string, line []byte) error {
	return atomicfile.Write(path, bytes.NewReader(append(line, '\n')),
		atomicfile.Options{Mode: 0o600})
}
