// Package attempts records in which attempt of a founding a member takes part.
//
// A founder whose service ends before the opening begins again, in an attempt with a higher number.
// A member moves only to a higher attempt, so its node never returns to one that it has left.
// docs/spec/founding.md says why one invitation then opens one service.
package attempts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/shared/folderlock"
)

// FileName is that of the record in an organisation's folder.
const FileName = "founding.json"

// The refusals.
var (
	ErrVoted    = errors.New("you have voted by hand in an earlier service of this invitation, which may have opened")
	ErrNotLater = errors.New("it is no later attempt of that founding")
	ErrByHand   = errors.New("the founder has begun again, so a vote by hand could open a second service: vote for the opening with `concordat join INVITATION --wait`, and for all else after it")
)

// record is the attempt in which a member takes part. A folder that an earlier release has joined
// has none, which stands for the first attempt.
type record struct {
	Invitation string `json:"invitation"` // its fingerprint
	Service    string `json:"service"`    // the id of its key
	Attempt    uint64 `json:"attempt"`
	HasVoted   bool   `json:"has_voted"`
}

// Folder is the path of an organisation's folder.
type Folder string

// Join records the service that a member has verified while its folder had pinned none.
func (f Folder) Join(ctx context.Context, invitation, service string, attempt uint64) error {
	return f.update(ctx, func(r *record) error {
		switch {
		case r.Service == service:
		case r.HasVoted && r.Invitation == invitation:
			return ErrVoted
		default:
			*r = record{Invitation: invitation, Service: service, Attempt: attempt}
		}
		return nil
	})
}

// Move leaves the recorded service for another one. It may be repeated.
func (f Folder) Move(ctx context.Context, service string, attempt uint64) error {
	return f.update(ctx, func(r *record) error {
		switch {
		case r.Service == service:
		case r.HasVoted:
			return ErrVoted
		case attempt > r.Attempt:
			r.Service, r.Attempt = service, attempt
		default:
			return ErrNotLater
		}
		return nil
	})
}

// Vote must succeed before a member votes by hand in a service that is not open. Unlike a follower,
// it may do so while the founder's node alone can commit. So it then stays with that service, and
// does not vote by hand at all in a later attempt, since an earlier one may have opened.
func (f Folder) Vote(ctx context.Context, service string) error {
	return f.update(ctx, func(r *record) error {
		if r.Attempt > 0 {
			return ErrByHand
		}
		r.Service = cmp.Or(r.Service, service)
		r.HasVoted = r.HasVoted || r.Service == service
		return nil
	})
}

func (f Folder) update(ctx context.Context, change func(*record) error) error {
	unlock, err := folderlock.Await(ctx, string(f))
	if err != nil {
		return err
	}
	defer unlock()
	var before record
	path := filepath.Join(string(f), FileName)
	text, err := textfile.ReadBounded(path, textfile.MaxTextSize)
	if err == nil {
		err = json.Unmarshal(text, &before)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s cannot be read, so restore it from a copy of the folder: %w", FileName, err)
	}
	after := before
	if err := change(&after); err != nil || after == before {
		return err
	}
	text, _ = json.Marshal(after) // a text, a number and a flag cannot fail
	return atomicfile.Write(path, bytes.NewReader(text),
		atomicfile.Options{Mode: 0o644, DirSyncOptional: true})
}
