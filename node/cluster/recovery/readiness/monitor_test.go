package readiness

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

func TestAddNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		describe := func() Node { return Node{Command: "Auto"} }
		ahead := func() time.Time { return time.Now().Add(time.Hour) }
		peer, asked := &Monitor{Describe: describe, Now: ahead}, 0
		m := &Monitor{ID: "own", Describe: describe, Now: time.Now}
		m.FetchPeer = func(ctx context.Context, id string, report any) error {
			switch id {
			case "peer":
				*report.(*PeerReport) = peer.PeerReport()
				asked++
			case "silent":
				<-ctx.Done()
				return errors.New("no response")
			}
			return nil
		}
		m.CheckIn("restored", Follower{Seqno: 9})
		peer.CheckIn("advanced", Follower{Seqno: 1})
		time.Sleep(time.Second)
		peer.CheckIn("restored", Follower{Seqno: 2})
		m.CheckIn("advanced", Follower{Seqno: 8})
		for range 2 {
			r := &Report{
				Nodes:     []Node{{ID: "own"}, {ID: "peer"}, {ID: "silent"}, {ID: "older"}},
				Followers: m.listFollowers(),
			}
			m.AddNodes(r)
			fixture.Equal(t, r.Followers["restored"].Seqno, 2)
			fixture.Equal(t, r.Followers["advanced"].Seqno, 8)
			fixture.Equal(t, r.Nodes[1].ClockAhead, 3600)
			for i, command := range []string{"Auto", "Auto", "", ""} {
				fixture.Equal(t, r.Nodes[i].Command, command)
			}
		}
		fixture.Equal(t, asked, 1)
	})
}
