//go:build !linux

package memimage

import "errors"

// WatchWrites fails: only Linux reports written pages, and everything is copied.
func WatchWrites() error { return errors.New("this system does not tell which pages were written") }

// writeTracker is never used.
type writeTracker struct{}

func (m *Image) tryTrackWrites(int) bool { return false }

func (w *writeTracker) restoreWritten([]region) bool { return false }

// Drop frees the image. The memory keeps its present content.
func (m *Image) Drop() { *m = Image{} }
