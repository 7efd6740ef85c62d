// Package pack makes one ONNX file of a model and its external data, as PyTorch exports them. It
// holds neither in memory. The same files always give the same bytes, and so the same digest.
package pack

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"concordat/js-apps/onnx"
)

// maxFiles bounds the files of external data, which stay open.
const maxFiles = 4096

// maxKeyFile is how much of a file is searched for a key.
const maxKeyFile = 64 << 10

// File is a model as one file. A model without external data has the bytes of its own file.
type File struct {
	*io.SectionReader
	name     string
	model    *os.File
	external map[string]*io.SectionReader // by location
	opened   []io.Closer
}

// Open opens a model, and the external data that it names in its own folder or below.
func Open(name string) (*File, error) {
	model, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	f := &File{name: name, model: model, external: map[string]*io.SectionReader{}}
	if err := f.packModel(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	return f, nil
}

var errTooLarge = fmt.Errorf("a model has at most %d bytes", onnx.MaxFileSize)

func (f *File) packModel() error {
	info, err := f.model.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return errors.New("it is a directory")
	case info.Size() > onnx.MaxFileSize:
		return errTooLarge
	}
	parts, err := inlineExternalData(io.NewSectionReader(f.model, 0, info.Size()), f.openExternal)
	if err != nil {
		return err
	}
	if parts.totalSize() > onnx.MaxFileSize {
		return errTooLarge
	}
	f.SectionReader = parts.concatenate()
	return nil
}

// Name returns the name that Open was given.
func (f *File) Name() string { return f.name }

// External returns the sorted locations of the external data.
func (f *File) External() []string { return slices.Sorted(maps.Keys(f.external)) }

// Close closes all files.
func (f *File) Close() error {
	err := f.model.Close()
	for _, c := range f.opened {
		err = errors.Join(err, c.Close())
	}
	return err
}

// openExternal returns a file of external data. The model chooses the location and may be a
// stranger's, so neither a path nor a link may leave its folder.
func (f *File) openExternal(location string) (*io.SectionReader, error) {
	location = path.Clean(location)
	if data := f.external[location]; data != nil {
		return data, nil
	}
	if len(f.external) == maxFiles {
		return nil, fmt.Errorf("its external data is in more than %d files", maxFiles)
	}
	data, err := f.openBeside(location)
	if pathError, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathError.Err // its text has the location unquoted
	}
	if err != nil {
		return nil, fmt.Errorf("its external data %.80q: %w: copy that file into the model's folder, or export with external_data=False", location, err)
	}
	f.external[location] = data
	return data, nil
}

func (f *File) openBeside(location string) (*io.SectionReader, error) {
	if !fs.ValidPath(location) || isHiddenPath(location) {
		return nil, errors.New("the path is hidden, or leaves the folder")
	}
	root, err := os.OpenRoot(filepath.Dir(f.name))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	info, err := root.Stat(location)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // opening a pipe would wait
		return nil, errors.New("it is no regular file")
	}
	if err := checkTarget(root.Name(), location); err != nil {
		return nil, err
	}
	file, err := root.Open(location)
	if err != nil {
		return nil, err
	}
	f.opened = append(f.opened, file)
	head := make([]byte, min(info.Size(), maxKeyFile))
	if n, _ := file.ReadAt(head, 0); mayBeKey(head[:n]) {
		return nil, errors.New("it is PEM or DER, which may be a key, and no weights")
	}
	return io.NewSectionReader(file, 0, info.Size()), nil
}

func isHiddenPath(location string) bool { return strings.Contains("/"+location, "/.") }

// checkTarget refuses a location whose links lead to a hidden file.
func checkTarget(dir, location string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	target, err := filepath.EvalSymlinks(filepath.Join(dir, location))
	if err == nil {
		target, err = filepath.Rel(dir, target)
	}
	if err == nil && isHiddenPath(filepath.ToSlash(target)) {
		return errors.New("it is a link to a hidden file")
	}
	return err
}

// mayBeKey reports whether the beginning of a file has PEM, also in UTF-16, or is one sequence in
// DER, as keys and PKCS #12 are.
func mayBeKey(head []byte) bool {
	const sequence, shortestKey = 0x30, 48
	if bytes.Contains(bytes.ReplaceAll(head, []byte{0}, nil), []byte("-----BEGIN ")) {
		return true
	}
	rest, err := asn1.Unmarshal(head, new(asn1.RawValue))
	return err == nil && len(rest) == 0 && len(head) >= shortestKey && head[0] == sequence
}

// sectionList has the parts of a file or a message, in order.
type sectionList []*io.SectionReader

func (p sectionList) totalSize() (size int64) {
	for _, piece := range p {
		size += piece.Size()
	}
	return size
}

func (p sectionList) concatenate() *io.SectionReader {
	j, size := concatReader{sectionList: p}, int64(0)
	for _, piece := range p {
		size += piece.Size()
		j.ends = append(j.ends, size)
	}
	return io.NewSectionReader(j, 0, size)
}

type concatReader struct {
	sectionList
	ends []int64
}

// ReadAt implements io.ReaderAt.
func (j concatReader) ReadAt(into []byte, at int64) (done int, err error) {
	for done < len(into) {
		i := sort.Search(len(j.ends), func(i int) bool { return j.ends[i] > at })
		if i == len(j.ends) {
			return done, io.EOF
		}
		part := into[done:][:min(int64(len(into)-done), j.ends[i]-at)]
		n, err := j.sectionList[i].ReadAt(part, at-j.ends[i]+j.sectionList[i].Size())
		if done, at = done+n, at+int64(n); n < len(part) {
			return done, fmt.Errorf("reading a file of the model: %w", err)
		}
	}
	return done, nil
}
