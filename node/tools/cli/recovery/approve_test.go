package recovery

import (
	"strings"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/approve"
	"concordat/tests/fixture"
)

func TestNoTerminalIsNoApproval(t *testing.T) {
	silent, named := []string{"the node at a"}, cmdutil.Accepted{guard.SilentNodes}
	for _, c := range []struct {
		silent   []string
		yes      bool
		accepted cmdutil.Accepted
		code     int
		advice   string
	}{
		{nil, false, nil, cmdutil.ExitUsage, "add --yes"},
		{nil, true, nil, cmdutil.ExitOK, ""},
		{silent, false, nil, cmdutil.ExitRefused, "add --accept SilentNodes --yes"},
		{silent, true, nil, cmdutil.ExitRefused, "add --accept SilentNodes"},
		{silent, true, cmdutil.Accepted{"Incomplete"}, cmdutil.ExitRefused, "SilentNodes"},
		{silent, false, named, cmdutil.ExitUsage, "add --yes"},
		{silent, true, named, cmdutil.ExitOK, ""},
	} {
		var told strings.Builder
		std := cmdutil.Stdio{In: strings.NewReader("SilentNodes\ny\n"), Err: &told}
		p := &approver{app: app{&cmdutil.App{Stdio: std}}, flags: &approveFlags{yes: c.yes}}
		p.flags.memory.Accepted = c.accepted
		if err := p.Agrees(t.Context(), c.silent); c.code == cmdutil.ExitOK {
			fixture.Check(t, err)
		} else {
			fixture.Fails(t, err, c.advice)
			fixture.Equal(t, cmdutil.ExitCode(withExitCode(err)), c.code, c)
		}
		fixture.Equal(t, strings.Contains(told.String(), "the node at a"), c.silent != nil, c)
	}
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
