// Package testrun runs the tests of an application in JavaScript, for `concordat app test`. The
// tests run in the node's engine too. Each has a fresh interpreter, and a service of package
// testbed.
package testrun

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/js-apps/onnx"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/ledger/kv"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/develop/dev/sourcemap"
	"concordat/node/tools/develop/testbed"
)

// Suite is an application with its tests.
type Suite struct {
	// Timeout bounds one test.
	Timeout time.Duration
	// Sizes has measured the tests that have run.
	Sizes *testbed.SizeMeter

	dir               string
	bundle            *bundle.Bundle
	models            map[string][]byte
	files             []string // names of modules
	modules           moduleSet
	appMaps, testMaps *sourcemap.Files
}

// Result is the outcome of one test.
type Result struct {
	File   string `json:"file"`
	Name   string `json:"name"`
	Passed bool   `json:"passed"`
	// Failure has the exception, and its stack at the lines of the sources.
	Failure string `json:"failure,omitempty"`
	// Output has the console of test and application, and the application's exceptions.
	Output []string `json:"output,omitempty"`
}

// Load reads and compiles the tests of the application in dir, whose bundle is b.
func Load(ctx context.Context, dir string, b *bundle.Bundle) (*Suite, error) {
	s := &Suite{Timeout: time.Minute, Sizes: testbed.NewSizeMeter(b), dir: dir, bundle: b}
	s.appMaps = sourcemap.Load(dir, b.Sources())
	if err := s.loadTests(ctx); err != nil {
		return nil, errors.New(s.testMaps.Trace(err.Error()))
	}
	return s, s.loadModels(ctx)
}

// maxModelBytes bounds a model, since each test loads it anew.
const maxModelBytes = 16 << 20

// loadModels reads the files that `concordat dev` would deploy. It leaves out those that are too
// large or do not load: only a test that asks such a model fails.
func (s *Suite) loadModels(ctx context.Context) error {
	s.models = map[string][]byte{}
	files, _ := foreign.ReadDir(filepath.Join(s.dir, "models")) // most applications have none
	for _, f := range files {
		name, isModel := strings.CutSuffix(f.Name(), ".onnx")
		if !isModel {
			continue
		}
		file, err := textfile.ReadBounded(filepath.Join(s.dir, "models", f.Name()), maxModelBytes)
		if err == nil {
			_, err = onnx.Load(ctx, bytes.NewReader(file), int64(len(file)), onnx.Limits{})
		}
		if err == nil {
			s.models[name] = file
		}
	}
	return ctx.Err()
}

// readVersion reads the bundle that a test deploys. From then on its output has that one's lines.
func (s *Suite) readVersion(ctx context.Context, path string,
	output *outputLog) (*bundle.Bundle, error) {
	if path == "" || filepath.IsAbs(path) {
		return nil, errors.New(`deploy needs a path that begins at the app's folder, such as "test/v1" or "."`)
	}
	path = filepath.Join(s.dir, path)
	r := &appfolder.Reader{Writes: true, Form: appdefaults.ByContent, Warn: output.warn}
	b, err := r.Read(ctx, path)
	if err == nil {
		output.maps = sourcemap.Load(path, b.Sources())
	}
	return b, err
}

// Run runs the tests whose names match, and reports each. A file that throws while it loads, or
// has no test, is reported as one that failed.
func (s *Suite) Run(ctx context.Context, filter *regexp.Regexp, report func(Result)) error {
	for _, file := range s.files {
		if err := s.runFile(ctx, file, filter, report); err != nil {
			return err
		}
	}
	return nil
}

func (s *Suite) runFile(ctx context.Context, file string, filter *regexp.Regexp,
	report func(Result)) error {
	listing, body, err := s.callHarness(ctx, "listTests", file, 0)
	if err != nil {
		return err
	}
	if !listing.Passed {
		listing.Name = "(loading)"
		report(listing)
		return nil
	}
	var names []string
	if err := json.Unmarshal(body, &names); err != nil {
		return fmt.Errorf("the tests of %s: %w", listing.File, err)
	}
	for n, name := range names {
		if !filter.MatchString(name) {
			continue
		}
		result, _, err := s.callHarness(ctx, "runTest", file, n)
		if err != nil {
			return err
		}
		result.Name = name
		report(result)
	}
	return nil
}

// callHarness calls a function of harness.js as an endpoint, beside a new service.
func (s *Suite) callHarness(ctx context.Context, function, file string,
	number int) (r Result, body []byte, err error) {
	output := &outputLog{maps: s.appMaps}
	serviceCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	bridge, err := newBridge(serviceCtx,
		testbed.Config{Bundle: s.bundle, Models: s.models, Log: slog.New(output), Sizes: s.Sizes},
		func(path string) (*bundle.Bundle, error) { return s.readVersion(ctx, path, output) })
	if err != nil {
		return r, nil, err
	}
	timer := time.AfterFunc(s.Timeout, cancel) // the engine's own limit cannot end a long call
	defer timer.Stop()
	apps, store := api.NewApps(), kv.NewMemory()
	apps.Globals = bridge.globals()
	host := &api.Host{Tx: store.Begin(), WebGlobals: true, Clock: bridge.now, Restrict: denyTables}
	defer func() {
		apps.Close()
		host.Tx.Release()
		err = errors.Join(err, store.Close(), bridge.close())
	}()
	host.Log = func(_ slog.Level, tag, line string) {
		if tag == "app" {
			output.add(s.testMaps.Trace(line))
		}
	}
	options := api.DefaultOptions()
	options.Time = s.Timeout
	out, err := apps.Call(ctx, api.Endpoint{Module: harnessModule, Function: function, Await: true},
		s.modules, options, &api.Request{Path: file, Query: strconv.Itoa(number)}, host)
	if err != nil {
		return r, nil, err
	}
	r = Result{File: filepath.Join(s.dir, file), Passed: out.Error == nil, Output: output.lines}
	if out.Error != nil {
		r.Failure = s.describeFailure(out.Error, serviceCtx.Err() != nil)
	}
	return r, out.Body, nil
}

func denyTables(string) api.Restriction {
	return api.Restriction{
		NoRead: true, NoWrite: true, Explanation: "A test has no transaction: use service.table.",
	}
}

func (s *Suite) describeFailure(f *api.Failure, overdue bool) string {
	reason, stack := f.HTTPMessage, ""
	if f.Details != nil {
		reason = f.Details.Reason
		if f.Details.Trace != nil {
			stack = *f.Details.Trace
		}
	}
	if f.TimedOut || overdue {
		reason = fmt.Sprintf("The test took longer than %s.", s.Timeout)
	}
	return strings.TrimSpace(reason + "\n" + s.testMaps.Trace(ownFrames.ReplaceAllString(stack, "")))
}

// ownFrames matches the lines of a stack that are in no file of the developer.
var ownFrames = regexp.MustCompile(`(?m)^ +at .*\((native|own(:.*)?|/?concordat:.*)\)\n?`)
