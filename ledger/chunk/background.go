package chunk

// maxOpenChunks is the number of open files above which Commit waits for the background.
const maxOpenChunks = 16

// CompleteInBackground keeps Append and Commit from waiting for syncs. Append starts a file before
// the last one is durable, and another goroutine completes files. That one calls done after the
// files of each Commit, with the error if it failed. It also calls OnDiskFull's function.
//
// A loss of power can then shorten every file that was written since the last Sync, and leave a
// gap. Recover takes a gap for damage, so this is for copies that can be fetched again.
//
// It must be called before the owning goroutine continues.
func (w *Writer) CompleteInBackground(done func(error)) { w.onCompleted = done }

// completeInBackground lets a goroutine complete chunks, after the one before it has ended.
func (w *Writer) completeInBackground(due []*openChunk, open int) error {
	if len(due) > 0 {
		before, ended := w.backgroundDone, make(chan struct{})
		w.backgroundDone = ended
		go func() {
			defer close(ended)
			if waitClosed(before); w.checkUsable() == nil {
				w.onCompleted(w.completeAll(due))
			}
		}()
	}
	if open > maxOpenChunks {
		return w.Wait()
	}
	return nil
}

// Wait returns when the background has completed the files that are due, or has failed.
func (w *Writer) Wait() error {
	waitClosed(w.backgroundDone)
	return w.checkUsable()
}

func waitClosed(ended chan struct{}) {
	if ended != nil {
		<-ended
	}
}
