package doctor

import (
	"testing"

	"concordat/node/tools/operate/health"
	"concordat/tests/fixture"
)

func TestOnlyAMissThatIsNotAcceptedFailsTheChecklist(t *testing.T) {
	checks := []health.Check{
		{Row: "platform", Verdict: health.Missed}, {Row: "keys"},
		{Row: "backups", Verdict: health.Missed}, {Row: "backups", Verdict: health.Missed},
	}
	fixture.DeepEqual(t, Judge(checks, []string{"platform"}), error(&MissError{[]string{"backups"}}))
	fixture.Check(t, Judge(checks, []string{"platform", "backups"}))
}
