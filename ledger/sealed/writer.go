package sealed

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"concordat/ledger"
)

// ErrContent is the kind of a content with another digest or size than was announced.
var ErrContent = errors.New("it is not the announced file")

// Writer seals one file. It makes the key itself, only appends, and does nothing after an error. So
// no nonce is used twice under one key.
type Writer struct {
	// A Writer is open until written reaches key.Size, and then complete. An error, or a byte too
	// many, fails it for ever. Invariant: each block number is sealed at most once.

	key    Key
	cipher blockCipher
	dst    io.Writer

	content, file hash.Hash
	block         []byte // plain bytes that are not sealed yet
	written       int64  // plain bytes, with those in block
	err           error
}

// NewWriter begins a file for a content with that digest and size.
func NewWriter(to io.Writer, random io.Reader, digest ledger.Digest, size int64) (*Writer, error) {
	w := &Writer{
		key:     Key{Name: Name{Content: digest}, Secret: make([]byte, keySize), Size: size},
		content: sha256.New(), file: sha256.New(),
	}
	_, err := io.ReadFull(random, w.key.Secret)
	if err == nil {
		w.cipher, err = w.key.newBlockCipher()
	}
	if err != nil {
		return nil, err
	}
	w.dst = io.MultiWriter(to, w.file)
	w.block = make([]byte, 0, min(size, BlockSize)+tagSize)
	return w, nil
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (n int, err error) {
	if w.err == nil && int64(len(p)) > w.key.Size-w.written {
		w.err = fmt.Errorf("%w: it has more than %d bytes", ErrContent, w.key.Size)
	}
	for n < len(p) && w.err == nil {
		part := p[n:min(len(p), n+BlockSize-len(w.block))]
		w.block = append(w.block, part...)
		w.written += int64(len(part))
		n += len(part)
		if len(w.block) == BlockSize || w.written == w.key.Size {
			w.err = w.sealBlock()
		}
	}
	return n, w.err
}

func (w *Writer) sealBlock() error {
	w.content.Write(w.block)
	number := (w.written - 1) / BlockSize
	_, err := w.dst.Write(w.cipher.aead.Seal(w.block[:0], blockNonce(number), w.block,
		w.cipher.aad))
	w.block = w.block[:0]
	return err
}

// Written returns the number of plain bytes so far.
func (w *Writer) Written() int64 { return w.written }

// Key returns the key of the file, if all of the content was written and has the announced digest.
func (w *Writer) Key() (Key, error) {
	switch digest := ledger.Digest(w.content.Sum(nil)); {
	case w.err != nil:
		return Key{}, w.err
	case w.written != w.key.Size:
		return Key{}, fmt.Errorf("%w: it has %d bytes, not %d", ErrContent, w.written, w.key.Size)
	case digest != w.key.Name.Content:
		return Key{}, fmt.Errorf("%w: its SHA-256 is %s, not %s", ErrContent, digest.Hex(),
			w.key.Name.Content.Hex())
	}
	k := w.key
	k.Name.File = ledger.Digest(w.file.Sum(nil))
	return k, nil
}
