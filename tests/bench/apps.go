package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// appEndpoints are those of an application's app.json, by path and verb.
type appEndpoints map[string]map[string]map[string]any

// pristinePath has the endpoints of the logging app without interpreter_reuse.
const pristinePath = "/pristine"

// writeTwinApp writes the logging app. Each endpoint has a copy below pristinePath that shares no
// interpreter.
func writeTwinApp(dir string, version int) error {
	from := filepath.Join("js-apps", "logging")
	text, err := os.ReadFile(filepath.Join(from, "app.json"))
	if err != nil {
		return err
	}
	var app, twin struct{ Endpoints appEndpoints }
	if err := json.Unmarshal(text, &app); err != nil {
		return err
	}
	if err := json.Unmarshal(text, &twin); err != nil {
		return err
	}
	for path, verbs := range twin.Endpoints {
		for _, endpoint := range verbs {
			delete(endpoint, "interpreter_reuse")
		}
		app.Endpoints[pristinePath+path] = verbs
	}
	sources := map[string]string{}
	files, err := filepath.Glob(filepath.Join(from, "src", "*.js"))
	if err != nil {
		return err
	}
	for _, f := range files {
		source, err := os.ReadFile(f)
		if err != nil {
			return err
		}
		sources[filepath.Base(f)] = fmt.Sprintf("%s\n// version %d\n", source, version)
	}
	return writeApp(dir, app.Endpoints, sources)
}

// Sizes of the modules of the large application. One of its endpoints imports all of them.
const (
	partCount = 200
	partBytes = 7 << 20 / partCount
)

// writeLargeApp writes an application with an endpoint that imports many modules and one that
// imports none.
func writeLargeApp(dir string, version int) error {
	sources := map[string]string{"small.js": "export function small(request) { return { body: { path: request.path } }; }\n"}
	var large strings.Builder
	for n := range partCount {
		var b strings.Builder
		for k := 0; b.Len() < partBytes; k++ {
			fmt.Fprintf(&b,
				"export function part%d(value) {\n  const list = [];\n  for (const item of value.items ?? []) {\n    if (item.id > %d) list.push({ ...item, part: %d });\n  }\n"+
					"  return list.length > 0 ? list : value;\n}\n", k, n+version, k)
		}
		name := fmt.Sprintf("part%d.js", n)
		sources[name] = b.String()
		fmt.Fprintf(&large, "import { part0 as f%d } from \"./%s\";\n", n, name)
	}
	sources["whole.js"] = large.String() +
		"export function large(request) { return { body: f7({ path: request.path }) }; }\n"
	list := appEndpoints{}
	for name, module := range map[string]string{"small": "small.js", "large": "whole.js"} {
		list["/"+name] = map[string]map[string]any{"get": {
			"js_module": module, "js_function": name, "authn_policies": []string{"user_cert"},
			"mode":                "readonly",
			"forwarding_required": "never", "redirection_strategy": "none",
			"openapi": map[string]any{},
		}}
	}
	return writeApp(dir, list, sources)
}

// writeApp replaces the application in dir.
func writeApp(dir string, list appEndpoints, sources map[string]string) error {
	src := filepath.Join(dir, "src")
	if err := os.RemoveAll(src); err != nil {
		return err
	}
	if err := os.MkdirAll(src, 0o755); err != nil {
		return err
	}
	text, err := json.Marshal(map[string]any{"endpoints": list})
	if err != nil {
		return err
	}
	sources["../app.json"] = string(text)
	for name, source := range sources {
		if err := os.WriteFile(filepath.Join(src, name), []byte(source), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// measureFirstCall votes another version of the service's application in. Its figure is the time of
// the first call after the commit ÷ that of the second.
func measureFirstCall(app func(dir string, version int) error,
	path string) func(*benchService) (measureFunc, error) {
	version := 0
	return func(s *benchService) (measureFunc, error) {
		c, err := s.nodes[0].dial()
		return func(time.Duration) (float64, error) {
			version++
			if err := app(s.appDir(), version); err != nil {
				return 0, err
			}
			if err := s.Deploy(context.Background()); err != nil {
				return 0, err
			}
			var took [2]time.Duration
			for i := range took {
				started := time.Now()
				if _, err := c.roundTrip(getRequest(path)); err != nil {
					return 0, err
				}
				took[i] = time.Since(started)
			}
			return took[0].Seconds() / took[1].Seconds(), nil
		}, err
	}
}
