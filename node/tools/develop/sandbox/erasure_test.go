package sandbox

import (
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

func TestOnlyAnAppThatNamesErasureUsesIt(t *testing.T) {
	for source, want := range map[string]bool{
		`concordat.erasure.table("t")`:                   true,
		`globalThis.concordat?.erasure`:                  true,
		`concordat["erasure"]`:                           true,
		`const { erasure: e, kv } = concordat;`:          true,
		`concordat.now() // type erasure`:                false,
		`const { erasure } = body; concordat.erasures()`: false,
	} {
		b := &bundle.Bundle{Modules: []bundle.Module{{Module: source}}}
		fixture.Equal(t, usesErasure(b), want, source)
	}
	fixture.Equal(t, usesErasure(nil), false)
}
