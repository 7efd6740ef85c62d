package action_test

import (
	"strings"
	"testing"

	"concordat/governance/action"
	"concordat/tests/fixture"
)

func digits(digit string) string { return strings.Repeat(digit, 64) }

func directory() *action.Directory {
	node := func(code string, trusted bool) action.Node {
		return action.Node{
			Operator: digits("a"), Addresses: []string{"10.0.0.3:8000"}, Platform: "virtual",
			Code: code, Trusted: trusted,
		}
	}
	return &action.Directory{
		Members: map[string]string{digits("a"): "west", digits("b"): "bob).\n2. Nothing\u202e"},
		Users:   map[string]string{digits("c"): "carol"},
		Nodes: map[string]action.Node{
			digits("1"): node("old", true), digits("2"): node("old", false),
			digits("3"): node("new", false),
		},
		LastRetained: "2.57",
	}
}

func describeStep(t *testing.T, name string, args map[string]any) action.Step {
	text := fixture.Encode(t, map[string]any{"actions": []any{
		map[string]any{"name": name, "args": args},
	}})
	return action.DescribeWith([]byte(text), directory())[0]
}

func TestEveryIDGetsItsName(t *testing.T) {
	known := map[string][2]string{
		"member": {digits("A"), "west"}, "operator": {digits("a"), "west"},
		"user": {digits("c"), "carol"}, "node": {digits("2"), "10.0.0.3:8000"},
	}
	for _, a := range action.Actions() {
		for _, f := range a.Fields {
			if f.Of == "" {
				continue
			}
			var value any = known[f.Of][0]
			if f.Kind == action.HexList {
				value = []any{value}
			}
			step := describeStep(t, a.Name, map[string]any{f.Name: value})
			fixture.Contains(t, step.Sentence, known[f.Of][1])
			fixture.Equal(t, step.NeedsDirectory(), true, a.Name)
		}
	}
}

func TestSentencesWithNames(t *testing.T) {
	trust := func(digit string) action.Step {
		return describeStep(t, "transition_node_to_trusted", map[string]any{
			"node_id": digits(digit),
		})
	}
	fixture.Equal(t, trust("2").Title, "Trust node 22222222… at 10.0.0.3:8000")
	fixture.Contains(t, trust("2").Sentence,
		digits("2")+" of operator west (aaaaaaaa…) at 10.0.0.3:8000 (virtual, same code) take")
	fixture.Contains(t, trust("3").Sentence, "(virtual, different code new, which no other")
	fixture.Contains(t, trust("4").Sentence, "Lets node "+digits("4")+" take part")

	removal := describeStep(t, "remove_member", map[string]any{"member_id": digits("b")})
	fixture.Contains(t, removal.Sentence, `member "bob).\n2. Nothing\u202e" (id `+digits("b")+")")

	recovery := describeStep(t, action.Opening, map[string]any{"previous_service_identity": "x"})
	fixture.Equal(t, recovery.Title, "Open the service after a recovery")
	fixture.Contains(t, recovery.Sentence, "Transactions up to 2.57 are kept")
}
