// upload.go takes the file of a model in parts, on the primary. An upload lives in the memory of
// that node until it is checked. After an election it begins again, under a new key.

package models

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/ledger/sealed"
	"concordat/node/serve/http/frontend"
)

// uploadIdleTimeout is the time without a part after which an upload is dropped.
const uploadIdleTimeout = 10 * time.Minute

// The states of a version's file, as its uploader sees them:
//
//	waiting → receiving → checking → copying → ready
//
// A part at offset 0 begins an upload, and the last part starts the check. A failed check leads to
// refused. A part that cannot be stored, uploadIdleTimeout, or a key that did not reach the ledger
// leads back to waiting. Receiving, checking and refused are in the primary's memory; copying and
// ready follow from the ledger and this node's copies (storedState). Invariant: a key is written
// only for a file that has the voted digest and that the primary has loaded.
const (
	stateWaiting   = "waiting" // for the first part
	stateReceiving = "receiving"
	stateChecking  = "checking"
	stateRefused   = "refused" // the check failed; a first part begins again
	stateCopying   = "copying" // to a majority of the nodes
	stateReady     = "ready"
)

// uploadProgress tells how far the file of a version is.
type uploadProgress struct {
	State    string `json:"state"`
	Received int64  `json:"received"` // the offset of the next part
	Reason   string `json:"reason,omitempty"`
}

// uploadID names an upload. Each caller has its own, so that none can spoil another's.
type uploadID struct {
	digest string
	size   int64
	caller string
}

// pendingUpload is a file on its way to the ledger. Its fields are guarded by the lock of the
// uploadSet.
type pendingUpload struct {
	id uploadID
	uploadProgress
	lastActivity time.Time
	temp         *tempFile
	writer       *sealed.Writer
}

// uploadSet has the uploads that this node has taken. One lock is enough: a part takes
// milliseconds.
type uploadSet struct {
	mu  sync.Mutex
	all map[uploadID]*pendingUpload
}

// dropMatching ends some uploads. Those that are being checked end by themselves.
func (us *uploadSet) dropMatching(which func(*pendingUpload) bool) {
	us.mu.Lock()
	defer us.mu.Unlock()
	for _, u := range us.all {
		if u.State != stateChecking && which(u) {
			us.removeLocked(u)
		}
	}
}

// removeLocked discards an upload and its temporary file. It needs the lock.
func (us *uploadSet) removeLocked(u *pendingUpload) {
	u.temp.discard()
	delete(us.all, u.id)
}

// progressLocked returns how far a caller's upload is. It needs the lock of the uploadSet.
func (s *Store) progressLocked(v *Version, caller string) uploadProgress {
	state := s.storedState(v)
	if u := s.uploads.all[uploadID{v.Digest, v.Size, caller}]; u != nil && state == stateWaiting {
		return u.uploadProgress
	}
	if state == stateWaiting {
		return uploadProgress{State: state}
	}
	return uploadProgress{State: state, Received: v.Size}
}

// storedState returns the state of a version by the ledger and this node's copies. A file that this
// node finds nowhere counts as lost, so that it can be uploaded again.
func (s *Store) storedState(v *Version) string {
	state := stateWaiting
	for _, f := range v.row.allFiles() {
		c, _ := s.files.copyState(f.Key.Name)
		if f == v.row.Ready && s.files.hasVerifiedCopy(f.Key.Name) {
			return stateReady
		}
		if c.lastError == nil {
			state = stateCopying
		}
	}
	return state
}

// receivePart takes one part. It ignores a part that is not needed, so that parts can be repeated.
func (s *Store) receivePart(v *Version, caller string, offset int64,
	part []byte) (uploadProgress, error) {
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	id, now := uploadID{v.Digest, v.Size, caller}, s.progressLocked(v, caller)
	switch {
	case now.State == stateChecking || now.State == stateCopying || now.State == stateReady:
		return now, nil
	case offset == 0:
		if err := s.beginUpload(id); err != nil {
			return now, err
		}
	case offset != now.Received:
		return now, frontend.Errorf(http.StatusConflict, codeOffset,
			"The next part begins at offset %d, not at %d.", now.Received, offset)
	}
	u := s.uploads.all[id]
	if err := s.appendPart(u, part, v.Executor); err != nil {
		s.uploads.removeLocked(u)
		return now, err
	}
	return u.uploadProgress, nil
}

// codeOffset means that a part does not continue the upload.
const codeOffset = "UploadOffsetMismatch"

// beginUpload replaces a caller's upload by an empty one, with a new key.
func (s *Store) beginUpload(id uploadID) error {
	if old := s.uploads.all[id]; old != nil {
		s.uploads.removeLocked(old)
	}
	digest, err := hex.DecodeString(id.digest)
	if err != nil || len(digest) != len(ledger.Digest{}) ||
		hex.EncodeToString(digest) != id.digest {
		return fmt.Errorf("%w: the voted digest is no SHA-256", sealed.ErrContent)
	}
	d, err := s.files.createTemp(sealed.FileSize(id.size))
	if err != nil {
		return err
	}
	w, err := sealed.NewWriter(d, s.cfg.Random, ledger.Digest(digest), id.size)
	if err != nil {
		d.discard()
		return err
	}
	s.uploads.all[id] = &pendingUpload{id: id, temp: d, writer: w}
	return nil
}

// appendPart seals a part. The last one starts the check, with an executor.
func (s *Store) appendPart(u *pendingUpload, part []byte, executor string) error {
	if _, err := u.writer.Write(part); err != nil {
		return err
	}
	u.uploadProgress = uploadProgress{State: stateReceiving, Received: u.writer.Written()}
	if u.lastActivity = s.cfg.Now(); u.Received < u.id.size {
		return nil
	}
	key, err := u.writer.Key()
	if err != nil {
		return err
	}
	u.State = stateChecking
	check := func(ctx context.Context) {
		s.finishUpload(u, s.admitUpload(ctx, u.temp, key, executor))
	}
	if !s.startGoroutine(check) {
		return errBusy
	}
	return nil
}

// admitUpload loads an uploaded file, and writes its key to the ledger. The response to the last
// part does not wait for that, because a backup that forwarded it waits only for seconds.
func (s *Store) admitUpload(ctx context.Context, d *tempFile, key sealed.Key,
	executor string) (err error) {
	s.files.trackFile(key.Name, notOnLedger)
	defer func() {
		if err != nil {
			err = errors.Join(err, s.files.removeFile(key.Name))
		}
	}()
	if err := d.publish(key.Name); err != nil {
		return err
	}
	f := &modelFile{Key: key}
	e, err := s.pinOrLoad(ctx, f, executor)
	if err != nil {
		return err
	}
	f.Memory, f.Neural = e.model.Memory(), e.model.NeedsFastKernels()
	s.loaded.unpinEntry(e)
	id, err := s.recordFileKey(f)
	if err == nil {
		s.files.updateCopy(key.Name, func(c *localCopy) { c.namedFrom = id.Seqno })
	}
	return err
}

// errNotRecorded ends an upload whose key did not get onto the ledger.
var errNotRecorded = errors.New("the key of the file was not written")

// recordFileKey writes the key of a checked file.
func (s *Store) recordFileKey(f *modelFile) (id ledger.TxID, err error) {
	const attempts = 10
	l, digest := s.cfg.Ledger(), f.Key.Name.Content.Hex()
	for range attempts {
		tx := l.Begin()
		row, _, err := keysTable.Get(tx, digest)
		if err == nil {
			err = row.replaceRow(tx, digest, keyRow{Copying: f, Ready: row.Ready})
		}
		if err != nil {
			tx.Release()
			return id, err
		}
		if id, err = l.Submit(tx, frontend.SubmitOptions{Awaited: true}); err == nil {
			return id, nil
		} else if !errors.Is(err, refusal.ErrConflict) {
			return id, fmt.Errorf("%w: %w", errNotRecorded, err)
		}
	}
	return id, errNotRecorded
}

// finishUpload ends the check of an upload. Only a refusal is kept, for the caller to read. After
// an election the caller finds no upload, and begins again.
func (s *Store) finishUpload(u *pendingUpload, err error) {
	s.uploads.mu.Lock()
	defer s.uploads.mu.Unlock()
	if err == nil {
		s.uploads.removeLocked(u)
		return
	}
	s.cfg.Log.Warn("an uploaded model was not taken", "digest", u.id.digest, "err",
		redactError(err))
	if errors.Is(err, errNotRecorded) {
		s.uploads.removeLocked(u)
		return
	}
	u.temp.discard()
	u.uploadProgress = uploadProgress{State: stateRefused, Reason: uploadErrorResponse(err).Message}
	u.lastActivity = s.cfg.Now()
}

// redactError returns an error for the log. The host reads that, and must not learn what is in a
// model.
func redactError(err error) error {
	if e := (*frontend.Error)(nil); errors.As(err, &e) {
		return errors.New(e.Code)
	}
	return err
}

// uploadErrorResponse returns the response to an upload that failed.
func uploadErrorResponse(err error) (e *frontend.Error) {
	switch {
	case errors.As(err, &e):
		return e
	case errors.Is(err, sealed.ErrContent):
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"The upload is dropped, because %v: upload the file that members voted in.", err)
	case errors.Is(err, errDiskFull):
		return frontend.Errorf(http.StatusInsufficientStorage, frontend.CodeInsufficientStorage,
			"The upload is dropped, because on the primary %v.", err)
	}
	return frontend.Errorf(http.StatusInternalServerError, frontend.CodeInternalError,
		"The upload is dropped, because the primary cannot keep the file: %v.", err)
}
