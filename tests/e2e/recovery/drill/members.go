package drill

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const apiVersionQuery = "?api-version=2024-07-01"

// Member is a member of the consortium, with all keys.
type Member struct {
	*client.Member
	Name             string
	Role             string // in recovery; "" follows from the key
	EncryptionPublic []byte
	Key              []byte // PEM
	Encryption       *keys.EncryptionKey
	EncryptionPEM    []byte // the same key
}

// NewMembers makes a consortium with keys, one member for each role.
func NewMembers(t testing.TB, roles ...string) (list []*Member) {
	t.Helper()
	for i, role := range roles {
		name := fmt.Sprintf("member%d", i)
		k := fixture.Must(keys.NewMember(rand.Reader, name, keys.ValidForDays(time.Now(), 90)))(t)
		m := newMember(t, name, k.Cert, k.Key, k.EncryptionKey)
		m.Role = role
		list = append(list, m)
	}
	return list
}

// RecordedMembers returns the members of a recorded service, with their test keys. The service
// tells which of them it still knows.
func RecordedMembers(t testing.TB, service string) (list []*Member) {
	t.Helper()
	for i := range 16 {
		file := func(kind string) []byte {
			b, err := os.ReadFile(filepath.Join(service,
				"common", fmt.Sprintf("member%d_%s.pem", i, kind)))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
			return b
		}
		if cert := file("cert"); cert != nil {
			list = append(list, newMember(t, fmt.Sprintf("member%d", i), cert, file("privk"),
				file("enc_privk")))
		}
	}
	return list
}

func newMember(t testing.TB, name string, cert, key, encryption []byte) *Member {
	t.Helper()
	m := &Member{Name: name, Key: key, Member: fixture.Must(client.NewMember(cert, key))(t)}
	if encryption != nil {
		m.Encryption = fixture.Must(keys.ParseEncryptionKeyPEM(encryption))(t)
		m.EncryptionPublic = fixture.Must(m.Encryption.PublicPEM())(t)
	}
	m.EncryptionPEM = encryption
	return m
}

// Activate makes all members acknowledge the state.
func (s *Service) Activate(via *Node) {
	s.Helper()
	c, err := via.Client()
	s.failOnError(err)
	defer c.Close()
	for _, m := range s.Members {
		_, err := c.Activate(s.Context(), m.Member)
		s.failOnError(err)
	}
}

// Action is one action of a proposal.
type Action = service.Action

// Trust returns the action that trusts a Pending node.
func Trust(id string) Action { return sandbox.ReplacementActions(id, "", time.Now())[0] }

// OpenAction returns the action that opens the service, recovered or not.
func (s *Service) OpenAction() Action {
	args := map[string]any{"next_service_identity": string(s.Cert)}
	if len(s.CertHistory) > 1 {
		args["previous_service_identity"] = string(s.CertHistory[len(s.CertHistory)-2])
	}
	return Action{Name: "transition_service_to_open", Args: args}
}

// Pass makes members accept actions, and waits for the commit.
func (s *Service) Pass(via *Node, actions ...Action) {
	s.Helper()
	s.failOnError(s.TryPass(via, actions...))
}

// TryPass proposes actions, and members vote until it is decided.
func (s *Service) TryPass(via *Node, actions ...Action) error {
	text, err := json.Marshal(map[string]any{"actions": actions})
	if err != nil {
		return err
	}
	c, err := via.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	active, err := s.activeMembers(via)
	if err != nil {
		return err
	}
	if len(active) == 0 {
		return errors.New("no member is active")
	}
	p, err := c.Propose(s.Context(), active[0].Member, text)
	if err != nil {
		return fmt.Errorf("proposing: %w", err)
	}
	for _, m := range active {
		if p.State != "Open" {
			break
		}
		if p, err = c.Vote(s.Context(), m.Member, p.ID,
			"export function vote(proposal, proposerId) { return true; }"); err != nil {
			return fmt.Errorf("voting: %w", err)
		}
	}
	if p.State != "Accepted" {
		return fmt.Errorf("the proposal is %s", p.State)
	}
	return c.WaitCommitted(s.Context(), p.TxID)
}

// activeMembers returns the members that the service lets vote.
func (s *Service) activeMembers(via *Node) (list []*Member, err error) {
	c, err := via.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	rows, err := c.Members(s.Context())
	for _, row := range rows {
		for _, m := range s.Members {
			if m.ID == row.ID && row.Status == "Active" {
				list = append(list, m)
			}
		}
	}
	return list, err
}

// Share returns a member's decrypted share.
func (m *Member) Share(via *Node) ([]byte, error) {
	if m.Encryption == nil {
		return nil, errors.New("the member has no encryption key")
	}
	c, err := via.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	row, err := c.EncryptedShare(via.s.Context(), m.ID)
	if err != nil {
		return nil, err
	}
	return m.Encryption.Decrypt(row.Share)
}

// CheckShare runs `concordat recover check-share` for a member, and returns its exit code and
// output.
func (s *Service) CheckShare(m *Member, via *Node) (code int, output string) {
	s.Helper()
	return service.Run(s, "recover", "check-share", "--url", fixture.Must(via.URL())(s),
		"--service-cert", s.CertFile(), "--member-cert", s.File(m.Name+"_cert.pem"),
		"--recovery-key", s.writeCommonFile(m.Name+"_enc_privk.pem",
			fixture.Must(m.Encryption.PEM())(s)))
}

// Submit sends a share, which need not be the member's own.
func (m *Member) Submit(via *Node, share []byte) (*client.Submission, error) {
	c, err := via.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	sub, err := c.SubmitShare(via.s.Context(), m.Member, share)
	if err != nil {
		return nil, err
	}
	return sub, c.WaitCommitted(via.s.Context(), sub.TxID)
}

// SubmitOwn submits a member's own share, which must be accepted.
func (s *Service) SubmitOwn(m *Member, via *Node) *client.Submission {
	s.Helper()
	share, err := m.Share(via)
	fixture.Check(s, err, "the share of", m.Name)
	return fixture.Must(m.Submit(via, share))(s, m.Name, "submits a share")
}

// SubmitByScript submits a member's share with the public package's own script.
func (s *Service) SubmitByScript(python string, m *Member, via *Node) string {
	s.Helper()
	encryption, url := fixture.Must(m.Encryption.PEM())(s), fixture.Must(via.URL())(s)
	bin := filepath.Dir(python)
	cmd := exec.CommandContext(s.Context(),
		"bash", filepath.Join(bin, "submit_recovery_share.sh"), url,
		"--member-enc-privk", s.writeCommonFile(m.Name+"_enc_privk.pem", encryption),
		"--member-id-privk", s.writeCommonFile(m.Name+"_privk.pem", m.Key),
		"--member-id-cert", s.File(m.Name+"_cert.pem"), "--cacert", s.CertFile())
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.Fatalf("submit_recovery_share.sh: %v\n%s", err, out)
	}
	return string(out)
}

// VoteToOpen makes members open a service that recovers, which then waits for their shares.
func (s *Service) VoteToOpen(via *Node) {
	s.Helper()
	s.Pass(via, s.OpenAction())
	via.WaitStatus("WaitingForRecoveryShares")
}

// Reopen does the members' part of a recovery: they decide, submit as many shares as needed, and
// wait until the service is open.
func (s *Service) Reopen(via *Node, with ...*Member) {
	s.Helper()
	s.VoteToOpen(via)
	for _, m := range with {
		s.SubmitOwn(m, via)
	}
	s.WaitOpen()
}

// WaitOpen waits until the service is open on every running node.
func (s *Service) WaitOpen() {
	s.Helper()
	for _, n := range s.Live() {
		s.WaitOpenAt(n)
	}
}

// WaitOpenAt waits until the service is open on one node.
func (s *Service) WaitOpenAt(n *Node) {
	s.Helper()
	n.WaitStatus("Open")
	n.WaitState("PartOfNetwork")
	// The status shows before its commit, which opens the application.
	s.retryUntilOK("the application opens", func() error { return n.Get("/app/commit", new(any)) })
}

// ReopenWithAnyShares makes members submit shares until the service has enough of them, and returns
// how many that took.
func (s *Service) ReopenWithAnyShares(via *Node) (submitted int) {
	s.Helper()
	s.VoteToOpen(via)
	active, err := s.activeMembers(via)
	s.failOnError(err)
	for _, m := range active {
		share, err := m.Share(via)
		if err != nil {
			s.Logf("%s holds no share: %v", m.Name, err)
			continue
		}
		sub, err := m.Submit(via, share)
		s.failOnError(err)
		if submitted++; sub.Missing() == 0 {
			s.WaitOpen()
			return submitted
		}
	}
	s.Fatalf("%d shares were submitted, and they are not enough", submitted)
	return 0
}
