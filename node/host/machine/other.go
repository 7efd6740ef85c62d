//go:build !linux

package machine

import "errors"

// RunIfFirst returns: images have Linux.
func RunIfFirst([]string) {}

// CloseEvidence fails: images have Linux.
func CloseEvidence() ([]string, error) { return nil, errors.ErrUnsupported }
