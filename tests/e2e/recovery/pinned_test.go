//go:build integration

package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// otherProgram returns a copy of the product with additional bytes, so that its evidence differs.
func otherProgram(t *testing.T, binary string) string {
	t.Helper()
	b := fixture.File(t, binary)
	name := filepath.Join(t.TempDir(), "other")
	fixture.Check(t, os.WriteFile(name, append(b, "the operator's own"...), 0o700))
	return name
}

// submitPinnedShare submits a member's share to a node, under a pin.
func submitPinnedShare(s *drill.Service, pinned string, m *drill.Member,
	to *drill.Node) (int, string) {
	s.Helper()
	url := fixture.Must(to.URL())(s)
	encryption := fixture.Must(m.Encryption.PEM())(s)
	key, opens := filepath.Join(s.Dir, m.Name+"_key.pem"), filepath.Join(s.Dir, m.Name+"_opens.pem")
	fixture.Check(s, errors.Join(os.WriteFile(key, m.Key, 0o600),
		os.WriteFile(opens, encryption, 0o600)))
	return service.Run(s, "recover", "submit-share", "--url", url, "--service-cert", s.CertFile(),
		"--pin", pinned, "--allow", "virtual", "--accept", "SilentNodes",
		"--member-cert", s.File(m.Name+"_cert.pem"), "--member-key", key, "--recovery-key", opens)
}

// The operator recovers with a manipulated program, adds a node with the program that members know,
// and gives them the address of that one. It would pass their shares on to the first. Removing the
// first node later does not take back what it knows.
func TestAShareReachesOnlyPinnedNodes(t *testing.T) {
	s := newConsortium(t, 2, "", "", "")
	genuine := s.Binary
	first := openService(s, 1)
	s.WriteValues(first, 4)
	url := fixture.Must(first.URL())(t)
	pinned := filepath.Join(s.Dir, "service.pin.json")
	if code, out := service.Run(s, "attest", "verify", url, "--service-cert", s.CertFile(),
		"--allow", "virtual", "--pin", pinned); code != cmdutil.ExitOK {
		t.Fatal(out)
	}
	s.KillAll()

	s.Binary = otherProgram(t, genuine)
	his := s.Recover(first.Files())
	s.Binary = genuine
	known := s.Add(his, drill.NodeFiles{})
	look := func(want int) {
		t.Helper()
		s.Leader()
		url := fixture.Must(known.URL())(t)
		code, out := service.Run(s, "attest", "verify", url,
			"--recovered", "--service-cert", s.CertFile(), "--allow", "virtual", "--pin", pinned)
		if code != want || want != cmdutil.ExitOK &&
			!strings.Contains(out, cmdutil.ShortID(his.ID)) {
			t.Errorf("before the vote: %d %s", code, out)
		}
	}
	look(cmdutil.ExitRefused)
	var list struct{ Quotes []map[string]any }
	if err := known.Get("/node/quotes?retired=true", &list); err != nil ||
		!slices.ContainsFunc(list.Quotes, func(q map[string]any) bool {
			return q["node_id"] == "unknown"
		}) {
		t.Errorf("the operator's program could take itself out of the tables, and nobody would miss it: %v, %v", list, err)
	}
	s.VoteToOpen(his)
	known.WaitStatus("WaitingForRecoveryShares")
	refused := func() {
		t.Helper()
		s.Leader()
		code, out := submitPinnedShare(s, pinned, s.Members[0], known)
		if code != cmdutil.ExitRefused || !strings.Contains(out, cmdutil.ShortID(his.ID)) ||
			!strings.Contains(out, "not submitted") {
			t.Errorf("%d %s", code, out)
		}
	}
	refused()
	s.Pass(his, drill.Action{Name: "remove_node", Args: map[string]any{"node_id": his.ID}})
	known.WaitRemovable(his)
	his.Kill()
	refused()
	if sub := s.SubmitOwn(s.Members[1], known); sub.Submitted != 1 {
		t.Errorf("a refused share was handed in all the same: %+v", sub)
	}
	s.Abort()

	n := s.Recover(first.Files())
	known = s.Add(n, drill.NodeFiles{})
	look(cmdutil.ExitOK)
	s.VoteToOpen(n)
	known.WaitStatus("WaitingForRecoveryShares")
	s.Leader()
	for _, m := range s.Members[:2] {
		if code, out := submitPinnedShare(s, pinned, m, known); code != cmdutil.ExitOK {
			t.Fatalf("%s: %d %s", m.Name, code, out)
		}
	}
	s.WaitOpen()
	s.CheckLatestValues(n)
}
