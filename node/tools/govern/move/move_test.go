package move

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"concordat/governance/tables"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

const original = `{"big":9007199254740993,"node_certificate":{"subject_alt_names":["dNSName:old"]},
"network":{"node_to_node_interface":{"bind_address":"old:2"},"rpc_interfaces":{
"a":{"bind_address":"0.0.0.0:1","published_address":"old:1"},"b":{"bind_address":"old:3"}}}}`

func newFolder(t *testing.T) (Folder, *State) {
	f := Folder(fixture.Tree(t, t.TempDir(), map[string]string{
		founding.NodeConfigFile: original, "operator_cert.pem": string(pki.Authority(t, "bob").PEM),
	}))
	return f, &State{Seats: []Seat{{f.Operator(), []string{"old:1", "old:3"}}}}
}

func (s *State) allow(host string) {
	s.Moves = []tables.OpenMove{{
		Operator: s.Seats[0].Operator,
		Move:     tables.Move{From: "old:1", Address: host + ":5", PeerAddress: host + ":6"},
	}}
}

func TestAMoveIsCarriedOutCorrectedAndUndone(t *testing.T) {
	f, s := newFolder(t)
	start := func() string {
		for range 2 { // as after a power cut
			fixture.Must(f.follow(s, func(object) place { return here }))(t)
		}
		return string(f.read(founding.NodeConfigFile))
	}
	fixture.Equal(t, start(), original)
	s.allow("typo")
	fixture.Contains(t, start(), `"typo:5"`)
	s.allow("new")
	fixture.Check(t, f.SaveBind("new:5", "inner"))
	moved := start()
	fixture.Contains(t, moved, `"new:5"`, `"new:6"`, `"new:3"`, `"inner:5"`, "dNSName:new",
		"9007199254740993")
	s.Moves = nil
	fixture.Equal(t, start(), string(encode(parseConfiguration([]byte(original)))))
	s.allow("new")
	start()
	s.Moves, s.Seats[0].Addresses = nil, []string{"new:5", "new:3"}
	fixture.Equal(t, start(), moved)
	fixture.Equal(t, len(f.read(beforeFile)), 0)
}

// A removed node that was left running shows for ever the seats of the day when it left.
func TestARemovedNodeUndoesNoMove(t *testing.T) {
	f, s := newFolder(t)
	s.allow("new")
	fixture.Must(f.follow(s, func(object) place { return here }))(t)
	authority := pki.Authority(t, "service")
	fixture.Check(t, f.write("node/service_cert.pem", authority.PEM))
	serveOldSeat := func(status tables.NodeStatus) string {
		return pki.Host(t, "127.0.0.1", authority).Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"status":%q,"seats":[{"operator":%q,"rpc_addresses":["old:1","old:3"]}]}`,
				status, f.Operator())
		}).URL
	}
	urls := []string{serveOldSeat(tables.NodeRetired)}
	fixture.Returns(f.Prepare(t.Context(), urls, nil))(t, Outcome{})
	fixture.Contains(t, f.read(founding.NodeConfigFile), `"new:5"`)
	urls = append(urls, serveOldSeat(tables.NodeTrusted))
	fixture.Contains(t, fixture.Must(f.Prepare(t.Context(), urls, nil))(t).Note, "was cancelled")
}

func TestTheOldMachineKeepsItsNode(t *testing.T) {
	for places, moves := range map[[2]place]bool{
		{here, elsewhere}: false, {here, unproven}: false, {elsewhere, elsewhere}: false,
		{unproven, unproven}: false, {unproven, elsewhere}: false,
		{here, here}: true, {unproven, here}: true, {elsewhere, unproven}: true,
	} {
		f, s := newFolder(t)
		s.allow("new")
		outcome := fixture.Must(f.follow(s, func(i object) place {
			return map[string]place{"old:1": places[0], "new:5": places[1]}[publishedAt(i)]
		}))(t)
		fixture.Equal(t, string(f.read(founding.NodeConfigFile)) != original, moves, places)
		fixture.Equal(t, outcome.Trial != nil, places == [2]place{unproven, unproven}, places)
	}
	taken := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	fixture.Equal(t, probePlace(object{"bind_address": taken.Addr().String()}), elsewhere)
}

func TestPlansThatAreRefused(t *testing.T) {
	s := &State{Seats: []Seat{{"bob", []string{"a:1"}}, {"bob", []string{"b:1"}}}}
	to := founding.Addresses{RPC: "New:1", Peer: "new:2"}
	fixture.Fails(t, fixture.Err(s.Plan("dora", "", to)), "has no node")
	fixture.Fails(t, fixture.Err(s.Plan("bob", "", to)), "has a:1 and b:1")
	fixture.Fails(t, fixture.Err(s.Plan("bob", "a:1", to)), "loses its quorum")
	s.Seats = append(s.Seats, Seat{"carol", []string{"c:1"}})
	fixture.Fails(t, fixture.Err(s.Plan("bob", "c:1", to)), "--old-address")
	fixture.Returns(s.Plan("carol", "", to))(t,
		tables.Move{From: "c:1", Address: "new:1", PeerAddress: "new:2"})
}

func FuzzConfiguration(f *testing.F) {
	f.Add([]byte(original))
	f.Fuzz(func(t *testing.T, text []byte) {
		if c := parseConfiguration(text); c.interfaceAt("old:1") != nil {
			c.relocate("old:1", founding.Addresses{RPC: "new:1", Peer: "new:2"})
			fixture.Equal(t, c.interfaceAt("new:1") != nil, true)
		}
	})
}
