// Package nodeline knows the command line that starts the node of an organisation's folder.
//
// The folder remembers a line that its operator gave. But a folder may come from an archive or from
// somebody else, and must not choose what its user runs. So a line counts only with a mark among
// the user's own settings.
package nodeline

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
)

// Names in an organisation's folder.
const (
	// File has the remembered line. It is outside node/, which the node can write.
	File = "up.json"
	// Enclave is the file of `make enclave`, and DataDisk that of `image disk`.
	Enclave, DataDisk = "concordat-enclave", "data.img"
)

// Line is a program and its arguments.
type Line []string

// String returns the line for a shell.
func (l Line) String() string {
	var words []string
	for _, word := range l {
		words = append(words, escape.ShellWord(word))
	}
	return strings.Join(words, " ")
}

// words also splits the arguments, since one may be the script of `sh -c`.
func (l Line) words() []string { return strings.Fields(strings.Join(l, " ")) }

// Names reports whether a word of the line is the path of a program with this name.
func (l Line) Names(program string) bool {
	return slices.ContainsFunc(l.words(),
		func(w string) bool { return filepath.Base(w) == program })
}

// RunsImage reports whether the line has the command `image run`.
func (l Line) RunsImage() bool {
	return strings.Contains(strings.Join(l.words(), " "), " image run ")
}

// toolName matches the name of the tools' file, with or without a version.
var toolName = regexp.MustCompile(`^concordat(-v?\d.*|\.exe)?$`)

// runsTool reports whether the line has the command `node` of some version of this program.
func (l Line) runsTool() bool {
	words := l.words()
	for i := 1; i < len(words); i++ {
		name := filepath.Base(words[i-1])
		if words[i] == "node" && (toolName.MatchString(name) || name == filepath.Base(os.Args[0])) {
			return true
		}
	}
	return false
}

// record is the content of File.
type record struct {
	Node Line `json:"node_command"`
}

// Folder is the path of an organisation's folder.
type Folder string

func (f Folder) path(name string) string { return filepath.Join(string(f), name) }

// Has reports whether the folder has a file.
func (f Folder) Has(name string) bool {
	_, err := os.Stat(f.path(name))
	return err == nil
}

func (f Folder) read() (Line, error) {
	text, err := textfile.ReadJSON(f.path(File), textfile.MaxTextSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var r record
	if err != nil || json.Unmarshal(text, &r) != nil || len(r.Node) == 0 || r.Node[0] == "" {
		return nil, fmt.Errorf("%s cannot be read as a node's command: name that again after --, or remove the file", f.path(File))
	}
	return r.Node, nil
}

// markPath returns the file that says that the user has given this line in this folder.
func (f Folder) markPath(settings string, l Line) (string, error) {
	if settings == "" {
		return "", errors.New("neither HOME nor XDG_CONFIG_HOME is set")
	}
	dir, err := filepath.EvalSymlinks(string(f))
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q", dir, []string(l)))
	return filepath.Join(settings, "node-commands", fmt.Sprintf("%x", digest)), err
}

// Load returns the remembered line of a folder with an absolute path, or nil. settings is the
// folder of the user's profiles.
func (f Folder) Load(settings string) (Line, error) {
	l, err := f.read()
	if l == nil {
		return nil, err
	}
	mark, err := f.markPath(settings, l)
	if err == nil {
		_, err = os.Stat(mark)
	}
	if err != nil {
		return nil, fmt.Errorf("%s names a command that you have not run in this folder: if you mean it, add `-- %s` once", f.path(File), l)
	}
	return l, nil
}

// Store remembers a line for Load.
func (f Folder) Store(settings string, l Line) error {
	mark, err := f.markPath(settings, l)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(mark), 0o700)
	}
	private := atomicfile.Options{DirSyncOptional: true}
	if err == nil {
		err = atomicfile.Write(mark, strings.NewReader(""), private)
	}
	// Without the mark Load refuses, which is better than to start the line before this one.
	text, _ := json.MarshalIndent(record{l}, "", "  ") // texts always encode
	return errors.Join(err, atomicfile.Write(f.path(File), bytes.NewReader(text), private))
}

// Peek returns the remembered line, or nil. Only the result of Load may be run.
func (f Folder) Peek() Line {
	l, _ := f.read() // Load reports a damaged file
	return l
}

// RunsOtherProgram reports whether the folder shows that its node is no `concordat node`.
func (f Folder) RunsOtherProgram() bool {
	l := f.Peek()
	if l == nil {
		return f.Has(Enclave) || f.Has(DataDisk)
	}
	return l.Names("ego") || !l.runsTool()
}
