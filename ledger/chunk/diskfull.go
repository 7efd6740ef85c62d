package chunk

import (
	"errors"
	"syscall"
)

// OnDiskFull sets what happens when a disk is full or a quota is used up. f is called on each
// goroutine that writes, and returns true to retry the step. Without f, or when it returns false,
// the error stops the writer like any other.
//
// Retrying is safe because the step changed nothing that counts. At most a part of the bytes is in
// the file, after everything that the writer knows to be there, and the next try writes the same
// bytes over them. Sync is never retried: once it failed, the content of the disk is unknown.
//
// It must be called before the owning goroutine continues.
func (w *Writer) OnDiskFull(f func(error) (retry bool)) { w.diskFull.onDiskFull = f }

// diskFullPolicy holds the OnDiskFull callback, which a writer's files share.
type diskFullPolicy struct{ onDiskFull func(error) bool }

// shouldRetry reports whether to retry a step that ended with err.
func (p *diskFullPolicy) shouldRetry(err error) bool {
	return IsDiskFull(err) && p.onDiskFull != nil && p.onDiskFull(err)
}

// IsDiskFull reports whether an error means that a disk is full or a quota used up.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// runWithRetry retries a step while the disk is full and onDiskFull returns true.
func (p *diskFullPolicy) runWithRetry(step func() error) error {
	for {
		if err := step(); err == nil || !p.shouldRetry(err) {
			return err
		}
	}
}

// retryingFS is a file system whose changes are retried while the disk is full.
type retryingFS struct {
	FS
	*diskFullPolicy
}

func (p retryingFS) openWithRetry(open func(string) (File, error),
	name string) (f File, err error) {
	err = p.runWithRetry(func() error {
		f, err = open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return retryingFile{f, p.diskFullPolicy}, nil
}

// Create implements FS.
func (p retryingFS) Create(name string) (File, error) { return p.openWithRetry(p.FS.Create, name) }

// OpenWrite implements FS.
func (p retryingFS) OpenWrite(name string) (File, error) {
	return p.openWithRetry(p.FS.OpenWrite, name)
}

// Rename implements FS.
func (p retryingFS) Rename(from, to string) error {
	return p.runWithRetry(func() error { return p.FS.Rename(from, to) })
}

// Remove implements FS. It can need disk space, on file systems that copy on write.
func (p retryingFS) Remove(name string) error {
	return p.runWithRetry(func() error { return p.FS.Remove(name) })
}

// retryingFile is a file of a retryingFS.
type retryingFile struct {
	File
	*diskFullPolicy
}

// WriteAt implements File.
func (f retryingFile) WriteAt(b []byte, at int64) (int, error) {
	for {
		if n, err := f.File.WriteAt(b, at); err == nil || !f.shouldRetry(err) {
			return n, err
		}
	}
}

// Truncate implements File.
func (f retryingFile) Truncate(size int64) error {
	return f.runWithRetry(func() error { return f.File.Truncate(size) })
}
