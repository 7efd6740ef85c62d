package sandbox_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/node/tools/cli"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
)

// TestMain makes this program the nodes' executable too.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "node" {
		std := cli.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
		os.Exit(cli.Main(os.Args[1:], std, os.Getenv))
	}
	os.Exit(m.Run())
}

// options are those of a consortium of three members.
func options(t *testing.T) sandbox.Options {
	var texts []string
	for _, file := range append(constitution.Files(), constitution.Virtual()) {
		texts = append(texts, file.Text)
	}
	self := fixture.Must(os.Executable())(t)
	return sandbox.Options{
		Workspace: filepath.Join(t.TempDir(), "ws"), Members: 3, Users: 1, Constitution: texts,
		SignatureDelay: "100ms", Binary: self, Progress: t.Logf,
	}
}

// The nodes of a sandbox all vote, members decide by majority, and a node that dies is counted as a
// voter that cannot be reached.
func TestAConsortium(t *testing.T) {
	o := options(t)
	o.Nodes = 3
	s := fixture.Must(sandbox.Start(t.Context(), o))(t)
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	standing := func(voters, reached int) {
		t.Helper()
		if v, r, err := s.CountVoters(t.Context()); err != nil || v != voters || r != reached {
			t.Errorf("%d of %d voters can be reached (%v), want %d of %d", r, v,
				err, reached, voters)
		}
	}
	standing(3, 3)
	c := fixture.Must(s.ClientAt(s.Nodes()[0]))(t)
	users, err := c.Users(t.Context())
	if err != nil || len(users) != 1 {
		t.Errorf("%d users: %v", len(users), err)
	}
	err = s.PassProposal(t.Context(), s.Nodes()[1], sandbox.Action{
		Name: "remove_user", Args: map[string]string{"user_id": users[0].ID},
	})
	if err != nil {
		t.Error(err)
	}
	if users, err = c.Users(t.Context()); err != nil || len(users) != 0 {
		t.Errorf("after the vote: %d users, %v", len(users), err)
	}

	last := s.Nodes()[2]
	process := fixture.Must(os.FindProcess(last.PID()))(t)
	fixture.Check(t, process.Kill())
	<-last.Exited()
	standing(3, 2)
	if alive, err := s.FirstLiveNode(); err != nil || !slices.Contains(s.Nodes()[:2], alive) {
		t.Errorf("%v, %v", alive, err)
	}
}

// The error has the reason from the node's log.
func TestANodeThatDoesNotStart(t *testing.T) {
	o := options(t)
	o.Adjust = func(_ int, config map[string]any) { config["ledger"] = map[string]any{"colour": 1} }
	s, err := sandbox.Start(t.Context(), o)
	if s != nil || !fixture.ErrorContains(err, "exited before it could") ||
		!strings.Contains(err.Error(), "colour") {
		t.Errorf("%v", err)
	}
}

// A node that dies before it is trusted leaves its row. The next one may get the same port.
func TestANodeAtThePortOfADeadOne(t *testing.T) {
	o := options(t)
	o.Nodes = 1
	address := "127.0.0.1:0"
	o.Adjust = func(_ int, config map[string]any) {
		for _, x := range config["network"].(map[string]any)["rpc_interfaces"].(map[string]any) {
			x.(map[string]any)["bind_address"] = address
		}
	}
	s := fixture.Must(sandbox.Start(t.Context(), o))(t)
	t.Cleanup(func() { _ = s.Stop() })
	dead := fixture.Must(s.Add(t.Context(), s.Nodes()[0]))(t)
	fixture.Check(t, fixture.Must(os.FindProcess(dead.PID()))(t).Kill())
	<-dead.Exited()
	address = strings.TrimPrefix(dead.URL, "https://")
	next := fixture.Must(s.Add(t.Context(), s.Nodes()[0]))(t)
	if next.URL != dead.URL || next.ID == dead.ID {
		t.Errorf("the new node is %s at %s; the dead one was %s at %s", next.ID, next.URL, dead.ID,
			dead.URL)
	}
}
