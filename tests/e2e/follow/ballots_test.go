//go:build integration

package follow

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// outvote passes an action with two plain ballots. The third is never a yes, but has another result
// a second later. outvote returns after that.
func outvote(s *drill.Service, n *drill.Node, action drill.Action) {
	c := fixture.Must(n.Client())(s)
	defer c.Close()
	text := fixture.Must(json.Marshal(map[string]any{"actions": []any{action}}))(s)
	p := fixture.Must(c.Propose(s.Context(), s.Members[0].Member, text))(s)
	turns := time.Now().Add(time.Second)
	const yes = "export function vote() { return true; }"
	turning := fmt.Sprintf(`export function vote() {
		if (Date.now() >= %d || Math.random() < 0.1) throw new Error("changed"); return false; }`,
		turns.UnixMilli())
	for i, ballot := range []string{turning, yes, yes} {
		p = fixture.Must(c.Vote(s.Context(), s.Members[i].Member, p.ID, ballot))(s)
	}
	fixture.Equal(s, p.State, "Accepted")
	fixture.Check(s, c.WaitCommitted(s.Context(), p.TxID))
	time.Sleep(time.Until(turns))
}

// The ballot of an outvoted member reads the clock. That makes no follower accuse the service, and
// keeps none from following a recovery.
func TestOneBallotDoesNotStopFollowers(t *testing.T) {
	t.Parallel()
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", "", ""))
	s.Adjust = func(config map[string]any) { sandbox.ServeFiles(0, config) }
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()
	o := newOrganisation(t, s.Cert)
	follows := func(when string) {
		end := writeValues(s, n)
		code, out := service.Run(o, append(o.args(nodeURL(t, n)), "--once")...)
		if code != 0 || feedThrough(string(fixture.File(t, o.file("feed"))), end) == "" {
			t.Fatalf("%s: exit code %d, and the feed must have %s\n%s", when, code, end, out)
		}
		if _, out := service.Run(t, "follow", "status", o.file("copy")); strings.Contains(out,
			"had not decided") {
			t.Errorf("%s: %s", when, out)
		}
	}
	outvote(s, n, drill.Action{Name: "trigger_ledger_chunk"})
	follows("after a proposal")

	n.Kill()
	n = s.Recover(n.Files())
	outvote(s, n, s.OpenAction())
	s.SubmitOwn(s.Members[1], n)
	s.WaitOpen()
	follows("after a recovery")

	n.Stop()
	code, out := service.Run(t, "ledger", "show", n.Files().Ledger, "--governance", "--replay")
	if code != 0 || strings.Contains(out, "cannot be repeated") {
		t.Errorf("an auditor gets exit code %d:\n%s", code, out)
	}
}
