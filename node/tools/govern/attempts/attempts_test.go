package attempts

import (
	"testing"

	"concordat/tests/fixture"
)

func TestAMemberMovesOnlyForward(t *testing.T) {
	f, ctx := Folder(t.TempDir()), t.Context()
	fixture.Check(t, f.Join(ctx, "invitation", "first", 0))
	fixture.Fails(t, f.Move(ctx, "twin", 0), ErrNotLater)
	fixture.Check(t, f.Move(ctx, "third", 2))
	fixture.Check(t, f.Move(ctx, "third", 2)) // as another process may
	fixture.Fails(t, f.Move(ctx, "second", 1), ErrNotLater)
	fixture.Fails(t, f.Vote(ctx, "first"), ErrByHand)
	fixture.Fails(t, f.Vote(ctx, "third"), ErrByHand)
}

func TestAMemberWhoHasVotedByHandStays(t *testing.T) {
	f, ctx := Folder(t.TempDir()), t.Context()
	fixture.Check(t, f.Join(ctx, "invitation", "first", 0))
	fixture.Check(t, f.Vote(ctx, "first"))
	fixture.Check(t, f.Join(ctx, "invitation", "first", 0))
	fixture.Fails(t, f.Move(ctx, "second", 1), ErrVoted)
	fixture.Fails(t, f.Join(ctx, "invitation", "twin", 0), ErrVoted, "after the pin was removed")
	fixture.Check(t, f.Join(ctx, "another invitation", "new", 0))
}

func TestAFolderOfAnEarlierReleaseIsInTheFirstAttempt(t *testing.T) {
	f := Folder(t.TempDir())
	fixture.Fails(t, f.Move(t.Context(), "twin", 0), ErrNotLater)
	fixture.Check(t, f.Move(t.Context(), "second", 1))
}
