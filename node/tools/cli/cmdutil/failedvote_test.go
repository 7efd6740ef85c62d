package cmdutil

import (
	"net/http"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
)

func TestOnlyAVoteThatCanWorkIsAdvisedAgain(t *testing.T) {
	for message, c := range map[string]struct {
		status int
		advice string
	}{
		"Failed to apply(): a built-in app": {http.StatusInternalServerError, "gov withdraw p1"},
		"Failed to resolve(): no rule":      {http.StatusInternalServerError, "gov withdraw p1"},
		"The proposal is not open":          {http.StatusBadRequest, "gov show p1"},
		"There is no primary":               {http.StatusServiceUnavailable, "gov vote p1"},
	} {
		err := explainFailedVote("p1", &client.ServiceError{Status: c.status, Message: message})
		fixture.Contains(t, err.Error(), c.advice, message)
	}
}
