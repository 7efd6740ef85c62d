//go:build !(linux && amd64)

package main

import "errors"

// makeFaultsFatal is needed only where the engine is rewritten.
func makeFaultsFatal() error { return errors.ErrUnsupported }
