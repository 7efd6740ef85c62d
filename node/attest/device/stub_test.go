//go:build !(ego && cgo)

package device

import (
	"testing"

	"concordat/ledger/fixture"
)

func TestWithoutTheTagThereIsNoEGo(t *testing.T) {
	fixture.Fails(t, fixture.Err(OpenSGX()), ErrNotBuilt, "a build without EGo says")
}
