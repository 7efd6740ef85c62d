package operator

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	hashes "hash"
	"io"
	"strings"
	"sync"

	"concordat/node/storage/snapshots"
)

// digestCache computes digests of files and of their parts. Any client can ask for them with a few
// bytes, without reading the response. So only one long part is processed at a time, and its digest
// is cached: files do not change.
type digestCache struct {
	computeMu sync.Mutex // held while computing one of a long part

	mu struct {
		sync.Mutex
		known map[digestKey]string
	}
}

const (
	minCachedBytes   = 8 << 20 // bytes; shorter parts take a few milliseconds
	maxCachedDigests = 4096    // digests
)

// digestKey is a part of a file, identified by the file's name and size.
type digestKey struct {
	name, algorithm string
	size            int64
	start, end      int64
}

var algorithms = map[string]func() hashes.Hash{
	"sha-256": sha256.New, "sha-384": sha512.New384, "sha-512": sha512.New,
}

// preferredDigestAlgorithm returns the first known digest algorithm of a want-repr-digest header,
// or SHA-256.
func preferredDigestAlgorithm(header string) string {
	for entry := range strings.SplitSeq(header, ",") {
		name, _, _ := strings.Cut(strings.TrimSpace(entry), "=")
		if algorithms[name] != nil {
			return name
		}
	}
	return "sha-256"
}

// getOrCompute returns the digest of a part in base64.
func (d *digestCache) getOrCompute(algorithm, name string, file *snapshots.File,
	w snapshots.Window) (string, error) {
	if w.Len() < minCachedBytes {
		return computeDigest(algorithm, file, w)
	}
	p := digestKey{name, algorithm, file.Size, w.Start, w.End}
	if text, ok := d.lookup(p); ok {
		return text, nil
	}
	d.computeMu.Lock()
	defer d.computeMu.Unlock()
	if text, ok := d.lookup(p); ok { // the request before may have computed it
		return text, nil
	}
	text, err := computeDigest(algorithm, file, w)
	if err == nil {
		d.add(p, text)
	}
	return text, err
}

func (d *digestCache) lookup(p digestKey) (text string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	text, ok = d.mu.known[p]
	return text, ok
}

func (d *digestCache) add(p digestKey, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.known == nil || len(d.mu.known) >= maxCachedDigests {
		d.mu.known = map[digestKey]string{}
	}
	d.mu.known[p] = text
}

func computeDigest(algorithm string, file *snapshots.File, w snapshots.Window) (string, error) {
	h := algorithms[algorithm]()
	_, err := io.CopyBuffer(h, io.NewSectionReader(file, w.Start, w.Len()),
		make([]byte, copyBufferSize))
	return base64.StdEncoding.EncodeToString(h.Sum(nil)), err
}
