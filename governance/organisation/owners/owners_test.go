package owners

import (
	"testing"

	"concordat/governance/organisation"
	"concordat/tests/fixture"
)

func TestOnlyCertainOwnersAreNamed(t *testing.T) {
	n := Of(organisation.List{
		{Name: "bob", OperatorID: "b0b0b0b0"},
		{Name: "twin", OperatorID: "a1a1a1a1"}, {Name: "Twin", OperatorID: "a2a2a2a2"},
	})
	for id, operator := range map[string]string{
		"11111111aa": "b0b0b0b0", "22222222aa": "b0b0b0b0", "22222222bb": "", "33333333": "a1a1a1a1",
	} {
		n.Add(id, operator)
	}
	for text, want := range map[string]string{
		"node 11111111 of operator b0b0b0b0": "bob's node 11111111 of bob's operator b0b0b0b0",
		"on node 44444444… 11111111…":        "on node 44444444… and bob's node 11111111…",
		"the seat of 11111111":               "the seat of bob's node 11111111",
	} {
		fixture.Equal(t, n.Label(text), want)
	}
	for _, text := range []string{
		"node 22222222", "node 33333333", "run --node 11111111", "bob's node 11111111",
	} {
		fixture.Equal(t, n.Label(text), text)
	}
}
