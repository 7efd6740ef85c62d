// scanledger.go is the part of a scan that reads the chunks.

package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
)

// end returns the last seqno that the backup should have.
func (c *checkRun) end() ledger.Seqno {
	last := max(c.chunksEnd(), c.manifest.Tail.lastID().Seqno)
	if n := len(c.chunks); n > 0 {
		last = max(last, c.chunks[n-1].Last)
	}
	return last
}

// chunksEnd returns the last seqno that its chunks should have.
func (c *checkRun) chunksEnd() (last ledger.Seqno) {
	if p := c.manifest.Point; p != nil {
		last = p.Last.Seqno
	}
	if n := len(c.chunkNames); n > 0 {
		last = max(last, c.chunkNames[n-1].Last)
	}
	return last
}

// isChainedToEnd reports whether one audit went through all chunks.
func (c *checkRun) isChainedToEnd() bool {
	return c.chained != nil && c.chained.Last.Seqno == c.chunksEnd()
}

// verifyChunks audits the chunks and the tail, and finds those that are missing.
func (c *checkRun) verifyChunks(ctx context.Context) error {
	for _, n := range c.chunkNames {
		if _, err := c.processFile(ctx, ledgerFolder+"/"+n.String(), c.verifyChunk); err != nil {
			return err
		}
		if c.OnProgress != nil {
			c.OnProgress(Progress{
				Seqno: n.Last, Target: c.end(), Bytes: c.verdict.Bytes, Chunks: len(c.chunks),
			})
		}
	}
	first := ledger.Seqno(1)
	if len(c.chunks) > 0 && c.chunks[0].startsLedger {
		first = c.chunks[0].First
	}
	for _, gap := range findGaps(c.chunkNames, first, c.chunksEnd()) {
		c.faults[ledgerFolder+"/"+gap.String()] = errMissing
	}
	if c.faults[tailName] == nil {
		err := c.verifyTail()
		if errors.Is(err, ErrRefused) {
			c.faults[tailName] = err
		} else if err != nil {
			return fmt.Errorf("%s: %w", tailName, err)
		}
	}
	proveChunks(c.chunks, c.trusted)
	return nil
}

// verifyTail audits what the tail has after the chunks, and adds it to the list.
func (c *checkRun) verifyTail() error {
	dir := c.tailFile + ".files"
	s, at, err := c.auditStoredTail(dir)
	mark := c.manifest.Tail
	switch {
	case err != nil:
		return err
	case s == nil && mark.lastID().Seqno > c.chunksEnd():
		return errMissing
	case s == nil:
		return nil
	case s.Last < mark.lastID().Seqno && s.lastID.View <= mark.lastID().View:
		return fmt.Errorf("%w: it ends at %s, and reached %s", ErrRefused, s.lastID, mark.Last)
	case c.trustAnchor().verifyPoint(at) != nil && !c.trusted.signed(s):
		return fmt.Errorf("%w: %w", ErrRefused, errUnproven)
	}
	if err := mark.checkTail(s); err != nil {
		return err
	}
	c.chunks, c.services = append(c.chunks, s), append(c.services, s.service)
	c.trusted[s.serviceKey], c.ownerErr = s.service, nil
	c.verdict.Bytes += fileSize(c.tailFile)
	files, err := os.ReadDir(dir)
	for i := 0; i < len(files) && err == nil && c.keepFile != nil; i++ {
		name := files[i].Name()
		err = c.keepFile(ledgerFolder+"/"+name, filepath.Join(dir, name))
	}
	return err
}

// auditStoredTail audits the tail as the continuation of all chunks, or alone if some are damaged.
// It returns nil if the chunks have all of it.
func (c *checkRun) auditStoredTail(dir string) (*auditedChunk, *audit.Point, error) {
	end := c.chunksEnd()
	if end == 0 || c.isChainedToEnd() {
		return auditTail(c.tailFile, dir, c.chained, c.AtLeast.Seqno)
	}
	first, err := unpackTail(c.tailFile, end, dir)
	if err != nil || first == "" {
		return nil, nil, err
	}
	return c.auditAlone(first)
}

// verifyChunk audits the next chunk, and adds it to the list.
func (c *checkRun) verifyChunk(file string) error {
	n, _ := chunk.ParseName(filepath.Base(file))
	if len(c.chunks) > 0 && n.First <= c.chunks[len(c.chunks)-1].Last {
		return errStray
	}
	s, at, chained, err := c.auditNext(file, n)
	if err == nil {
		err = c.compareWithManifest(s)
	}
	if err != nil {
		return err
	}
	if chained {
		c.chained = at
	}
	c.chunks = append(c.chunks, s)
	if !slices.Contains(c.services, s.service) {
		c.services = append(c.services, s.service)
	}
	c.ownerErr = c.trustAnchor().verifyPoint(at)
	if c.ownerErr == nil {
		c.trusted[s.serviceKey] = s.service
	}
	return nil
}

// auditNext audits a chunk as the continuation of all before it, or else alone.
func (c *checkRun) auditNext(file string, n chunk.Name) (s *auditedChunk, at *audit.Point,
	chained bool, err error) {
	starts := len(c.chunks) == 0 && (n.First == 1 || dirStartsLedger(filepath.Dir(file)))
	if !starts && (c.chained == nil || c.chained.Last.Seqno+1 != n.First) {
		s, at, err = c.auditAlone(file)
		return s, at, false, err
	}
	s, at, err = auditFile(file, audit.Options{
		Resume: c.chained, Partial: starts, NodeSignatures: c.NodeSignatures,
	}, c.AtLeast.Seqno)
	if err == nil {
		s.startsLedger = starts
		return s, at, true, nil
	}
	if !starts {
		// The fault may be in the signature before this chunk: only this one covers all of that.
		s, at, aloneErr := c.auditAlone(file)
		if aloneErr == nil && s.rootBefore != c.chained.Root {
			return s, at, false, nil
		}
	}
	return nil, nil, false, err
}

// auditAlone audits a chunk without those before it. Any service may have signed it.
func (c *checkRun) auditAlone(file string) (*auditedChunk, *audit.Point, error) {
	// Of the certificates with one key the last is taken, so the ledger's newest come last. Without
	// any, the chunk must name its service.
	candidates := slices.Concat([]string{""}, c.services, c.manifest.Services)
	tried := map[string]bool{}
	var firstErr error
	for _, cert := range slices.Backward(candidates) {
		key := keyOf(cert)
		if tried[key] || key == "" && cert != "" {
			continue
		}
		tried[key] = true
		s, at, err := auditFile(file, audit.Options{
			Partial: true, ServiceCert: []byte(cert), NodeSignatures: c.NodeSignatures,
		}, c.AtLeast.Seqno)
		if !errors.Is(err, ErrRefused) {
			return s, at, err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return nil, nil, firstErr
}

// compareWithManifest compares the chunk at which backup.json ends with the root there. Nothing
// else covers all bytes of the last signature. The checksum tells which of the two is wrong.
func (c *checkRun) compareWithManifest(s *auditedChunk) error {
	p := c.manifest.Point
	switch {
	case p == nil || p.Last.Seqno != s.Last || p.Root == s.root && p.Last == s.lastID:
	case c.manifest.Checksum != "" && keyOf(string(p.ServiceCert())) == s.serviceKey:
		return fmt.Errorf("%w: it has another root than when it was copied", ErrRefused)
	default:
		c.faults[manifestName] = errors.New("it and the chunks are of different ledgers")
	}
	return nil
}

// checkOwner refuses the backup of another service, which is not a damaged one.
func (c *checkRun) checkOwner() error {
	if c.isChainedToEnd() {
		return c.ownerErr
	}
	if len(c.chunks) == 0 {
		if p := c.manifest.Point; p != nil {
			return c.trustAnchor().verifyPoint(p)
		}
		return c.verdict.Err()
	}
	last := c.chunks[len(c.chunks)-1]
	if last.err == nil || last.Last < c.end() && c.manifestIsOwn() {
		return nil
	}
	if c.keepFile != nil && c.verdict.Chunks > 0 {
		return nil // a gap may leave only an earlier service to restore
	}
	return c.ownerErr
}

// manifestIsOwn reports whether backup.json claims to be of the trusted service.
func (c *checkRun) manifestIsOwn() bool {
	return c.manifest.Point != nil && c.trustAnchor().verifyPoint(c.manifest.Point) == nil
}

// checkAtLeast looks for the transaction that the backup must have.
func (c *checkRun) checkAtLeast() error {
	id, v := c.AtLeast, &c.verdict
	switch s := findProven(c.chunks, id.Seqno); {
	case id.Seqno > v.End:
		return fmt.Errorf("%w: transaction %s is known to be committed, and the backup ends at %s: it was taken back to an older state, or the transaction came later", ErrRefused, id, v.Last)
	case id.Seqno > v.Recoverable.Seqno:
		return fmt.Errorf("transaction %s is known to be committed, and a recovery would lose it: %w",
			id, v.Err())
	case s != nil && s.atLeast != id:
		return fmt.Errorf("%w: transaction %s is known to be committed, and the backup has %s in its place", ErrRefused, id, s.atLeast)
	}
	return nil
}
