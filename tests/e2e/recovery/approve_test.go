//go:build integration

package recovery

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// approvingService is an open service with an authority, whose members have a pin.
type approvingService struct {
	*drill.Service
	t              *testing.T
	first          *drill.Node
	old, ca, pin   string // files
	followerFolder string
}

func newApprovingService(t *testing.T) *approvingService {
	s := &approvingService{Service: newConsortium(t, 2, "", "", ""), t: t}
	s.Adjust = func(config map[string]any) { sandbox.ServeFiles(0, config) }
	s.first = openService(s.Service, 1)
	s.Pass(s.first, setAuthority)
	s.WriteValues(s.first, 2)
	s.old, s.ca = s.CertFile(), fixture.Save(t, "ca_cert.pem", fetchAuthority(t, s.first).Cert)
	s.pin, s.followerFolder = filepath.Join(s.Dir, "pin.json"), filepath.Join(s.Dir, "follower")
	runExpecting(t, 0, "attest", "verify", fixture.Must(s.first.URL())(t), "--service-cert", s.old,
		"--allow", "virtual", "--pin", s.pin)
	for _, m := range s.Members {
		fixture.Write(t, s.File(m.Name+"_privk.pem"), string(m.Key))
		fixture.Write(t, s.File(m.Name+"_enc_privk.pem"), string(m.EncryptionPEM))
	}
	return s
}

// follow brings the members' one follower up to date.
func (s *approvingService) follow() {
	runExpecting(s.t, 0, "follow", fixture.Must(s.first.URL())(s.t), "--service-cert", s.old,
		"--into", s.followerFolder, "--allow", "virtual", "--once")
}

// approve runs the command of a member who trusts a certificate, and checks how it ends.
func (s *approvingService) approve(n *drill.Node, member int, cert string, code int, text string,
	flags ...string) string {
	s.t.Helper()
	name := s.File(s.Members[member].Name)
	got, out := service.Run(s.t, slices.Concat([]string{
		"recover", "approve", "--url", fixture.Must(n.URL())(s.t), "--service-cert", cert,
		"--member-cert", name + "_cert.pem", "--member-key", name + "_privk.pem",
		"--recovery-key", name + "_enc_privk.pem", "--allow", "virtual", "--memory", "none",
		"--timeout", service.Timeout.String(), "--yes", "--accept", "SilentNodes",
	}, flags)...)
	if got != code || !strings.Contains(out, text) {
		s.t.Errorf("member %d with %v: exit code %d, want %d and %q:\n%s", member, flags, got, code, text, out)
	}
	return out
}

// countOpenProposals returns how many proposals wait for votes.
func (s *approvingService) countOpenProposals(n *drill.Node) int {
	c := fixture.Must(n.Client())(s.t)
	defer c.Close()
	return len(slices.DeleteFunc(fixture.Must(c.Proposals(s.t.Context()))(s.t),
		func(p client.Proposal) bool { return p.State != "Open" }))
}

// Members know the successor in three ways, and one of them has hidden an action in a proposal.
func TestMembersApproveAtOnce(t *testing.T) {
	t.Parallel()
	s := newApprovingService(t)
	s.follow()
	s.approve(s.first, 0, s.ca, cmdutil.ExitOK, "nothing to approve")
	s.KillAll()
	n := s.Recover(s.first.Files())
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	more := fixture.Must(c.Propose(t.Context(), s.Members[2].Member, fixture.Must(json.Marshal(
		map[string]any{"actions": []drill.Action{s.OpenAction(), {Name: "remove_js_app"}}}))(t)))(t)

	var all sync.WaitGroup
	all.Go(func() {
		s.approve(n, 0, s.ca, cmdutil.ExitOK, "code of your pin", "--pin", s.pin)
	})
	all.Go(func() {
		out := s.approve(n, 1, s.old, cmdutil.ExitOK, string(s.Cert), "--memory", s.followerFolder)
		if !regexp.MustCompile(`up to 2\.\d+, signed at 2.*\n(.*\n)+  memory +the service continues`).MatchString(out) {
			t.Errorf("it does not show what is kept:\n%s", out)
		}
	})
	all.Wait()
	s.WaitOpen()
	s.CheckLatestValues(n)
	fixture.Equal(t, fixture.Must(c.Proposal(t.Context(), more.ID))(t).Ballots, 0,
		"ballots for more")
	fixture.Equal(t, s.countOpenProposals(n), 1, "open proposals")

	s.approve(n, 1, s.old, cmdutil.ExitOK, string(s.Cert), "--memory", s.followerFolder)
	s.approve(n, 2, s.ca, cmdutil.ExitOK, "nothing to approve")
	if out := s.approve(n, 2, s.old, cmdutil.ExitNotReady, "does not certify"); strings.Contains(out, "BEGIN") {
		t.Errorf("it hands out a certificate that it has not verified:\n%s", out)
	}
}

// Each impostor waits for shares already, so that only the command's checks keep one from it.
func TestImpostorsGetNoShare(t *testing.T) {
	t.Parallel()
	s := newApprovingService(t)
	s.follow()
	s.KillAll()
	checkNoShare := func(of *drill.Service, n *drill.Node) {
		fixture.Equal(t, of.SubmitOwn(of.Members[1], n).Submitted, 1, "shares")
	}

	// The right code, and the same members, but another ledger with an authority of its own.
	other := drill.New(t, s.Binary, t.TempDir(), s.Members)
	other.Threshold = 2
	founder := openService(other, 1)
	other.Pass(founder, setAuthority)
	other.KillAll()
	n := other.Recover(founder.Files())
	other.VoteToOpen(n)
	s.approve(n, 0, s.ca, cmdutil.ExitRefused, "Bring one of these")
	s.approve(n, 0, s.ca, cmdutil.ExitRefused, "knows that one", "--pin", s.pin)
	s.approve(n, 0, s.old, cmdutil.ExitRefused, "knows that one", "--memory", s.followerFolder)
	checkNoShare(other, n)

	// The right ledger, recovered by other code, behind a node with the right code.
	genuine := s.Binary
	s.Binary = otherProgram(t, genuine)
	his := s.Recover(s.first.Files())
	s.Binary = genuine
	known := s.Add(his, drill.NodeFiles{})
	s.VoteToOpen(his)
	known.WaitStatus("WaitingForRecoveryShares")
	for _, n := range []*drill.Node{his, known} {
		s.approve(n, 0, s.ca, cmdutil.ExitRefused, "other code than you know", "--pin", s.pin)
		s.approve(n, 0, s.old, cmdutil.ExitRefused, "other code than you know", "--memory", s.followerFolder)
	}
	checkNoShare(s.Service, his)
}

func TestOlderCopyIsNotApproved(t *testing.T) {
	t.Parallel()
	s := newApprovingService(t)
	older := filepath.Join(t.TempDir(), "ledger")
	s.follow()
	fixture.Check(t, os.CopyFS(older, os.DirFS(filepath.Join(s.followerFolder, "ledger"))))
	s.WriteValues(s.first, 2)
	s.follow()
	s.KillAll()
	n := s.Recover(drill.NodeFiles{Ledger: older})
	out := s.approve(n, 0, s.ca, cmdutil.ExitRefused, "are missing", "--memory", s.followerFolder)
	fixture.Equal(t, s.countOpenProposals(n), 0, "proposals after the refusal")

	accept := []string{"--memory", s.followerFolder, "--accept-loss",
		regexp.MustCompile(`--accept-loss ([\d.]+)`).FindStringSubmatch(out)[1]}
	for range 2 {
		s.approve(n, 0, s.ca, cmdutil.ExitNotReady, "needs more of: member", append(accept, "--wait=false")...)
	}
	fixture.Equal(t, s.countOpenProposals(n), 1, "proposals after two runs")
	// This member has brought the new certificate.
	s.approve(n, 1, s.CertFile(), cmdutil.ExitNotReady, "needed 1 more share", "--wait=false")
	s.approve(n, 0, s.ca, cmdutil.ExitOK, "LOSES", accept...)
}

// The old service goes on, and the follower learns of that while its member waits for the others.
func TestMemoryIsCheckedAgainBeforeShare(t *testing.T) {
	t.Parallel()
	s := newApprovingService(t)
	older := filepath.Join(t.TempDir(), "ledger")
	s.follow()
	fixture.Check(t, os.CopyFS(older, os.DirFS(filepath.Join(s.followerFolder, "ledger"))))
	s.WriteValues(s.first, 2)
	n := s.Recover(drill.NodeFiles{Ledger: older})
	c := fixture.Must(n.Client())(t)
	defer c.Close()

	fork := regexp.MustCompile(`--accept-fork (\w+)`).FindStringSubmatch(
		s.approve(n, 1, s.CertFile(), cmdutil.ExitRefused, "has a primary"))[1]

	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() {
		s.approve(n, 0, s.ca, cmdutil.ExitRefused, "are missing", "--memory", s.followerFolder,
			"--accept-fork", fork)
	})
	service.Wait(t, "the first member votes", func() bool {
		list, _ := c.Proposals(t.Context())
		return slices.ContainsFunc(list, func(p client.Proposal) bool {
			return p.State == "Open" && p.Ballots == 1
		})
	})
	s.follow()
	out := s.approve(n, 1, s.CertFile(), cmdutil.ExitNotReady, "needed 1 more share",
		"--wait=false", "--accept-fork", fork)
	fixture.Contains(t, out, "RISK     two services are open")
}
