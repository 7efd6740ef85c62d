//go:build integration && linux

package floods

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// hungryScripts are within the limits of heap and steps.
var hungryScripts = []string{
	`return "é".repeat(99000).repeat(1000)`,
	`throw new Error("é".repeat(99000).repeat(900))`,
	`for (const a = [], b = Array(5000).fill(0); ; ) a.push(...b)`,
}

func proposal(t testing.TB, name string, args service.Args) []byte {
	return fixture.Encode(t, service.Args{"actions": []service.Action{{Name: name, Args: args}}})
}

// floodAsMember counts the ballots that ran. Refusals are the node's right.
func floodAsMember(f *flood, c *client.Client, m *client.Member, cast *atomic.Int64) {
	f.repeat(12, func(_ *http.Client, connection, round int) {
		script := hungryScripts[(connection+round)%len(hungryScripts)]
		unique := fmt.Sprintf("// %d %d", connection, round)
		hungry := proposal(f.s, "set_constitution", service.Args{
			"constitution": "(() => {" + script + "})() " + unique + strings.Repeat(" ", round%2<<19),
		})
		switch connection % 4 {
		case 0:
			_, _ = c.PreviewText(f.ctx, m, hungry)
		case 1:
			_, _ = c.Propose(f.ctx, m, hungry)
		default:
			p, err := c.Propose(f.ctx, m, proposal(f.s, "set_member_data", service.Args{
				"member_id": m.ID, "member_data": service.Args{"note": unique},
			}))
			if err == nil && fixture.Err(c.Vote(f.ctx, m, p.ID, ballotOf(script))) == nil {
				cast.Add(1)
				_, _ = c.Preview(f.ctx, p.ID)
			}
		}
		time.Sleep(100 * time.Millisecond)
	})
}

func ballotOf(script string) string { return "export function vote() {" + script + "}" }

// The member is also a user, and casts a hungry ballot on its own expulsion.
func TestAMemberWhoFloodsIsExpelled(t *testing.T) {
	s := startService(t, 1, 3)
	n, rival, ctx := s.Leader(), s.Member(2), t.Context()
	c := s.As("", n)
	p := fixture.Must(c.Propose(ctx, s.Member(0), fixture.Encode(t, service.Args{
		"actions": []service.Action{
			{Name: "set_recovery_threshold", Args: service.Args{"recovery_threshold": 1}},
			{Name: "remove_member", Args: service.Args{"member_id": rival.ID}},
		},
	})))(t)
	fixture.Must(c.Vote(ctx, rival, p.ID, ballotOf(hungryScripts[2])))(t)

	f := newFlood(s, n)
	defer f.stop()
	var cast atomic.Int64
	floodAsMember(f, s.As("member2", n), rival, &cast)
	fullHeaps(f)
	time.Sleep(*duration)
	service.Wait(t, "hungry ballots have run", func() bool { return cast.Load() >= 3 })
	began := time.Now()
	for i := range 2 {
		p = fixture.Must(c.Vote(ctx, s.Member(i), p.ID, client.BallotYes))(t)
	}
	fixture.Equal(t, p.State, "Accepted")
	fixture.Check(t, c.WaitCommitted(ctx, p.TxID))
	t.Logf("the expulsion took %v beside %d ballots: %s", time.Since(began), cast.Load(),
		memoryUsage(t, n))
	f.stop()
	for _, account := range []string{"governance_scripts", "large_governance_script"} {
		service.Wait(t, "all leases of "+account+" end", func() bool {
			return fetchMetric(s, n, fmt.Sprintf("memory_used_bytes{account=%q}", account)) == 0
		})
	}
}
