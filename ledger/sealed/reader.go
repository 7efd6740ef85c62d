package sealed

import (
	"errors"
	"fmt"
	"io"
	"sync"
)

// Reader reads the content of a file. It is safe for concurrent use.
type Reader struct {
	src    io.ReaderAt
	size   int64
	cipher blockCipher

	mu sync.Mutex
	// recent caches the blocks that were read last, the newest first. Two are kept, because readers
	// go back and forth over the border of a block.
	recent [2]cachedBlock
}

// cachedBlock is a block in the clear. Without plain bytes it is none.
type cachedBlock struct {
	number int64
	plain  []byte
}

// NewReader reads nothing yet.
func NewReader(from io.ReaderAt, k Key) (*Reader, error) {
	b, err := k.newBlockCipher()
	if err != nil {
		return nil, err
	}
	return &Reader{src: from, size: k.Size, cipher: b}, nil
}

// ReadAt implements io.ReaderAt. It returns only bytes that were sealed at that offset.
func (r *Reader) ReadAt(p []byte, at int64) (n int, err error) {
	if at < 0 {
		return 0, errors.New("a read before the beginning of a sealed file")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for n < len(p) {
		if at >= r.size {
			return n, io.EOF
		}
		plain, err := r.loadBlock(at / BlockSize)
		if err != nil {
			return n, err
		}
		copied := copy(p[n:], plain[at%BlockSize:])
		n, at = n+copied, at+int64(copied)
	}
	return n, nil
}

func (r *Reader) loadBlock(number int64) (_ []byte, err error) {
	b := &r.recent[0]
	if !b.holdsBlock(number) {
		r.recent[0], r.recent[1] = r.recent[1], r.recent[0]
	}
	if !b.holdsBlock(number) {
		b.number = number
		b.plain, err = r.decryptBlock(number, b.plain)
	}
	return b.plain, err
}

func (o *cachedBlock) holdsBlock(number int64) bool {
	return o.number == number && len(o.plain) > 0
}

// decryptBlock reads a block, into the memory of an earlier one if there is any.
func (r *Reader) decryptBlock(number int64, buf []byte) ([]byte, error) {
	if buf == nil {
		buf = make([]byte, min(r.size, BlockSize)+tagSize)
	}
	ciphertext := buf[:min(r.size-number*BlockSize, BlockSize)+tagSize]
	if n, err := r.src.ReadAt(ciphertext, number*(BlockSize+tagSize)); n < len(ciphertext) {
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w: it ends in block %d", ErrDamaged, number)
		}
		return nil, fmt.Errorf("%w: block %d: %w", ErrDamaged, number, err)
	}
	plain, err := r.cipher.aead.Open(ciphertext[:0], blockNonce(number), ciphertext, r.cipher.aad)
	if err != nil {
		return nil, fmt.Errorf("%w: block %d does not open", ErrDamaged, number)
	}
	return plain, nil
}
