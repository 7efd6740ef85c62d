package store

import (
	"crypto/rand"
	"io"
)

// Scratch is a temporary file on the untrusted disk, sealed like a table. It is written once, from
// front to back, and then read. A read returns what was written, or an error.
type Scratch struct{ w *spillWriter }

// ScratchFile is the empty file below a Scratch. Its owner closes and removes it.
type ScratchFile interface {
	io.ReaderAt
	io.WriterAt
}

// borrowedFile is a hostFile that stays open.
type borrowedFile struct{ ScratchFile }

func (borrowedFile) Close() error { return nil }

// NewScratch seals a file under a new key. name is for errors.
func NewScratch(name string, file ScratchFile) (*Scratch, error) {
	fs := newSpillFS(nil, rand.Reader, func(error) {})
	f, err := fs.newFile(name)
	if err != nil {
		return nil, err
	}
	return &Scratch{&spillWriter{fs: fs, f: f, h: borrowedFile{file}}}, nil
}

// Write implements io.Writer.
func (s *Scratch) Write(p []byte) (int, error) { return s.w.Write(p) }

// Finish ends the writing, and returns what was written.
func (s *Scratch) Finish() (io.ReaderAt, error) {
	if err := s.w.Close(); err != nil {
		return nil, err
	}
	return &spillReader{fs: s.w.fs, f: s.w.f, h: s.w.h}, nil
}
