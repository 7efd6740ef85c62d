//go:build !(ego && cgo)

package device

import (
	"testing"

	"concordat/tests/fixture"
)

func TestWithoutTheTagThereIsNoEGo(t *testing.T) {
	fixture.Fails(t, fixture.Err(OpenSGX()), ErrNotBuilt, "a build without EGo says")
}
