// Package outguard keeps a command's output from destroying a file that cannot be made again, or
// that the command reads. It only looks at files, before the command sends or signs anything.
//
// It refuses what it recognises and allows the rest, since scripts reuse their output files.
package outguard

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// Output is a file that a command may create, replace or append to.
type Output struct {
	Path string
	// Source says where the user named it, as in "--prepare".
	Source string
	// Earlier is a regular expression for the beginning of a result of this same output, which may
	// be replaced whatever it quotes. It is "" if such results need no exception.
	Earlier string
	// IsCertificate makes every certificate without a private key an earlier result.
	IsCertificate bool
	// IsKeptCurrent allows an earlier result to be an input too, as a certificate that the command
	// trusts and then renews.
	IsKeptCurrent bool
}

// Refusal is the error for an output that would destroy a file.
type Refusal struct {
	Output
	// Reason continues a sentence that begins with the path, as in "holds a private key".
	Reason string
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("%s %s. Nothing was sent or changed. Give %s another name",
		r.Path, r.Reason, r.Source)
}

// Check returns a *Refusal if one of a command's outputs would destroy a valuable file, an input,
// or another output. An input is a file or a folder, and need not exist yet.
func Check(outputs []Output, inputs []string) error {
	for i, o := range outputs {
		if reason := o.findObstacle(outputs[:i], inputs); reason != "" {
			return &Refusal{o, reason}
		}
	}
	return nil
}

// findObstacle returns the reason of a Refusal, or "".
func (o Output) findObstacle(others []Output, inputs []string) string {
	info, err := os.Stat(o.Path)
	if err == nil && !info.Mode().IsRegular() {
		return "" // a pipe or a device loses nothing, and a folder cannot be replaced
	}
	head, isReadable := readHead(o.Path)
	what := identify(filepath.Base(Resolve(o.Path)), head)
	isReplaceable := err != nil || isReadable && len(bytes.TrimSpace(head)) == 0 ||
		o.IsCertificate && what == holdsCertificate ||
		o.Earlier != "" && regexp.MustCompile(o.Earlier).Match(head)
	switch {
	case !isReplaceable && what != "":
		return what
	case isReplaceable && o.IsKeptCurrent:
		return ""
	}
	for _, input := range inputs {
		if isSame(o.Path, input) {
			return "is a file that this command reads, and would replace"
		}
		if !isReplaceable && hasFile(input, info) {
			return "belongs to the folder " + input + ", which this command reads"
		}
	}
	for _, other := range others {
		if isSame(o.Path, other.Path) {
			return "is also the file of " + other.Source
		}
	}
	return ""
}

// CheckEmptied returns a *Refusal if a folder that a command empties has one of its inputs.
func CheckEmptied(folder Output, inputs []string) error {
	for _, input := range inputs {
		rest, err := filepath.Rel(Resolve(folder.Path), Resolve(input))
		if _, errStat := os.Stat(input); err == nil && errStat == nil && filepath.IsLocal(rest) {
			return &Refusal{folder, "would be emptied, and this command reads " + input + " in it"}
		}
	}
	return nil
}

// maxHeadBytes is more than any file of keys or certificates that a command reads.
const maxHeadBytes = 4 << 20

func readHead(path string) (head []byte, isReadable bool) {
	f, err := os.Open(path)
	if err != nil {
		return nil, false
	}
	defer f.Close()
	head, err = io.ReadAll(io.LimitReader(f, maxHeadBytes))
	return head, err == nil
}

// isSame reports whether two names lead to one file, or will once it exists.
func isSame(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	if errFirst == nil && errSecond == nil {
		return os.SameFile(first, second)
	}
	return Resolve(a) == Resolve(b)
}

// hasFile reports whether a file is in a folder or below it, or a link there leads to it.
func hasFile(folder string, file fs.FileInfo) (found bool) {
	_ = filepath.WalkDir(Resolve(folder), func(path string, _ fs.DirEntry, _ error) error {
		// What cannot be listed here cannot be read by the command either.
		if info, err := os.Stat(path); err == nil && os.SameFile(info, file) {
			found = true
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// Resolve returns the absolute path, without links, of the file that a write to a name reaches.
// That file need not exist.
func Resolve(name string) string {
	const maxLinks = 40
	if here, err := os.Getwd(); err == nil && !filepath.IsAbs(name) {
		// Join would take "link/.." for ".", and not for the parent of the link's target.
		name = here + string(filepath.Separator) + name
	}
	for range maxLinks {
		if whole, err := filepath.EvalSymlinks(name); err == nil {
			return whole
		}
		dir, base := filepath.Split(name)
		dir, err := filepath.EvalSymlinks(dir)
		if err != nil {
			break
		}
		target, err := os.Readlink(name)
		if err != nil {
			return filepath.Join(dir, base)
		}
		if name = target; !filepath.IsAbs(target) {
			name = dir + string(filepath.Separator) + target
		}
	}
	return name
}
