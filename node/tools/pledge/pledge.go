// Package pledge keeps a member from helping to open two services of one invitation.
//
// A founder whose service ends before the opening begins again, in an attempt with a higher number.
// A member moves only to a higher attempt, and never after it has proposed or voted. Followers vote
// only where all members are active, so two attempts cannot both get an honest vote: a member who
// voted in the lower one is not active in the higher.
package pledge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/textfile"
	"concordat/node/outputs"
)

// FileName is that of the record in an organisation's folder.
const FileName = "founding.json"

// The refusals.
var (
	ErrVoted    = errors.New("you have voted in an earlier service of this invitation, which may have opened")
	ErrNotLater = errors.New("it is no later attempt of that founding")
	ErrLeft     = errors.New("the founder has begun again, and you have joined the new service")
)

// record is the attempt in which a member takes part. A folder that an earlier release has joined
// has none, and so stays with its service.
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

// Move leaves the recorded service for another one. It may be repeated. A member who has been led
// to a later attempt may go back to one that has opened after all.
func (f Folder) Move(ctx context.Context, service string, attempt uint64, isOpen bool) error {
	return f.update(ctx, func(r *record) error {
		switch {
		case r.Service == service:
		case r.HasVoted:
			return ErrVoted
		case r.Service != "" && attempt > r.Attempt, isOpen && attempt < r.Attempt:
			r.Service, r.Attempt = service, attempt
		default:
			return ErrNotLater
		}
		return nil
	})
}

// Vote must succeed before a member signs a proposal or a ballot for a service that is not open.
func (f Folder) Vote(ctx context.Context, service string) error {
	return f.update(ctx, func(r *record) error {
		if r.Service == service {
			r.HasVoted = true
		} else if r.Attempt > 0 {
			return ErrLeft
		}
		return nil
	})
}

const lockInterval = 100 * time.Millisecond

// update locks the folder, since `join --wait` and `up` run side by side in it.
func (f Folder) update(ctx context.Context, change func(*record) error) error {
	dir, err := os.Open(string(f))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // nothing was written to it
	for !outputs.TryLock(dir) {
		if err := retry.Sleep(ctx, lockInterval); err != nil {
			return err
		}
	}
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
