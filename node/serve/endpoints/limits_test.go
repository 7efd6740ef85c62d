package endpoints

import (
	"testing"

	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// A proposal that can never fit gets 413, and not a 503 that asks to send it again.
func TestTheLargestProposalFitsIntoMemory(t *testing.T) {
	largest := server.Limit{Bytes: 64 << 20, Text: "64MB"}
	for share, want := range map[int]server.Limit{
		16 << 20: {Bytes: 11 << 20, Text: "11MB"}, 1 << 30: largest,
	} {
		l := server.Limits{BodyByPath: map[string]server.Limit{"/p": largest}}
		setMemoryLimits(&l, share)
		fixture.Equal(t, l.BodyByPath["/p"], want)
	}
}
