package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
)

// MaxTextSize is a limit for certificates, keys and other short texts.
const MaxTextSize = 4 << 20

// ReadBounded reads a file of at most limit bytes. A larger one is refused before it is read.
func ReadBounded(name string, limit int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var size int64 // unknown for a pipe
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	if size > int64(limit) {
		return nil, tooLargeError(name, limit)
	}
	return readPreallocated(f, name, size, limit)
}

// ReadAllBounded reads everything, if it is at most limit bytes. name is for the error.
func ReadAllBounded(r io.Reader, name string, limit int) ([]byte, error) {
	return readPreallocated(r, name, 0, limit)
}

// readPreallocated allocates once if the expected size is right. A snapshot may take most of the
// memory.
func readPreallocated(r io.Reader, name string, expected int64, limit int) ([]byte, error) {
	b := bytes.NewBuffer(make([]byte, 0, expected+bytes.MinRead))
	_, err := b.ReadFrom(io.LimitReader(r, int64(limit)+1))
	if err == nil && b.Len() > limit {
		err = tooLargeError(name, limit)
	}
	return b.Bytes(), err
}

func tooLargeError(name string, limit int) error {
	return fmt.Errorf("%s is over %d bytes", name, limit)
}

// maxLastLine bounds what LastLine reads.
const maxLastLine = 64 << 10

// LastLine returns the last line of a log of any size that is not empty, or the end of that line.
func LastLine(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.NewSectionReader(f, max(info.Size()-maxLastLine, 0), maxLastLine))
	text := strings.TrimSpace(string(b))
	return text[strings.LastIndexByte(text, '\n')+1:], err
}
