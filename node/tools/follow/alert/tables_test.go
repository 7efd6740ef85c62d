package alert

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAnAlertSaysWhatAProposalDoesBeforeItsTitle(t *testing.T) {
	text := `{"title":"Snapshots\"\u202e","actions":[` +
		strings.Repeat(`{"name":"trigger_snapshot"},`, 80) + `{"name":"remove_js_app"}]}`
	fixture.Equal(t, describeProposal([]byte(text), nil),
		`Make a snapshot (80 times); Remove the application; proposer's title: "Snapshots\"\u202e"`)
}

func TestAnAlertNamesTheOwner(t *testing.T) {
	raised, _ := new(Board).Update(&Observation{
		Owners: map[string]string{"1a2b3c4d5e": "bob"},
		Found:  []Alert{New(Trouble, "1a2b3c4d", "the evidence of node 1a2b3c4d")},
	}, Now{})
	fixture.Equal(t, raised[0].Text, "the evidence of bob's node 1a2b3c4d")
}
