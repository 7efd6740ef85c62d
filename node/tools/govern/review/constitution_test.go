package review

import (
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
)

func TestOnlyTheUpdateOfTheConstitutionInForceIsGenuine(t *testing.T) {
	const own, backdoor = "\nconst ours = 1;\n", "\nactions.delete(\"remove_member\");\n"
	files, today := constitution.Files(), constitution.Default()
	older := constitution.Join(files[:len(files)-3])
	updated := fixture.Must(constitutions.Upgrade(older+own, false))(t).Text
	for name, c := range map[string]struct {
		inForce, proposed, rank, words string
		deviates                       bool
	}{
		"the default":     {older, today, Note, "is genuine: it is the default of your program", false},
		"own rules stay":  {older + own, updated, Note, "own rules stay", false},
		"virtual nodes":   {older, constitution.Development(), Caution, "admit virtual nodes", false},
		"tampered":        {older, today + backdoor, Danger, "NOT a genuine one", true},
		"an amendment":    {today, today + own, Danger, "NOT a genuine one", false},
		"own rules go":    {older + own, today, Danger, "could be lost", false},
		"a step back":     {today, older, Danger, "could be lost", false},
		"nothing to tell": {"", today, Danger, "could be lost", false},
	} {
		verdict := JudgeConstitution(c.inForce, c.proposed)
		fixture.Equal(t, verdict.Genuine, c.rank != Danger, name)
		deviation := strings.Join(verdict.Deviation, "\n")
		fixture.Equal(t, strings.Contains(deviation, "+actions.delete"), c.deviates, name)
		fixture.Equal(t, len(verdict.Deviation) < 10, true, name)
		list := verdict.replaceWarning([]client.Warning{
			{Code: preview.ConstitutionChanged, Text: "what an older node thinks"},
		})
		fixture.Equal(t, len(list), 1, name)
		fixture.Equal(t, list[0].Rank, c.rank, name)
		fixture.Contains(t, list[0].Text, c.words, verdict.SHA256)
	}
}

func TestWarningsAreRankedByTheProgramAndNotByTheNode(t *testing.T) {
	const admission = `{"name":"admit_organisation"}`
	for actions, want := range map[string]string{
		admission: "Unknown danger, DecryptsAlone danger, LeaverCanRead note, NodesWithoutVote note",
		admission + `,{"name":"set_node_replacement"}`: "NodesWithoutVote danger, Unknown danger, DecryptsAlone danger, LeaverCanRead note",
	} {
		list := []client.Warning{
			{Code: preview.LeaverCanRead}, {Code: preview.NodesWithoutVote}, {Code: "Unknown"},
			{Code: preview.DecryptsAlone, Rank: Note},
		}
		RankWarnings(t.Context(), nil, []byte(`{"actions":[`+actions+`]}`), list)
		var got []string
		for _, w := range list {
			got = append(got, w.Code+" "+w.Rank)
		}
		fixture.Equal(t, strings.Join(got, ", "), want)
	}
}
