// list.go knows which files the archive has.

package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sort"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

const (
	// maxFiles bounds the list, which then takes 24 MiB. maxLine bounds a line of it.
	maxFiles = 1 << 20
	maxLine  = 128
	// listTimeout gives the server time to list a large bucket.
	listTimeout = 2 * time.Minute
	// minListInterval keeps requests for entries that no file has from flooding the server.
	minListInterval = time.Second
	// snapshotHeader comes with the list, and has the seqno of the backup's newest snapshot.
	snapshotHeader = "x-concordat-backup-snapshot"
)

// file is a committed ledger file in the archive.
type file struct {
	first, last ledger.Seqno
	size        int64
}

func (f file) name() chunk.Name { return chunk.Name{First: f.first, Last: f.last, Committed: true} }

// Refresh fetches the list of files, unless that was just tried.
func (a *Archive) Refresh(ctx context.Context) error {
	if err := a.refresh(ctx); err != nil {
		a.Warn(err)
		return ErrUnavailable
	}
	return nil
}

func (a *Archive) refresh(ctx context.Context) error {
	select {
	case a.listing <- struct{}{}:
		defer func() { <-a.listing }()
	case <-ctx.Done():
		return errTimeout
	}
	a.mu.Lock()
	age, err := a.cfg.Now().Sub(a.mu.listedAt), a.mu.listErr
	a.mu.Unlock()
	if 0 <= age && age < minListInterval {
		return err
	}
	var files []file
	var snapshot string
	err = a.get(ctx, listTimeout, "", nil, func(r *http.Response) (err error) {
		if r.StatusCode != http.StatusOK {
			return statusError(r)
		}
		snapshot = r.Header.Get(snapshotHeader)
		files, err = parseList(r.Body)
		return err
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.listedAt, a.mu.listErr = a.cfg.Now(), err; err == nil {
		a.mu.files, a.mu.snapshot = files, snapshot
	}
	return err
}

// parseList reads lines with the name and the size of a file, in the order of the ledger. No error
// repeats their text.
func parseList(in io.Reader) (files []file, err error) {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxLine)
	for last := ledger.Seqno(0); lines.Scan(); {
		text, digits, _ := strings.Cut(lines.Text(), " ")
		name, ok := chunk.ParseName(text)
		size, err := strconv.ParseUint(digits, 10, 32)
		f := file{name.First, name.Last, int64(size)}
		switch {
		case lines.Err() != nil: // the line is cut short
		case !ok || err != nil || size == 0 || name != f.name() || f.first <= last:
			return nil, fmt.Errorf("line %d of the list is not the next ledger file", len(files)+1)
		case len(files) == maxFiles:
			return nil, fmt.Errorf("it has more than %d files", maxFiles)
		}
		files, last = append(files, f), f.last
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return nil, errors.New("the list has a line that is too long")
	} else if err != nil {
		return nil, networkError(err)
	}
	return files, nil
}

// filesFrom returns the files that end with a seqno or later, and whether the last listing worked.
func (a *Archive) filesFrom(seqno ledger.Seqno) (files []file, current bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := a.mu.files
	i := sort.Search(len(all), func(i int) bool { return all[i].last >= seqno })
	return all[i:], a.mu.listErr == nil
}

func (a *Archive) findFile(seqno ledger.Seqno) (file, bool) {
	if files, _ := a.filesFrom(seqno); len(files) > 0 && files[0].first <= seqno {
		return files[0], true
	}
	return file{}, false
}

// Has reports whether the last good list has a file with an entry. It sends nothing.
func (a *Archive) Has(seqno ledger.Seqno) bool {
	_, ok := a.findFile(seqno)
	return ok
}

// FirstMissing returns the first seqno from one on that the archive is not known to have. After a
// listing has failed, it is known to have none. It sends nothing.
func (a *Archive) FirstMissing(seqno ledger.Seqno) ledger.Seqno {
	files, current := a.filesFrom(seqno)
	for i := 0; current && i < len(files) && files[i].first <= seqno; i++ {
		seqno = files[i].last + 1
	}
	return seqno
}

// Files returns the archive's files. It has none, and current is false, unless the last listing
// worked. It sends nothing.
func (a *Archive) Files() (names []chunk.Name, current bool) {
	a.mu.Lock()
	files, current := a.mu.files, a.mu.listErr == nil && !a.mu.listedAt.IsZero()
	a.mu.Unlock()
	for i := 0; current && i < len(files); i++ {
		names = append(names, files[i].name())
	}
	return names, current
}

// NewestSnapshot returns what the server last said of its backup's newest snapshot, 0 for none.
func (a *Archive) NewestSnapshot() (seqno ledger.Seqno, told bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	seqno, err := strconv.ParseUint(a.mu.snapshot, 10, 64)
	return seqno, err == nil
}
