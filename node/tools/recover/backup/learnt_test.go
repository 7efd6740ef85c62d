package backup

import (
	"bytes"
	"testing"

	"concordat/tests/fixture"
)

func TestOnlyTheJobsOwnNoteOfAuthoritiesCounts(t *testing.T) {
	store, ctx := Dir(t.TempDir()), t.Context()
	own := LearntAuthorities{store, []byte("key"), []byte("old")}
	fixture.Equal(t, own.Load(ctx) == nil, true, "there is no note")
	fixture.Check(t, own.Save(ctx, []byte("new")))
	fixture.Equal(t, string(own.Load(ctx)), "new")
	for _, other := range []LearntAuthorities{
		{store, []byte("another key"), own.Exported}, {store, own.Key, []byte("a later export")},
	} {
		fixture.Equal(t, other.Load(ctx) == nil, true)
	}
	stored := fixture.File(t, string(store), learntName)
	forged := bytes.Replace(stored, []byte("new"), []byte("bad"), 1)
	fixture.Check(t, store.Replace(ctx, learntName, forged))
	fixture.Equal(t, own.Load(ctx) == nil, true, "the store has changed it")
}
