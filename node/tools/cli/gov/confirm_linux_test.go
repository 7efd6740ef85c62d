package gov_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/node/tools/cli"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// atTerminal runs a command whose input and errors are at a terminal, where a line was typed.
func atTerminal(t *testing.T, typed string, args ...string) fixture.CommandResult {
	return fixture.CommandAtTerminal(t, args, typed, func(terminal *os.File, out io.Writer) int {
		return cli.Main(args, cli.Stdio{In: terminal, Out: out, Err: terminal},
			func(string) string { return "" })
	})
}

// A member at a terminal and a script must both accept a doubt by its name.
func TestAYesStopsIfTheViewIsIncomplete(t *testing.T) {
	n := newSignedNode(t)
	request := filepath.Join(t.TempDir(), "vote.request")
	// check votes in each way, and looks whether a ballot was sent or prepared.
	check := func(answer string, want bool, more ...string) {
		t.Helper()
		prepare := slices.Concat(n.flags[:6], []string{"--prepare", request})
		for _, flags := range [][]string{n.flags, prepare} {
			args := slices.Concat([]string{"gov", "vote", n.id}, flags, more)
			for _, vote := range []func() fixture.CommandResult{
				func() fixture.CommandResult { return atTerminal(t, answer, args...) },
				func() fixture.CommandResult { return runCLI(t, append(args, "--accept", answer)...) },
			} {
				n.asked = nil
				_ = os.Remove(request)
				got := vote()
				_, err := os.Stat(request)
				isSent := strings.Contains(strings.Join(n.asked, " "), ":submit")
				fixture.Equal(t, err == nil || isSent, want, answer, got)
			}
		}
	}
	n.propose(harmless)
	check("", true)
	for _, c := range []struct {
		name  string
		doubt func()
	}{
		{"Incomplete", func() { n.preview(object{"omitted": object{"rows": object{"public:t": 2}}}) }},
		{"Incomplete", func() { delete(n.answers, n.path("/preview")) }},
		{"Unverified", func() { delete(n.answers, n.path("/signature")) }},
		{"PreviewDiffers", func() { n.propose(encodeProposal(t, setConstitution(constitution.Default()))) }},
	} {
		n.propose(harmless)
		c.doubt()
		n.flags.gov(t, "vote", n.id, "--yes").Exits(cmdutil.ExitRefused).
			PrintsStderr("WARNING "+c.name, "--accept "+c.name)
		check("y", false)
		check("SilentNodes", false)
		check(c.name, true)
	}
	check("", true, "--no")

	n.answers[n.path("/actions")] = harmless // which the proposer has not signed
	check("Unverified", false, "--accept", "Unverified,Incomplete,PreviewDiffers")

	delete(n.answers, n.path("/actions"))
	check("", false)
	check("", true, "--accept", "Unverified")
}

func TestAYesShowsTheSeriousWarnings(t *testing.T) {
	n := newSignedNode(t)
	n.propose(harmless)
	n.preview(object{"warnings": []object{
		{"code": "AuthorityEnds", "text": "one key"}, {"code": "LeaverCanRead", "text": "as ever"},
	}})
	prepare := []string{"vote", n.id, "--prepare", filepath.Join(t.TempDir(), "vote.request")}
	const want = "WARNING AuthorityEnds: one key"
	fixture.Equal(t, n.flags[:6].gov(t, prepare...).Errs, want+"\n")
	got := atTerminal(t, "", slices.Concat([]string{"gov"}, prepare, n.flags[:6])...)
	warnings, advice, _ := strings.Cut(got.Exits(cmdutil.ExitOK).Errs, "\n\n")
	fixture.Equal(t, warnings, want)
	fixture.Contains(t, advice, "concordat gov vote --finish "+prepare[3]+" --signature FILE")
	n.flags[:6].gov(t, append(prepare, "--no")...).PrintsNoStderr()
}

// A person is told the next step. A script gets the same result without it.
func TestEachStepOfAProposalNamesTheNext(t *testing.T) {
	n := newSignedNode(t)
	n.propose(harmless)
	open := object{"proposalId": n.id, "proposalState": "Open", "proposerId": n.member()}
	n.put("/gov/members/proposals", object{"value": []object{open}})
	t.Chdir(t.TempDir())
	fixture.Write(t, "p.json", harmless)
	for _, c := range []struct {
		line  string
		flags []string
		want  string
	}{
		{"new trigger_snapshot --add-to a;b", nil, "  concordat gov propose 'a;b' --vote"},
		{"propose p.json --prepare r", n.flags[:6], "  concordat gov propose --finish r --signature FILE"},
		{"show", n.flags[:4], "1 proposal is open, at the top of this list. Before you vote, run `concordat gov diff ID`."},
		{"show " + n.id, n.flags[:4], "  concordat gov diff " + n.id},
		{"diff " + n.id, n.flags[:4], "  concordat gov vote " + n.id},
	} {
		args := slices.Concat([]string{"gov"}, strings.Fields(c.line), c.flags)
		got := atTerminal(t, "", args...).Exits(cmdutil.ExitOK)
		fixture.Equal(t, strings.HasSuffix(got.Errs, c.want+"\n"), true, got)
		runCLI(t, args...).Exits(cmdutil.ExitOK).PrintsNoStderr()
		atTerminal(t, "", append(args, "--output", "json")...).PrintsNoStderr()
	}
	n.preview(object{"applies": false, "failure": "no"})
	got := atTerminal(t, "", slices.Concat([]string{"gov", "diff", n.id}, n.flags[:4])...)
	fixture.Equal(t, strings.Contains(got.Exits(cmdutil.ExitRefused).Errs, "gov vote"), false, got)
}

func TestOnlyAnOpenProposalAsksForVotes(t *testing.T) {
	for _, state := range []string{"Open", "Accepted"} {
		flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.HasSuffix(r.URL.Path, "preview"):
				fmt.Fprint(w, `{"valid":true,"applies":true,"omitted":{}}`)
			case r.Method == http.MethodPost:
				w.Header().Set("x-ms-ccf-transaction-id", "2.9")
				fmt.Fprintf(w, `{"proposalId":"p1","proposalState":%q}`, state)
			default:
				(&fakeService{status: "Committed"}).ServeHTTP(w, r)
			}
		}))
		propose := slices.Concat([]string{"gov", "new", "trigger_snapshot"}, flags)
		got := atTerminal(t, "", append(propose, "--vote")...).Exits(cmdutil.ExitOK)
		asks := strings.HasSuffix(got.Errs, "  concordat gov diff p1\n  concordat gov vote p1\n")
		fixture.Equal(t, asks, state == "Open", got)
		atTerminal(t, "", append(propose, "--dry-run")...).Exits(cmdutil.ExitOK).
			PrintsStderr("repeat the command without --dry-run")
	}
}
