package snapshots

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// CheckIntact reads a snapshot, and checks its receipt with the certificate in its own tables. That
// finds damage also in one from before a recovery. It does not show who made the file.
func CheckIntact(fs chunk.Source, path string) error {
	l, err := loadFile(fs, path, path)
	if err != nil {
		return err
	}
	defer l.Close()
	if _, err := l.Snapshot.Verify(l.serviceCertPEM(), l.Name, receipt.Options{}); err != nil {
		return fmt.Errorf("snapshot %s: %w", path, err)
	}
	return nil
}

// serviceCertPEM returns the certificate that the snapshot itself names, nothing if there is none.
func (l *Loaded) serviceCertPEM() []byte {
	var service struct{ Cert string }
	_ = json.Unmarshal(singletonRow(l.Snapshot.Maps, tables.ServiceInfoTable), &service)
	return []byte(service.Cert)
}

// Replace fetches a damaged or missing snapshot of the first directory again. If no node has it, a
// newer one does as well, here or there. Only then the bad file gets another name.
func (c *Chooser) Replace(ctx context.Context, bad snapshot.Name) error {
	defer c.takeTurn()()
	clear(c.rejected) // the other nodes mend their files too
	path := filepath.Join(c.Dirs[0], bad.String())
	good, err := c.fetchVerified(ctx, bad.Seqno-1, bad.Seqno)
	if err != nil {
		good, err = c.findNewer(ctx, bad.Seqno)
	}
	if err != nil || good == path {
		return err
	}
	if err := os.Rename(path, path+chunk.UnusableSuffix); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// findNewer returns the path of a verified snapshot after a seqno, which it fetches if need be.
func (c *Chooser) findNewer(ctx context.Context, after ledger.Seqno) (string, error) {
	name, ok, _ := (&Files{Dir: c.Dirs[0]}).Newest(after) // after an error there is none
	if path := filepath.Join(c.Dirs[0], name.String()); ok && c.verifyPath(path) == nil {
		return path, nil
	}
	return c.fetchVerified(ctx, after, math.MaxInt64)
}

// fetchVerified is fetchBetween, and reads the file again: it may not have got its name.
func (c *Chooser) fetchVerified(ctx context.Context, after, notAfter ledger.Seqno) (string, error) {
	path, err := c.fetchBetween(ctx, after, notAfter)
	if err != nil {
		return "", err
	}
	return path, c.verifyPath(path)
}

func (c *Chooser) verifyPath(path string) error {
	l, err := Load(path, 0)
	if err != nil {
		return err
	}
	defer l.Close()
	return c.verifyReceipt(l)
}
