package follow

import (
	"errors"
	"fmt"
	"time"

	"concordat/ledger/chunk"
	"concordat/node/tools/follow/macstore"
)

// saveIfDue saves the state now and then, and at each change of trust. It does not wait for the
// disk, unless that is full or the last save has not ended.
func (v *verifier) saveIfDue() error {
	due := v.trustChanged || v.unsavedBytes >= saveBytes || time.Since(v.savedAt) >= saveInterval
	if due || len(v.saving) > 0 {
		err := v.awaitSave()
		for chunk.IsDiskFull(err) && !v.inconsistent && v.waitForFreeSpace(err) {
			err = v.saveState()
		}
		if err != nil {
			return err
		}
	}
	v.setBlocked("")
	if due {
		v.beginSave()
	}
	return nil
}

// saveState persists the state, and waits for that. It skips a state that is inconsistent.
func (v *verifier) saveState() error {
	if err := v.awaitSave(); v.inconsistent {
		return err
	}
	v.beginSave()
	return v.awaitSave()
}

// saveIfOnRoute saves the state if a read ended on the route of a lookahead, so that the head can
// be remembered. A full disk is waited for at the next batch.
func (v *verifier) saveIfOnRoute() error {
	if v.Goal == nil {
		return nil
	}
	if err := v.saveState(); !chunk.IsDiskFull(err) || v.inconsistent {
		return err
	}
	return nil
}

// errUnsynced: the content of the disk is unknown, and a second attempt would prove nothing.
var errUnsynced = errors.New("the copy cannot be made durable")

// beginSave lets a goroutine save the state, after everything that it refers to is on the disk.
func (v *verifier) beginSave() {
	if v.unsavedBytes == 0 {
		return
	}
	s, store, done := v.resumeState, v.store, make(chan error, 1)
	v.saving, v.unsavedBytes, v.savedAt = done, 0, time.Now()
	v.trustChanged = false
	past, err := v.history.Save()
	if err != nil {
		done <- err
		return
	}
	go func() {
		if err := errors.Join(store.Files.Sync(), store.SyncIndex()); err != nil {
			done <- fmt.Errorf("%w: %w", errUnsynced, err)
			return
		}
		err := v.macFiles.Save(macstore.StateName, &s, past)
		if err == nil {
			v.savedHead.Store(s.Signed)
		}
		done <- err
	}()
}

// awaitSave waits for the save that has begun, if there is one.
func (v *verifier) awaitSave() error {
	if v.saving == nil {
		return nil
	}
	err := <-v.saving
	v.saving = nil
	if err != nil {
		v.unsavedBytes, v.inconsistent = saveBytes, v.inconsistent || errors.Is(err, errUnsynced)
	}
	return err
}
