package sourcemap

import (
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// MaxTotalBytes bounds the maps of one application. Its remaining modules have none.
const MaxTotalBytes = 128 << 20

// Files has the source maps of an application's modules, as they were when it was deployed: a
// developer may change the files while the old application still answers. It is safe for concurrent
// use.
type Files struct {
	app string // the folder, as the developer named it

	mu      sync.Mutex
	file    map[string]string // the file of a module, by the name in stack traces
	text    map[string][]byte // of maps that are not parsed yet
	maps    map[string]*Map   // nil for an invalid map
	mapPath map[string]string // path of the map below the folder, with slashes
}

// Load reads the maps that an application's modules name, inline or in files below its folder.
// Sources has the modules by their names below src. Unreadable maps are left out: traces then show
// the compiled file.
func Load(app string, sources map[string]string) *Files { return LoadBelow(app, "src", sources) }

// LoadBelow is Load for modules whose names begin in another folder of the application.
func LoadBelow(app, folder string, sources map[string]string) *Files {
	f := &Files{
		app: app, file: map[string]string{}, text: map[string][]byte{}, maps: map[string]*Map{},
		mapPath: map[string]string{},
	}
	if info, err := os.Stat(app); err != nil || !info.IsDir() {
		f.app = filepath.Dir(app) // of a bundle.json
	}
	root, err := os.OpenRoot(f.app)
	if err != nil {
		return f
	}
	defer root.Close()
	total := 0
	for name, source := range sources {
		base := folder
		if !fileExists(root, path.Join(base, name)) &&
			fileExists(root, path.Join("dist/src", name)) {
			base = "dist/src"
		}
		if fileExists(root, path.Join(base, name)) {
			f.file["/"+name] = filepath.Join(f.app, filepath.FromSlash(path.Join(base, name)))
		}
		link := Link(source)
		if link == "" {
			continue
		}
		text, at, err := readMap(root.FS(), path.Join(base, name), link)
		if total += len(text); err != nil || total > MaxTotalBytes {
			continue
		}
		f.text["/"+name], f.mapPath["/"+name] = text, at
	}
	return f
}

// fileExists reports whether a file exists.
func fileExists(root *os.Root, name string) bool {
	_, err := root.Stat(name)
	return err == nil
}

// linkPrefix is the beginning of the comment that names a module's map.
const linkPrefix = "sourceMappingURL="

// Link returns the URL of a module's map: a data URL or a relative one, "" for none.
func Link(source string) string {
	i := strings.LastIndex(source, linkPrefix)
	if i < 3 || source[i-1] != ' ' && source[i-1] != '\t' ||
		source[i-2] != '#' && source[i-2] != '@' || source[i-3] != '/' && source[i-3] != '*' {
		return ""
	}
	link, _, _ := strings.Cut(source[i+len(linkPrefix):], "\n")
	link, _, _ = strings.Cut(link, "*/")
	return strings.TrimSpace(link)
}

// readMap returns the text of a map, and the path that its sources are relative to.
func readMap(root fs.FS, module, link string) (text []byte, at string, err error) {
	if strings.HasPrefix(link, "data:") {
		text, err = decodeDataURL(link)
		return text, module, err
	}
	u, err := url.Parse(link)
	if err != nil || u.Scheme != "" || u.Host != "" {
		return nil, "", errors.New("a source map that is not beside its module")
	}
	at = path.Join(path.Dir(module), u.Path)
	file, err := root.Open(at)
	if err != nil {
		return nil, at, err
	}
	defer file.Close()
	text, err = io.ReadAll(io.LimitReader(file, MaxBytes+1))
	return text, at, err
}

// decodeDataURL returns the content of a data URL.
func decodeDataURL(link string) ([]byte, error) {
	head, data, ok := strings.Cut(link, ",")
	switch {
	case !ok || len(data) > 2*MaxBytes:
		return nil, errors.New("a malformed data URL")
	case strings.HasSuffix(head, ";base64"):
		return base64.StdEncoding.DecodeString(data)
	}
	text, err := url.PathUnescape(data)
	return []byte(text), err
}

// Find returns the source position of a position in a module. The module has its name from traces
// ("/dir/file.js"). The path of the source begins with the application's folder.
func (f *Files) Find(module string, line, column int) (Position, bool) {
	if f == nil {
		return Position{}, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if text, ok := f.text[module]; ok {
		f.maps[module], _ = Parse(text) // an invalid map counts as none
		delete(f.text, module)
	}
	m := f.maps[module]
	if m == nil {
		return Position{}, false
	}
	p, ok := m.Find(line, column)
	if !ok {
		return p, false
	}
	switch file, isFile := strings.CutPrefix(p.Source, "file://"); {
	case isFile:
		p.Source = filepath.FromSlash(file)
	case !strings.Contains(p.Source, "://") && !path.IsAbs(p.Source):
		p.Source = filepath.Join(f.app, filepath.FromSlash(path.Join(path.Dir(f.mapPath[module]),
			p.Source)))
	}
	return p, true
}

// moduleFile returns the file of a module, "" if there is none.
func (f *Files) moduleFile(name string) string {
	if f == nil {
		return ""
	}
	return f.file[name]
}

// tracePosition matches the engine's text for the position of a frame or a syntax error.
var tracePosition = regexp.MustCompile(`(/[^\s():]+):(\d+)(?::(\d+))?`)

// Trace translates the positions in a stack trace, or in any other text: to the source, or else to
// the module's own file.
func (f *Files) Trace(text string) string {
	return tracePosition.ReplaceAllStringFunc(text, func(found string) string {
		part := tracePosition.FindStringSubmatch(found)
		line, _ := strconv.Atoi(part[2]) // a number that is too large is never found
		column, _ := strconv.Atoi(part[3])
		p, ok := f.Find(part[1], line, column)
		switch file := f.moduleFile(part[1]); {
		case !ok && file != "":
			return file + strings.TrimPrefix(found, part[1])
		case !ok:
			return found
		case part[3] == "": // then the column of the mapping has no meaning
			return p.Source + ":" + strconv.Itoa(p.Line)
		}
		return p.Source + ":" + strconv.Itoa(p.Line) + ":" + strconv.Itoa(p.Column)
	})
}
