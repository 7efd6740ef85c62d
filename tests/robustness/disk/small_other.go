//go:build !linux

package disk

import (
	"errors"
	"os/exec"
)

// Tmpfs exists on Linux only.
type Tmpfs struct{}

// ErrNotAllowed: this process may not mount file systems.
var ErrNotAllowed = errors.New("this process may not mount file systems")

// Mount always fails on this system.
func Mount(string, string) (*Tmpfs, error) { return nil, ErrUnsupported }

// InNamespaces does nothing on this system.
func InNamespaces(*exec.Cmd) {}

// Fill always fails on this system.
func (*Tmpfs) Fill(uint64) error { return ErrUnsupported }

// Empty always fails on this system.
func (*Tmpfs) Empty() error { return ErrUnsupported }

// Unmount always fails on this system.
func (*Tmpfs) Unmount() error { return ErrUnsupported }
