// journal.go stores the write requests of a development service by transaction id, so that they can
// run again: a ledger has the writes of a transaction, but not its request.
//
// It has two files of bounded size. When the newer one is full, the older one is deleted.

package dev

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// DefaultJournalBytes is the size of one of the two files.
const DefaultJournalBytes = 64 << 20

// Names of the files in a node's folder.
const (
	currentJournal  = "requests.jsonl"
	previousJournal = "requests.old.jsonl"
)

// Journal appends to the files of one node. It is used by one goroutine.
type Journal struct {
	dir   string
	limit int64
	file  *os.File
	size  int64
}

// OpenJournal begins the journal in a folder, or continues that of a resumed service.
func OpenJournal(dir string, limit int64) (*Journal, error) {
	j := &Journal{dir: dir, limit: limit}
	if err := j.openFile(); err != nil || j.size == 0 {
		return j, err
	}
	_, err := j.file.WriteString("\n") // a crash may have cut the last line
	return j, err
}

func (j *Journal) openFile() (err error) {
	j.file, err = os.OpenFile(filepath.Join(j.dir, currentJournal),
		os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		j.size, err = j.file.Seek(0, io.SeekEnd)
	}
	return err
}

// Add stores an event if it has a transaction.
func (j *Journal) Add(e *Event) error {
	if e.TxID == "" || e.Call == nil {
		return nil
	}
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	line := fmt.Appendf(nil, "%s %s\n", e.TxID, text)
	if j.size > 0 && j.size+int64(len(line)) > j.limit {
		if err := errors.Join(j.file.Close(),
			os.Rename(filepath.Join(j.dir, currentJournal), filepath.Join(j.dir, previousJournal)),
			j.openFile()); err != nil {
			return err
		}
	}
	n, err := j.file.Write(line)
	j.size += int64(n)
	return err
}

// Close ends the journal.
func (j *Journal) Close() error { return j.file.Close() }

// FindRequest returns the request of a transaction from the folder of a node; nil if it is not
// there.
func FindRequest(dir, txid string) (*Event, error) {
	for _, name := range []string{currentJournal, previousJournal} {
		e, err := findInFile(filepath.Join(dir, name), txid)
		if e != nil || err != nil {
			return e, err
		}
	}
	return nil, nil
}

func findInFile(name, txid string) (*Event, error) {
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in, linePrefix := bufio.NewReaderSize(f, 1<<16), []byte(txid+" ")
	for {
		head, err := in.Peek(len(linePrefix))
		if err != nil {
			return nil, nil // the end, or a line that is being written
		}
		if !bytes.Equal(head, linePrefix) {
			if err := skipLine(in); err != nil {
				return nil, nil
			}
			continue
		}
		_, _ = in.Discard(len(linePrefix))
		var e Event
		if err := json.NewDecoder(io.LimitReader(in, 2*MaxEventBytes)).Decode(&e); err != nil {
			return nil, fmt.Errorf("%s: the request of %s: %w", name, txid, err)
		}
		if e.Call == nil || e.Call.Request == nil {
			return nil, fmt.Errorf("%s: the request of %s is not whole", name, txid)
		}
		return &e, nil
	}
}

func skipLine(in *bufio.Reader) error {
	for {
		_, err := in.ReadSlice('\n')
		if !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
	}
}
