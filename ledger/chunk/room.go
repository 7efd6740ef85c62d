package chunk

import (
	"errors"
	"syscall"
)

// WhenFull sets what happens when a disk is full or a quota is used up. f is called on each
// goroutine that writes, and returns true to repeat the step. Without f, or when it returns false,
// the error stops the writer like any other.
//
// Repeating is safe because the step changed nothing that counts. At most a part of the bytes is in
// the file, after everything that the writer knows to be there, and the next try writes the same
// bytes over them. Sync is never repeated: once it failed, the content of the disk is unknown.
//
// WhenFull must be called before the owning goroutine goes on.
func (w *Writer) WhenFull(f func(error) (again bool)) { w.patience.again = f }

// patience is the WhenFull function that a writer's files share.
type patience struct{ again func(error) bool }

// retry reports whether to repeat a step that ended with err.
func (p *patience) retry(err error) bool {
	return NoRoom(err) && p.again != nil && p.again(err)
}

// NoRoom reports whether an error means that a disk is full or a quota used up.
func NoRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// do repeats a step while the disk is full and WhenFull's function asks for it.
func (p *patience) do(step func() error) error {
	for {
		if err := step(); err == nil || !p.retry(err) {
			return err
		}
	}
}

// patientFS is a file system whose changes wait while the disk is full.
type patientFS struct {
	FS
	*patience
}

func (p patientFS) file(open func(string) (File, error), name string) (f File, err error) {
	err = p.do(func() error {
		f, err = open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return patientFile{f, p.patience}, nil
}

// Create implements FS.
func (p patientFS) Create(name string) (File, error) { return p.file(p.FS.Create, name) }

// OpenWrite implements FS.
func (p patientFS) OpenWrite(name string) (File, error) { return p.file(p.FS.OpenWrite, name) }

// Rename implements FS.
func (p patientFS) Rename(from, to string) error {
	return p.do(func() error { return p.FS.Rename(from, to) })
}

// Remove implements FS. It can need disk space, on file systems that copy on write.
func (p patientFS) Remove(name string) error {
	return p.do(func() error { return p.FS.Remove(name) })
}

// patientFile is a file of a patientFS.
type patientFile struct {
	File
	*patience
}

// WriteAt implements File.
func (f patientFile) WriteAt(b []byte, at int64) (int, error) {
	for {
		if n, err := f.File.WriteAt(b, at); err == nil || !f.retry(err) {
			return n, err
		}
	}
}

// Truncate implements File.
func (f patientFile) Truncate(size int64) error {
	return f.do(func() error { return f.File.Truncate(size) })
}
