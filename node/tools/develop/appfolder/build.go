// build.go keeps the modules of an app in step with the sources that its build script compiles.

package appfolder

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/develop/dev/sourcemap"
)

// checkoutSkew is how much later than a committed build a checkout may have written its sources.
const checkoutSkew = 5 * time.Second

// hasBuildScript reports whether package.json has the script "build".
func hasBuildScript(dir string) (bool, error) {
	name := filepath.Join(dir, "package.json")
	if _, err := os.Stat(name); err != nil {
		return false, nil // plain JavaScript
	}
	text, err := textfile.ReadBounded(name, textfile.MaxTextSize)
	if err == nil {
		text, err = textfile.DecodeJSON(text)
	}
	var manifest struct{ Scripts struct{ Build string } }
	if err == nil {
		err = json.Unmarshal(text, &manifest)
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", name, err)
	}
	return manifest.Scripts.Build != "", nil
}

func (r *Reader) refreshBuild(ctx context.Context, dir string) error {
	hasScript, err := hasBuildScript(dir)
	if err != nil && (r.Build == nil || r.Watches) {
		r.warn(fmt.Sprintf("%v, so the build may be stale", err))
		return nil
	} else if !hasScript {
		return err
	}
	s := surveyFolder(dir)
	stale, isFirst, last := s.describeStaleness(dir), r.builtSources == "", r.builtSources
	isCurrent := stale == "" && len(s.outputs) > 0
	switch {
	case r.Watches && (last == s.stamp() || isFirst && isCurrent):
	case r.Build == nil && stale != "":
		r.warn(stale)
	case r.Build != nil:
		began := time.Now()
		err := r.Build(ctx, dir)
		if err != nil && (!r.Watches || !isFirst || len(s.outputs) == 0) {
			return err
		} else if err != nil {
			r.warn(err.Error(), stale)
		} else {
			r.warn(surveyFolder(dir).listLeftovers(dir, began)...)
		}
	}
	r.builtSources = s.stamp()
	return nil
}

// file is one of an app's folder, by its path below that.
type file struct {
	name    string
	size    int64
	changed time.Time
}

// survey has what a build reads and writes. A folder of sources counts as one, since its time shows
// that a file was removed.
type survey struct{ sources, outputs []file }

// unbuilt are the folders at the top of an app that no build of its modules reads.
var unbuilt = []string{"node_modules", "workspace", "test", "tests", "types", "models"}

// maxSurveyed bounds the files of a folder that are looked at.
const maxSurveyed = 4 * bundle.MaxModules

func surveyFolder(dir string) (s survey) {
	output, seen := "src/", 0
	if _, err := os.Stat(filepath.Join(dir, "dist")); err == nil {
		output = "dist/"
	}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if seen++; err != nil || seen > maxSurveyed {
			return fs.SkipDir // reading the app gives the reason
		}
		isHidden := name != "." && strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && (isHidden || slices.Contains(unbuilt, name) || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		if info, err := d.Info(); err == nil && !d.IsDir() && !isHidden {
			s.add(dir, file{name, info.Size(), info.ModTime()}, strings.HasPrefix(name, output))
		}
		return nil
	})
	return s
}

func (s *survey) add(dir string, f file, isInOutput bool) {
	switch extension := path.Ext(f.name); {
	case isInOutput && extension != ".ts":
		s.outputs = append(s.outputs, f)
	case strings.HasSuffix(f.name, ".d.ts"):
	case slices.Contains([]string{".ts", ".mts", ".tsx", ".js", ".mjs", ".cjs"}, extension):
		s.sources = append(s.sources, f)
		folder := path.Dir(f.name)
		info, err := os.Stat(filepath.Join(dir, folder))
		if err == nil && folder != "." && !isInOutput {
			s.sources = append(s.sources, file{name: folder + "/", changed: info.ModTime()})
		}
	}
}

// stamp leaves folders out, in which an editor may keep temporary files.
func (s survey) stamp() string {
	h := fnv.New128a()
	for _, f := range s.sources {
		if !strings.HasSuffix(f.name, "/") {
			fmt.Fprintln(h, f.name, f.size, f.changed.UnixNano())
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// StampSources identifies the state of the files that an app's build script reads. It is "" if the
// app has no such script.
func StampSources(dir string) string {
	if hasScript, _ := hasBuildScript(dir); !hasScript {
		return ""
	}
	return surveyFolder(dir).stamp()
}

func newest(files []file) file {
	return slices.MaxFunc(files, func(a, b file) int { return a.changed.Compare(b.changed) })
}

// describeStaleness returns a warning if a source is newer than the build, and else "".
func (s survey) describeStaleness(dir string) string {
	if len(s.sources) == 0 || len(s.outputs) == 0 {
		return ""
	}
	source, built := newest(s.sources), newest(s.outputs).changed
	// A build from before `npm install` was made elsewhere.
	installed, err := os.Stat(filepath.Join(dir, "node_modules"))
	if err != nil || installed.ModTime().After(built) {
		built = built.Add(checkoutSkew)
	}
	if !source.changed.After(built) {
		return ""
	}
	return fmt.Sprintf("the build in %s is older than %s: run `npm run build` there",
		escape.Line(dir), escape.Line(source.name))
}

// fileTimeGrain is more than the time of a file can lag behind the clock.
const fileTimeGrain = 20 * time.Millisecond

// listLeftovers warns of the compiled modules that a build has not written, although it has written
// others. A source map shows that a module is compiled.
func (s survey) listLeftovers(dir string, began time.Time) (warnings []string) {
	began = began.Add(-fileTimeGrain)
	for _, f := range s.outputs {
		if !f.changed.Before(began) || newest(s.outputs).changed.Before(began) {
			continue
		}
		text, _ := textfile.ReadBounded(filepath.Join(dir, f.name), bundle.MaxTotalBytes)
		if sourcemap.Link(string(text)) != "" {
			warnings = append(warnings, fmt.Sprintf("the build has not written %s, so a clean checkout may lack it: remove it if its source is gone", escape.Line(f.name)))
		}
	}
	return warnings
}
