package testrun

import (
	"path/filepath"
	"testing"

	"concordat/node/tools/develop/appmanifest"
	"concordat/tests/fixture"
)

var samples = []string{"banking", "customers", "invoices", "loans"}

func TestTheSamplesKeepTheirSecrets(t *testing.T) {
	for _, name := range append(samples, "clean-room") {
		dir := filepath.Join(fixture.Root(t), "js-apps", name)
		suite := fixture.Must(load(t, dir))(t)
		for _, r := range runAll(t, suite) {
			fixture.Equal(t, r.Passed, true, r)
		}
		sizes := appmanifest.FromBundle(suite.bundle).Sizes()
		needed, _ := suite.Sizes.Smallest(sizes)
		fixture.Equal(t, needed, sizes, name)
	}
}
