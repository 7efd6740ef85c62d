package audit

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/foreign"
)

// chunkFile is one chunk file, as its name describes it.
type chunkFile struct {
	path      string
	name      string // base name, for findings
	first     ledger.Seqno
	last      ledger.Seqno // 0 when the name gives none
	committed bool
	recovery  bool // written by a recovery that has not ended
	size      int64
}

// open opens the file. If its writer has completed it since the listing, f gets the new name.
func (f *chunkFile) open() (*os.File, error) {
	handle, err := os.Open(f.path)
	if errors.Is(err, os.ErrNotExist) && f.adoptCommittedName() {
		handle, err = os.Open(f.path)
	}
	if err != nil {
		return nil, fmt.Errorf("reading a ledger file: %w", wrapVanished(err))
	}
	return handle, nil
}

// adoptCommittedName gives an open file the name that it has after its commit, if there is one.
func (f *chunkFile) adoptCommittedName() bool {
	if f.committed {
		return false
	}
	dir := filepath.Dir(f.path)
	entries, _ := os.ReadDir(dir) // the caller reports that the file is gone
	for _, e := range entries {
		if now, ok := parseChunkName(e.Name()); ok && now.committed && now.first == f.first {
			now.path, now.size = filepath.Join(dir, now.name), f.size
			*f = now
			return true
		}
	}
	return false
}

// wrapVanished marks an error that says that a listed file does not exist.
func wrapVanished(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %w", errFileVanished, err)
	}
	return err
}

// Suffixes of chunk files.
const (
	prefixLedger    = "ledger_"
	suffixCommitted = ".committed"
	suffixRecovery  = ".recovery"
	suffixIgnored   = ".ignored"
)

// parseChunkName reads ledger_<first>[-<last>][.committed][.recovery].
func parseChunkName(name string) (f chunkFile, ok bool) {
	rest, ok := strings.CutPrefix(name, prefixLedger)
	if !ok {
		return f, false
	}
	f.name = name
	rest, f.recovery = strings.CutSuffix(rest, suffixRecovery)
	rest, f.committed = strings.CutSuffix(rest, suffixCommitted)
	first, last, ranged := strings.Cut(rest, "-")
	if f.first, ok = parseSeqno(first); !ok {
		return f, false
	}
	if ranged {
		if f.last, ok = parseSeqno(last); !ok || f.last < f.first {
			return f, false
		}
	}
	return f, ranged || !f.committed
}

func parseSeqno(s string) (ledger.Seqno, bool) {
	if s == "" || s[0] < '1' || s[0] > '9' {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil
}

// listChunkFiles lists the chunk files of the directories in the order of the ledger. It leaves out
// files that others replace, and reports them.
func listChunkFiles(dirs []string, committedOnly bool, r *Report) ([]chunkFile, error) {
	listings, err := listStable(dirs, foreign.ReadDir)
	if err != nil {
		return nil, fmt.Errorf("listing a ledger directory: %w", err)
	}
	var found []chunkFile
	for i, dir := range dirs {
		for _, e := range listings[i] {
			f, ok := parseChunkName(e.Name())
			if !ok {
				r.noteOmitted(e.Name())
				if strings.HasPrefix(e.Name(), prefixLedger) &&
					!strings.HasSuffix(e.Name(), suffixIgnored) {
					r.addFinding(Finding{
						Kind: Chunk, File: e.Name(),
						Text: "not the name of a ledger file; it was left out",
					})
				}
				continue
			}
			if committedOnly && !f.committed {
				continue
			}
			info, err := e.Info()
			if err != nil {
				return nil, fmt.Errorf("listing a ledger directory: %w", wrapVanished(err))
			}
			f.path, f.size = filepath.Join(dir, e.Name()), info.Size()
			found = append(found, f)
		}
	}
	return selectChunkFiles(found, r)
}

// maxListings bounds how often directories are listed whose names keep changing.
const maxListings = 16

// listStable lists directories until two rounds have the same names, as package chunk does. One
// listing can miss a file that a running node renames, or that is moved to another directory.
func listStable(dirs []string, list func(string) ([]os.DirEntry, error)) (now [][]os.DirEntry,
	err error) {
	sameNames := func(a, b []os.DirEntry) bool {
		return slices.EqualFunc(a, b, func(x, y os.DirEntry) bool { return x.Name() == y.Name() })
	}
	for range maxListings {
		before := now
		now = make([][]os.DirEntry, len(dirs))
		for i, dir := range dirs {
			if now[i], err = list(dir); err != nil {
				return nil, err
			}
		}
		if slices.EqualFunc(before, now, sameNames) {
			break
		}
	}
	return now, nil
}

// originalName finds the original name of a copied or downloaded file, as in "ledger_21 (1)". It
// uses no regular expression: that package would be a large part of the explorer's engine.
func originalName(name string) string {
	_, rest, _ := strings.Cut(name, prefixLedger)
	seqnos := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789-"))]
	first, last, _ := strings.Cut(seqnos, "-")
	last, _, _ = strings.Cut(last, "-")
	switch _, ranged := parseSeqno(last); {
	case !ranged:
		return prefixLedger + first
	case strings.Contains(name, suffixCommitted):
		last += suffixCommitted
	}
	return prefixLedger + first + "-" + last
}

// noteOmitted records a file whose name contains that of a chunk. Whether it continues the ledger
// is known once the others are read.
func (r *Report) noteOmitted(name string) {
	proper := originalName(name)
	if f, known := parseChunkName(proper); known && !strings.HasSuffix(name, suffixIgnored) {
		r.omitted = append(r.omitted, Omitted{File: name, First: f.first, Proper: proper})
	}
}

// findEarlyEnd sets EndsEarly to the first omitted file that begins after the last entry.
func (r *Report) findEarlyEnd() {
	for _, o := range r.omitted {
		if o.First > r.Last.Seqno && (r.EndsEarly == nil || o.First < r.EndsEarly.First) {
			r.EndsEarly = &o
		}
	}
}

// selectChunkFiles picks one file for each range of seqnos. It prefers committed files to
// others, and finished ones to those of a running recovery.
func selectChunkFiles(found []chunkFile, r *Report) ([]chunkFile, error) {
	slices.SortStableFunc(found, func(a, b chunkFile) int {
		return cmp.Or(cmp.Compare(a.first, b.first), preferenceRank(a)-preferenceRank(b),
			cmp.Compare(b.last, a.last),
			cmp.Compare(b.size, a.size))
	})
	var out []chunkFile
	for _, f := range found {
		if len(out) == 0 {
			out = append(out, f)
			continue
		}
		last := &out[len(out)-1]
		switch {
		case f.name == last.name:
			if err := compareDuplicates(*last, f, r); err != nil {
				return nil, err
			}
		case f.first == last.first, f.first <= last.last && !f.committed,
			f.last != 0 && f.last <= last.last:
			r.addFinding(Finding{
				Kind: Chunk, File: f.name, Text: "left out: " + last.name + " covers it",
			})
		case f.first <= last.last:
			r.addFinding(Finding{
				Severity: Invalid, Kind: Chunk, File: f.name, Text: "overlaps " + last.name,
			})
		default:
			out = append(out, f)
		}
	}
	return out, nil
}

// preferenceRank orders files that begin at the same seqno. The lowest rank wins.
func preferenceRank(f chunkFile) int {
	n := 0
	if !f.committed {
		n += 2
	}
	if f.recovery {
		n++
	}
	return n
}

// compareDuplicates checks that two files with the same name are the same file. Committed chunks
// are identical on all nodes, and an open one may only be shorter.
func compareDuplicates(a, b chunkFile, r *Report) error {
	same, err := isFilePrefix(b.path, a.path)
	if err != nil {
		return err
	}
	switch {
	case a.committed && (!same || a.size != b.size):
		r.addFinding(Finding{
			Severity: Invalid, Kind: Chunk, File: b.name,
			Text: "two committed files for the same entries differ: " + a.path + " and " + b.path,
		})
	case !same:
		r.addFinding(Finding{
			Kind: Chunk, File: b.name, Text: "left out: it differs from the longer " + a.path,
		})
	}
	return nil
}

// isFilePrefix reports whether the content of short is the start of long. For files of different
// sizes it skips the first eight bytes, which change when a file is completed.
func isFilePrefix(short, long string) (bool, error) {
	a, err := os.Open(short)
	if err != nil {
		return false, fmt.Errorf("comparing ledger files: %w", err)
	}
	defer a.Close()
	b, err := os.Open(long)
	if err != nil {
		return false, fmt.Errorf("comparing ledger files: %w", err)
	}
	defer b.Close()
	x, y := make([]byte, 64<<10), make([]byte, 64<<10)
	for {
		n, errA := io.ReadFull(a, x)
		m, errB := io.ReadFull(b, y[:n])
		if !bytes.Equal(x[:n], y[:m]) {
			return false, nil
		}
		if errors.Is(errA, io.EOF) || errors.Is(errA, io.ErrUnexpectedEOF) {
			return true, nil
		}
		if errA != nil || errB != nil {
			return false, fmt.Errorf("comparing ledger files: %w", errors.Join(errA, errB))
		}
	}
}
