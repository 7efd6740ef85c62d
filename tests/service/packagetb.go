package service

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

// packageTB is the testing.TB of something that several tests of a package share. Its cleanups run
// after the last test.
type packageTB struct {
	testing.TB
	root string // of its temporary folders
}

// cleanups of all that is shared. Tests that share something run one after the other.
var cleanups []func(testing.TB)

// PackageScoped returns a t for something that lasts until all tests of the package have ended.
func PackageScoped(t testing.TB) testing.TB {
	t.Helper()
	l := &packageTB{TB: t, root: fixture.Must(os.MkdirTemp("", "concordat-test-"))(t)}
	l.Cleanup(func() { _ = os.RemoveAll(l.root) })
	return l
}

func (l *packageTB) Cleanup(f func()) {
	cleanups = append(cleanups, func(t testing.TB) {
		l.TB = t // the first test is over
		f()
	})
}

func (l *packageTB) TempDir() string {
	l.Helper()
	return fixture.Must(os.MkdirTemp(l.root, ""))(l)
}

func (l *packageTB) Context() context.Context { return context.Background() }

// cleanupTB stands for the test once there is none any more.
type cleanupTB struct {
	testing.TB
	failed bool
}

func (a *cleanupTB) Helper()      {}
func (a *cleanupTB) Failed() bool { return a.failed }
func (a *cleanupTB) Logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}

func (a *cleanupTB) Errorf(format string, args ...any) {
	a.failed = true
	a.Logf(format, args...)
}

// runCleanups runs the cleanups, the last one first, and reports whether all went well.
func runCleanups() bool {
	t := &cleanupTB{}
	for _, f := range slices.Backward(cleanups) {
		f(t)
	}
	return !t.failed
}
