package image

import (
	"crypto/sha256"
	"encoding/hex"
)

// File is a file of an image. It has zeros outside of its extents, so a disk costs no more memory
// than its content.
type File struct {
	Name    string
	Size    int
	extents []extent // in the order of their offsets; the last one ends the file
}

type extent struct {
	offset  int
	content []byte
}

func newFile(name string, content []byte) File {
	return File{name, len(content), []extent{{0, content}}}
}

// digest returns the SHA-256 of the file.
func (f File) digest() string {
	h, zeros, at := sha256.New(), make([]byte, 64<<10), 0
	for _, e := range f.extents {
		for ; at < e.offset; at += len(zeros) {
			h.Write(zeros[:min(len(zeros), e.offset-at)])
		}
		h.Write(e.content)
		at = e.offset + len(e.content)
	}
	return hex.EncodeToString(h.Sum(nil))
}
