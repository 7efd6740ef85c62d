// Package vectors reads ledgers of real CCF services with this project's code, and compares the
// results with facts that an independent parser found in the same files.
package vectors

import (
	"encoding/base64"
	"encoding/binary"
	"path/filepath"
	"sort"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/fixture/recovered"
)

type chunkFile struct {
	name     string
	complete bool
	torn     int
	table    uint64
	size     int
	entries  []*ledger.Entry
}

// recordedService is a recorded service, read with the codecs of this project.
type recordedService struct {
	t             *testing.T
	dir           string
	chunks        []chunkFile
	entries       []*ledger.Entry // entries[i] is seqno i+1
	leaves        []ledger.Digest
	tree          merkle.Frontier
	secrets       *recovered.Secrets
	private       map[ledger.Seqno]ledger.WriteSet
	samplesWanted []string
}

func loadService(t *testing.T, dir string) *recordedService {
	t.Helper()
	w := &recordedService{
		t: t, dir: dir, tree: merkle.New(), private: map[ledger.Seqno]ledger.WriteSet{},
	}
	names := fixture.Find(t, dir, "ledger", "ledger_*")
	for _, name := range names {
		if !strings.HasSuffix(name, ".ignored") {
			w.chunks = append(w.chunks, readChunk(t, name))
		}
	}
	sort.Slice(w.chunks, func(i, j int) bool {
		return w.chunks[i].entries[0].Seqno < w.chunks[j].entries[0].Seqno
	})
	for _, c := range w.chunks {
		for _, e := range c.entries {
			if e.Seqno != uint64(len(w.entries)+1) {
				t.Fatalf("%s: entry %d where %d belongs", c.name, e.Seqno, len(w.entries)+1)
			}
			w.entries = append(w.entries, e)
			w.leaves = append(w.leaves, e.Leaf())
			w.tree.Append(e.Leaf())
		}
	}
	w.secrets = recovered.Open(t, dir, w.entries)
	for _, e := range w.entries {
		ws := fixture.Must(w.secretAt(e.Seqno).Open(e))(t)
		w.private[e.Seqno] = ws
	}
	return w
}

func readChunk(t *testing.T, name string) chunkFile {
	t.Helper()
	b := fixture.File(t, name)
	c := chunkFile{name: filepath.Base(name), table: binary.LittleEndian.Uint64(b), size: len(b)}
	end := len(b)
	if c.complete = c.table != 0; c.complete {
		end = int(c.table)
	}
	at := 8
	for at+ledger.HeaderSize <= end {
		h, err := ledger.ParseHeader(b[at:])
		fixture.Check(t, err, name, "at", at)
		if uint64(end-at) < h.Total() {
			break
		}
		e := fixture.Must(ledger.ParseEntry(b[at:at+int(h.Total())]))(t, name, "at", at)
		if c.complete && int(binary.LittleEndian.Uint32(b[end+4*len(c.entries):])) != at {
			t.Errorf("%s: positions table disagrees at entry %d", name, e.Seqno)
		}
		c.entries = append(c.entries, e)
		at += int(h.Total())
	}
	c.torn = end - at
	return c
}

func (w *recordedService) secretAt(seqno ledger.Seqno) *secret.Secret {
	found, _ := w.secrets.At(seqno)
	return found
}

func (w *recordedService) evidence(e *ledger.Entry) string {
	return ledger.CommitEvidence(e.ID(), w.secretAt(e.Seqno).CommitNonce(e.ID()))
}

// coveringSignature returns the first signature transaction after an entry.
func (w *recordedService) coveringSignature(seqno ledger.Seqno) *receipt.Covering {
	for _, e := range w.entries[seqno:] {
		if receipt.IsSignature(e.Public.Writes) {
			return fixture.Must(receipt.ParseCovering(e.Public.Writes))(w.t)
		}
	}
	return nil
}

func (w *recordedService) row(e *ledger.Entry, name string, v any) bool {
	return recovered.Row(w.t, e, name, v)
}

func fromBase64(t *testing.T, s string) []byte {
	t.Helper()
	return fixture.Must(base64.StdEncoding.DecodeString(s))(t)
}
