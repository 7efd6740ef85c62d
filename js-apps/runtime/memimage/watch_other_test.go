//go:build !linux

package memimage

import "testing"

var ways map[string]func(t *testing.T) func()
