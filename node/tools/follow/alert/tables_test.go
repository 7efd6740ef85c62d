package alert

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAnAlertSaysWhatAProposalDoesBeforeItsTitle(t *testing.T) {
	text := `{"title":"Snapshots\"\u202e","actions":[` +
		strings.Repeat(`{"name":"trigger_snapshot"},`, 80) + `{"name":"remove_js_app"}]}`
	fixture.Equal(t, describeProposal([]byte(text)),
		`Make a snapshot (80 times); Remove the application; proposer's title: "Snapshots\"\u202e"`)
}
