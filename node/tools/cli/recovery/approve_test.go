package recovery

import (
	"net/http"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
)

// Members approve at the same time, so the others may decide a proposal before this one's ballot.
func TestAnOvertakenBallotIsRetried(t *testing.T) {
	for code, want := range map[string]bool{"ProposalNotFound": true, "ResourceNotFound": false} {
		err := &client.ServiceError{Status: http.StatusNotFound, Code: code}
		fixture.Equal(t, isPassing(err), want, code)
	}
}

func TestTheQuestionAsksAboutSilentNodes(t *testing.T) {
	fixture.Equal(t, approvalQuestion(nil), "Help to open this service?")
	fixture.Contains(t, approvalQuestion([]string{"a"}), "Is each silent node off?")
}
