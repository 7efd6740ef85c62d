package bundle_test

import (
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

func TestOnlyAnEndpointForJobsRecurs(t *testing.T) {
	const sound = `post /a {"mode":"readwrite","authn_policies":[{"all_of":["jwt"]},"scheduler"],` +
		`"recurring":{"cron":"0 16 * * *","time_zone":"UTC"}}`
	parse := func(text string) error {
		parts := strings.SplitN(text, " ", 3)
		return fixture.Err(bundle.ParseRecurring(parts[0], parts[1], []byte(parts[2])))
	}
	fixture.Check(t, parse(sound))
	for _, c := range [][3]string{
		{"post", "put", "a POST"}, {"/a", "/{a}", "parameters"}, {"/a", "/ä", "plain path"},
		{"readwrite", "readonly", "writes"}, {"scheduler", "jwt", "policy"}, {"16", "24", "hour"},
		{"time_zone", "timezone", "must be like"}, {"UTC", "Zurich", "zone is unknown"},
	} {
		fixture.Fails(t, parse(strings.Replace(sound, c[0], c[1], 1)), c[2])
	}
}
