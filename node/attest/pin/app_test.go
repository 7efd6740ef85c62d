package pin

import (
	"testing"

	"concordat/ledger/answer"
	"concordat/tests/fixture"
)

func TestAPinAllowsOnlyTheAppThatItNames(t *testing.T) {
	p := Pin{App: "a", Code: []Code{{Measurement: "m", HostData: "h"}, {DID: "d", HostData: "image"}}}
	for app, allowed := range map[answer.App]bool{
		{Kind: answer.KindVoted, Digest: "a"}:                           true,
		{Kind: answer.KindVoted, Digest: "b"}:                           false,
		{Kind: answer.KindCustom, Digest: "a"}:                          false,
		{Kind: answer.KindProgram, Measurement: "m", HostData: "h"}:     true,
		{Kind: answer.KindProgram, Measurement: "x", HostData: "h"}:     false,
		{Kind: answer.KindProgram, Measurement: "m", HostData: "x"}:     false,
		{Kind: answer.KindProgram, Measurement: "x", HostData: "image"}: true,
	} {
		fixture.Equal(t, p.AllowsApp(app) == nil, allowed, app)
	}
}
