package pledge

import (
	"testing"

	"concordat/tests/fixture"
)

func TestAMemberMovesOnlyForwardAndOnlyBeforeItsVote(t *testing.T) {
	f, ctx := Folder(t.TempDir()), t.Context()
	fixture.Check(t, f.Join(ctx, "invitation", "first", 0))
	fixture.Fails(t, f.Move(ctx, "twin", 0, true), ErrNotLater)
	fixture.Check(t, f.Move(ctx, "third", 2, false))
	fixture.Fails(t, f.Move(ctx, "second", 1, false), ErrNotLater)
	fixture.Fails(t, f.Vote(ctx, "first"), ErrLeft)

	fixture.Check(t, f.Vote(ctx, "third"))
	fixture.Check(t, f.Join(ctx, "invitation", "third", 2)) // as another process may
	fixture.Check(t, f.Move(ctx, "third", 2, false))
	fixture.Fails(t, f.Move(ctx, "fourth", 3, false), ErrVoted)
	fixture.Fails(t, f.Move(ctx, "twin", 2, false), ErrVoted)
	fixture.Fails(t, f.Join(ctx, "invitation", "twin", 2), ErrVoted, "after the pin was removed")
	fixture.Check(t, f.Join(ctx, "another invitation", "new", 0))
}

func TestAMemberGoesBackToAServiceThatHasOpened(t *testing.T) {
	f, ctx := Folder(t.TempDir()), t.Context()
	fixture.Check(t, f.Join(ctx, "invitation", "second", 1))
	fixture.Check(t, f.Move(ctx, "first", 0, true))
}

func TestAFolderOfAnEarlierReleaseVotesButDoesNotMove(t *testing.T) {
	f := Folder(t.TempDir())
	fixture.Check(t, f.Vote(t.Context(), "first"))
	fixture.Fails(t, f.Move(t.Context(), "second", 1, false), ErrNotLater)
}
