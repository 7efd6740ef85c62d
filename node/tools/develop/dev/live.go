// Package dev is the developer's view of a running development service. It shows the requests that
// nodes report, in a terminal and on a page, and stores those that wrote. It proposes the
// application again when its folder changed, and runs a transaction again from the ledger.
package dev

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"concordat/js-apps/bundle"
	"concordat/node/tools/develop/appcheck"
	"concordat/node/tools/develop/dev/sourcemap"
	"concordat/node/tools/develop/sandbox"
)

// Live is the developer's view of one service. Close it after the service stopped.
type Live struct {
	dir     string // of the application, "" if it has no folder
	printer *Printer
	build   func() (*bundle.Bundle, error)
	// the warnings of the present and the last build; used by the building goroutine
	warnings, lastWarnings []string
	feed                   activityFeed // for the page

	mu       sync.Mutex
	deployed *bundle.Bundle
	watcher  *Watcher
}

// NewLive prints to w. quiet leaves out requests that succeeded and printed nothing.
func NewLive(w io.Writer, quiet bool, dir string) *Live {
	return &Live{dir: dir, printer: NewPrinter(w, quiet)}
}

// Close prints what is left.
func (l *Live) Close() { l.printer.Close() }

// Remark prints a line about the service.
func (l *Live) Remark(format string, args ...any) {
	l.printer.Remark(format, args...)
	l.feed.append(feedItem{at: time.Now(), remark: fmt.Sprintf(format, args...)})
}

// WrapBuild wraps build and remembers its last result, so that later changes are compared with what
// Start deploys.
func (l *Live) WrapBuild(ctx context.Context,
	build func() (*bundle.Bundle, error)) func() (*bundle.Bundle, error) {
	if build == nil {
		return nil
	}
	l.build = func() (*bundle.Bundle, error) { return l.buildAndValidate(ctx, build) }
	return func() (*bundle.Bundle, error) {
		b, err := l.build()
		if err == nil {
			l.setDeployed(b)
		}
		return b, err
	}
}

// WarnOfApp prints warnings of a build, unless the build before had them too.
func (l *Live) WarnOfApp(warnings ...string) {
	for _, w := range warnings {
		if !slices.Contains(l.lastWarnings, w) {
			l.Remark("warning: %s", w)
		}
	}
	l.warnings = append(l.warnings, warnings...)
}

// buildAndValidate refuses an application with an endpoint that cannot be called.
func (l *Live) buildAndValidate(ctx context.Context,
	build func() (*bundle.Bundle, error)) (*bundle.Bundle, error) {
	l.warnings = nil
	b, err := build()
	if err != nil {
		return nil, err
	}
	warnings, err := appcheck.ForDevelopment(ctx, b)
	if err != nil {
		return nil, err
	}
	l.WarnOfApp(warnings...)
	l.lastWarnings = l.warnings
	return b, nil
}

// setDeployed records which application answers from now on.
func (l *Live) setDeployed(b *bundle.Bundle) {
	l.mu.Lock()
	l.deployed = b
	if l.watcher != nil {
		l.watcher.SetDeployed(b)
	}
	l.mu.Unlock()
	if l.dir != "" {
		l.printer.SetMaps(LoadMaps(l.dir, b))
	}
}

// LoadMaps returns the source maps of a bundle that was built from a folder.
func LoadMaps(dir string, b *bundle.Bundle) *sourcemap.Files {
	return sourcemap.Load(dir, b.Sources())
}

// ConsumeEvents is for sandbox.Options.Observe: it prints and stores a node's events.
func (l *Live) ConsumeEvents(n *sandbox.Node, events io.Reader) {
	j, err := OpenJournal(n.Dir, DefaultJournalBytes)
	if err != nil {
		l.Remark("requests are not kept for --inspect: %v", err)
	}
	err = ReadEvents(events, func(e *Event) {
		if j != nil {
			if err := j.Add(e); err != nil {
				l.Remark("requests are no longer kept for --inspect: %v", err)
				_ = j.Close()
				j = nil
			}
		}
		e.Call = nil // it may be large, and is not printed
		l.printer.Event(e)
		l.feed.append(feedItem{at: e.Time, event: e, maps: l.printer.maps.Load()})
	})
	if err != nil {
		l.Remark("node %d: %v; its requests are not shown any more", n.Index, err)
		_, _ = io.Copy(io.Discard, events)
	}
	if j != nil {
		_ = j.Close()
	}
}

// Poll proposes the application if its folder changed and is stable. The old application answers
// until members have accepted the new one, and stays if they do not.
func (l *Live) Poll(ctx context.Context, deploy func(context.Context, *bundle.Bundle) error) {
	l.mu.Lock()
	if l.watcher == nil {
		l.watcher = NewWatcher(func() string { return Stamp(l.dir) }, l.build, l.deployed)
	}
	step, ok := l.watcher.Poll()
	l.mu.Unlock()
	switch {
	case !ok:
	case step.Err != nil:
		l.Remark("the changed app is refused; the old one still answers: %s",
			l.translateModuleNames(step.Err.Error()))
	case step.Bundle == nil:
		l.Remark("the folder has the deployed app again")
	default:
		l.deployChange(ctx, step, deploy)
	}
}

func (l *Live) deployChange(ctx context.Context, step Step,
	deploy func(context.Context, *bundle.Bundle) error) {
	start := time.Now()
	changes := Summary(step.Changes)
	err := deploy(ctx, step.Bundle)
	if err != nil {
		if ctx.Err() != nil {
			return // the interruption is reported elsewhere
		}
		reason := LoadMaps(l.dir, step.Bundle).Trace(err.Error())
		l.Remark("the changed app (%s) is refused; the old one still answers: %s", changes, reason)
		return
	}
	l.setDeployed(step.Bundle)
	l.Remark("%s: deployed in %.2f s; the new app answers", changes, time.Since(start).Seconds())
}

// translateModuleNames replaces module names by file names in the reason why there is no bundle.
// Source maps cannot be used, since those of the present application are older than the modules.
func (l *Live) translateModuleNames(reason string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	sources := map[string]string{}
	for _, m := range l.deployed.Modules {
		sources[m.Name] = ""
	}
	return sourcemap.Load(l.dir, sources).Trace(reason)
}

// JournalDirs returns the folders of a workspace's nodes, which have their journals.
func JournalDirs(workspace string) ([]string, error) {
	return GlobIn(workspace, "sandbox_[0-9]*")
}

// GlobIn is filepath.Glob below a folder whose own name is no pattern.
func GlobIn(dir, pattern string) ([]string, error) {
	names, err := fs.Glob(os.DirFS(filepath.Clean(dir)), pattern)
	for i, name := range names {
		names[i] = filepath.Join(dir, filepath.FromSlash(name))
	}
	return names, err
}
