//go:build integration

package spin

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var ownSettings = flag.String("settings", "", "search with these settings only: see recovery.pml")

// search is one run of the verifier.
type search struct {
	name, settings string
	// violates is the property for which it must find a counterexample, "" if there must be none.
	violates string
}

// mutation is a proof with settings of bugs.pml. So nothing but these causes its counterexample.
type mutation struct{ bugs, proof, violates string }

func listSearches() (list []search) {
	if *ownSettings != "" {
		return []search{{"own settings", *ownSettings, ""}}
	}
	for _, settings := range proofs {
		list = append(list, search{settings, settings, ""})
	}
	for _, m := range slices.Concat(findings, mutations) {
		settings := strings.ReplaceAll(m.bugs+" ", " ", "=1; ") + m.proof
		list = append(list, search{m.bugs, settings, m.violates})
	}
	return append(list, risks...)
}

func TestModel(t *testing.T) {
	searches := listSearches()
	var settings []string
	for _, s := range searches {
		settings = append(settings, s.settings)
	}
	v := buildVerifier(t, settings)
	for _, s := range searches {
		t.Run(s.name, func(t *testing.T) {
			violated := fixture.Must(v.search(t, s.settings))(t)
			if violated != "" {
				t.Logf("%s is violated:\n%s", violated, v.story(t, s.settings))
			}
			fixture.Equal(t, violated, s.violates, "the violated property")
		})
	}
	t.Run("a limit of depth is no proof", func(t *testing.T) {
		fixture.Fails(t, fixture.Err(v.search(t, settings[0], "-m5")), errIncomplete)
	})
	t.Run("a limit of memory is no proof", func(t *testing.T) {
		fixture.Fails(t, fixture.Err(v.search(t, settings[0], "-w30")), errIncomplete)
	})
}

func TestEachBugIsPlantedInAProof(t *testing.T) {
	var planted []string
	for _, m := range slices.Concat(findings, mutations) {
		fixture.Equal(t, slices.Contains(proofs, m.proof), true, m.bugs)
		planted = append(planted, strings.Fields(m.bugs)...)
	}
	declared := regexp.MustCompile(`hidden byte (\w+)`)
	for _, match := range declared.FindAllStringSubmatch(string(fixture.File(t, "bugs.pml")), -1) {
		fixture.Equal(t, slices.Contains(planted, match[1]), true, match[1])
	}
}
