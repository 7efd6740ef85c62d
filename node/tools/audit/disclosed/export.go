package disclosed

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"

	"concordat/ledger/base/atomicfile"
)

// Format begins a file, and returns the function that appends a record to it.
type Format func(io.Writer) (write func(*Record) error, err error)

// JSONLines is the Format with one JSON object in each line.
func JSONLines(w io.Writer) (func(*Record) error, error) {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return func(r *Record) error { return encoder.Encode(r) }, nil
}

// Export writes the gaps in the period, and then the rows, of the chain that the folder has. The
// file appears whole or not at all, and only its owner may read it.
func (f Folder) Export(ctx context.Context, chain *Chain, path string, format Format) error {
	temp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	defer temp.Close()
	w := bufio.NewWriter(temp)
	if err := f.writeRecords(ctx, chain, w, format); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return atomicfile.SyncAndRename(temp, path)
}

// writeRecords verifies the pages again while it reads them.
func (f Folder) writeRecords(ctx context.Context, chain *Chain, w io.Writer, format Format) error {
	write, err := format(w)
	if err != nil {
		return err
	}
	for _, gap := range chain.GapsInPeriod() {
		if err := write(newGapRecord(chain.Last.Table, gap)); err != nil {
			return err
		}
	}
	written, err := f.Walk(func(p *Page) error {
		for i := range p.Rows {
			if p.Rows[i].TooLarge {
				continue // it is among the gaps
			}
			if err := write(newRecord(p.Header.Table, &p.Rows[i])); err != nil {
				return err
			}
		}
		return context.Cause(ctx)
	})
	if err == nil && (written.Pages != chain.Pages || written.Rows != chain.Rows) {
		return errors.New("the pages changed while they were read: run one command at a time")
	}
	return err
}
