package recovery

import (
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/approve"
	"concordat/tests/fixture"
)

func TestTheQuestionAsksAboutSilentNodes(t *testing.T) {
	fixture.Equal(t, approvalQuestion(nil), "Help to open this service?")
	fixture.Contains(t, approvalQuestion([]string{"a"}), "Is each silent node off?")
}

func TestEachErrorOfAnApprovalHasItsExitCode(t *testing.T) {
	for err, want := range map[error]int{
		approve.ErrUnknownCode: cmdutil.ExitRefused, guard.ErrTurnedBack: cmdutil.ExitRefused,
		approve.ErrNothingToApprove: cmdutil.ExitNotReady, memdir.ErrSilent: cmdutil.ExitNotReady,
		approve.ErrShareNeeded: cmdutil.ExitUsage,
		approve.ErrDeclined:    cmdutil.ExitError, approve.ErrOtherSuccessor: cmdutil.ExitError,
	} {
		fixture.Equal(t, cmdutil.ExitCode(withExitCode(err)), want, err)
	}
}
