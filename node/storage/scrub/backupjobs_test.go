package scrub

import (
	"context"
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestAMemberPushesOutOnlyItsOwnBackupJobs(t *testing.T) {
	var b Backup
	tape := BackupJob{MemberID: "alice", Label: "tape"}
	fixture.Equal(t, b.ObserveJob(tape), false)
	fixture.Equal(t, b.ObserveJob(tape), true)
	for i := range 3 * MaxListed {
		b.ObserveJob(BackupJob{MemberID: "bob", Label: fmt.Sprint(i)})
	}
	fixture.Equal(t, len(b.Jobs()), MaxListed)
	fixture.Equal(t, b.Jobs()[0], tape)
	before := b.Jobs()
	b.ObserveJob(BackupJob{MemberID: "bob", Label: "mistyped", IsRetired: true})
	fixture.SlicesEqual(t, b.Jobs(), before)
}

func TestEachBackupJobIsDatedUntilItsMemberLeaves(t *testing.T) {
	b := Backup{
		IsMember: func(id string) bool { return id != "former" },
		CommittedAt: func(_ context.Context, s ledger.Seqno) (uint64, error) {
			return 100 * s, nil
		},
	}
	b.ObserveJob(BackupJob{MemberID: "alice", Label: "tape", BackupEnd: BackupEnd{Last: 4}})
	b.ObserveJob(BackupJob{MemberID: "former", Label: "tape", BackupEnd: BackupEnd{Last: 5}})
	b.ObserveJob(BackupJob{MemberID: "bob", Label: "tape", BackupEnd: BackupEnd{Last: 8}})
	b.UpdateJobs(t.Context())
	fixture.SlicesEqual(t, b.Jobs(), []BackupJob{
		{MemberID: "alice", Label: "tape", BackupEnd: BackupEnd{Last: 4, LacksSince: 500}},
		{MemberID: "bob", Label: "tape", BackupEnd: BackupEnd{Last: 8, LacksSince: 900}},
	})
}
