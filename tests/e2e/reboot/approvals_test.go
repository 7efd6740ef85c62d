//go:build integration

package reboot

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/cluster/boot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// awaitApprovals waits until the node says that its service waits for something.
func (m *machine) awaitApprovals(words string) (status witness.ApprovalStatus) {
	m.s.Helper()
	service.RetryUntil(m.s, m.address+" waits for "+words, func() error {
		err := m.Get("/gov/recovery/approvals", &status)
		if err == nil && !strings.Contains(status.WaitingFor, words) {
			err = fmt.Errorf("it says: %s", status.WaitingFor)
		}
		return err
	})
	return status
}

// The test signs in place of a follower, so that it can choose the moment.
func TestAnyPrimaryThatUnsealsOpensByApprovals(t *testing.T) {
	t.Parallel()
	s, all := found(t, 3)
	s.Pass(all[0].Node, drill.Action{Name: "set_recovery_approval"})
	s.WriteValues(all[0].Node, 3)
	for _, m := range all {
		m.WaitLog("is sealed for this machine")
	}
	powerOff(all...)
	moveSealed := func(from, to string) {
		for _, m := range all {
			fixture.Check(t, os.Rename(filepath.Join(m.Dir, "sealed", from),
				filepath.Join(m.Dir, "sealed", to)))
		}
	}
	moveSealed("1.sealed.json", "away")
	powerOn(all...)
	for _, m := range all {
		m.ID = m.await(boot.Successor, "").Node
	}
	s.ReadIdentity(all[0].Node)
	for _, m := range all {
		fixture.Equal(t, m.awaitApprovals("has not sealed the newest").Ready, false)
	}

	t.Log("early files are enough, and each node answers for the primary")
	moveSealed("away", "1.sealed.early")
	var status witness.ApprovalStatus
	for _, m := range all {
		status = m.awaitApprovals("the followers of 1 of these members: member0")
		fixture.Equal(t, status.Ready, true)
		service.RetryUntil(t, "it seals the successor's secret before the opening", func() error {
			_, created, _ := strings.Cut(status.Approval.Created, ".")
			return fixture.Err(os.Stat(filepath.Join(m.Dir, "sealed", created+".sealed.early")))
		})
	}

	t.Log("the next primary opens the service")
	primary := s.Leader()
	primary.Kill()
	rest := slices.DeleteFunc(all, func(m *machine) bool { return m.Node == primary })
	rest[0].awaitApprovals("the followers of 1")
	member, c := s.Members[0], fixture.Must(rest[0].Client())(t)
	defer c.Close()
	seal := fixture.Must(member.Seal(t.Context(), cose.TypeApproval, status.Approval.Marshal()))(t)
	fixture.Check(t, c.ApproveRecovery(t.Context(), member.ID, seal.Message))
	for _, m := range rest {
		m.awaitValues()
	}
	fixture.Check(t, c.ApproveRecovery(t.Context(), member.ID, seal.Message))
	fixture.Fails(t, fixture.Err(c.RecoveryApprovals(t.Context())), "404")
}
