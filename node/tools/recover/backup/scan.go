// scan.go reads every file of a backup. A bad one is noted, and the scan goes on.

package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/snapshot"
)

// checkRun is one scan of a backup.
type checkRun struct {
	*Check
	// keepFile takes each file that agrees with itself; nil if files are only checked.
	keepFile func(name, file string) error

	// What the store has, unverified.
	manifest   *backupManifest
	storedCert string
	versions   map[string]string // by name
	chunkNames []chunk.Name
	tailFile   string // a copy of the tail on this machine

	// services may have signed files; the newest is last. trusted are known to be the caller's.
	services []string
	trusted  serviceSet

	chunks  []*auditedChunk // the last one may be the tail
	chained *audit.Point    // up to here the chunks were audited from their beginning
	// ownerErr is why the end of the newest audited chunk does not itself show whose it is.
	ownerErr  error
	snapshots []snapshot.Name  // those that the ledger proves
	faults    map[string]error // by name
	verdict   Verdict
}

// scan audits the chunks in order, and then snapshots and models. Damage is in the verdict. An
// error means that the store fails, or that this is no backup of the service; in that case the
// scan is returned too.
func (c *Check) scan(ctx context.Context, keepFile func(name, file string) error) (*checkRun,
	error) {
	tailFile, remove, err := stagingPath(c.Staging, tailName)
	if err != nil {
		return nil, err
	}
	defer remove()
	run := &checkRun{
		Check: c, keepFile: keepFile, trusted: serviceSet{}, faults: map[string]error{},
		tailFile: tailFile,
	}
	for _, step := range []func(context.Context) error{
		run.loadMetadata, run.verifyChunks, run.verifyWaiting, run.verifySnapshots,
		run.verifyModels, run.checkKeyringMark,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	run.checkMetadata()
	run.completeVerdict()
	return run, run.checkOwner()
}

// loadMetadata reads the files that name others before it lists those, because a run may write
// meanwhile.
func (c *checkRun) loadMetadata(ctx context.Context) (err error) {
	m, manifestErr := loadManifest(ctx, c.From)
	if errors.Is(manifestErr, errLaterFormat) {
		return manifestErr
	}
	if err := c.noteReadFault(ctx, manifestName, manifestErr); err != nil {
		return err
	}
	cert, certErr := readSmallObject(ctx, c.From, certName)
	if err := c.noteReadFault(ctx, certName, certErr); err != nil {
		return err
	}
	tailErr := fetchTail(ctx, c.From, c.tailFile)
	if tailErr != nil && !errors.As(tailErr, &readError{}) {
		return tailErr
	}
	if err := c.noteReadFault(ctx, tailName, tailErr); err != nil {
		return err
	}
	if c.versions, err = listVersions(ctx, c.From); err != nil {
		return err
	}
	c.manifest, c.storedCert = m, string(cert)
	c.chunkNames = parseChunkNames(maps.Keys(c.versions))
	if m.Point == nil && manifestErr == nil {
		if len(c.chunkNames) > 0 {
			c.faults[manifestName] = errMissing
		} else if fileSize(c.tailFile) == 0 {
			return fmt.Errorf("there is no backup here: %s %w", manifestName, ErrNotFound)
		}
	}
	c.services = append([]string{c.storedCert}, m.Services...)
	for _, cert := range keys.SplitCertsPEM(c.ServiceCert) {
		if parseAuthority(cert) == nil {
			c.services = append(c.services, string(cert))
			c.trusted.add(string(cert))
		}
	}
	if hasAuthority(c.ServiceCert) && m.Point != nil &&
		c.trustAnchor().verifyPoint(m.Point) == nil {
		c.trusted.add(string(m.Point.ServiceCert())) // the point has the authority's signature
	}
	return nil
}

// noteReadFault notes why a file could not be had, if it could not. It returns an error if the
// whole store fails.
func (c *checkRun) noteReadFault(ctx context.Context, name string, fault error) error {
	switch {
	case fault == nil || ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(fault, ErrNotFound):
		fault = errMissing
	case !errors.Is(fault, ErrRefused):
		if _, err := c.From.List(ctx, modelFolder); err != nil {
			return fault
		}
		fault = readError{fault}
	}
	c.faults[name] = fault
	return nil
}

// checkMetadata compares backup.json and service_cert.pem with the other files, and finds strays.
func (c *checkRun) checkMetadata() {
	isSigner := func(s *auditedChunk) bool { return s.service == c.storedCert }
	if c.faults[certName] == nil && !slices.Contains(c.manifest.Services, c.storedCert) &&
		!slices.ContainsFunc(c.chunks, isSigner) {
		c.faults[certName] = errors.New("it is no certificate that the ledger has")
	}
	for name := range c.versions {
		if isStray(name) {
			c.faults[name] = errStray
		}
	}
	var size int64
	for _, s := range c.chunks {
		if c.manifest.Point != nil && s.Last <= c.manifest.Point.Last.Seqno {
			size += s.size
		}
	}
	if want := c.manifest.ChunkBytes; want != 0 && want != size && c.isChainedToEnd() {
		c.faults[manifestName] = errors.New("it names another size than the ledger files have")
	}
}

// processFile fetches a file, checks it, and passes it to keepFile. ok is false for a bad one.
func (c *checkRun) processFile(ctx context.Context, name string,
	verify func(file string) error) (ok bool, err error) {
	if err := c.Pacer.pause(ctx); err != nil {
		return false, err
	}
	file, remove, err := stagingPath(c.Staging, name)
	if err != nil {
		return false, err
	}
	defer remove()
	if c.linkAndVerify(name, file, verify) {
		return true, nil
	}
	err = copyObject(ctx, c.From, name, file)
	if err != nil && ctx.Err() == nil { // one broken connection is no damage
		err = copyObject(ctx, c.From, name, file)
	}
	if err == nil {
		err = verify(file)
	}
	if errors.Is(err, ErrRefused) || errors.As(err, &readError{}) {
		return false, c.noteReadFault(ctx, name, err)
	}
	if err == nil && c.keepFile != nil {
		err = c.keepFile(name, file)
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", name, err)
	}
	c.verdict.Bytes += fileSize(file)
	return true, nil
}

// linkAndVerify reports whether a file of this machine verifies without a copy. A file to restore
// is always copied first, so that it cannot change after the check.
func (c *checkRun) linkAndVerify(name, file string, verify func(file string) error) bool {
	d, isDir := c.From.(Dir)
	if !isDir || c.keepFile != nil {
		return false
	}
	err := os.Link(d.objectPath(name), file)
	if err != nil || verify(file) != nil {
		return false
	}
	c.verdict.Bytes += fileSize(file)
	return true
}

// verifyWaiting takes the snapshot that is stored aside, if the tail proves it. A bad one is no
// damage: a run may have replaced it meanwhile, and a later run verifies it before it counts on it.
func (c *checkRun) verifyWaiting(ctx context.Context) error {
	n, _ := snapshot.ParseName(c.manifest.Waiting)
	name := snapshotFolder + "/" + n.String()
	if proof := findProven(c.chunks, n.Evidence); proof == nil || !proof.hasEvidenceOf(n) ||
		c.versions[name] != "" {
		return nil
	}
	file, remove, err := stagingPath(c.Staging, name)
	if err != nil {
		return err
	}
	defer remove()
	if err = copyObject(ctx, c.From, waitingName, file); err == nil {
		err = c.verifySnapshot(file)
	}
	if err != nil {
		c.verdict.Warnings = append(c.verdict.Warnings, fmt.Sprintf(
			"%s is left out, and a recovery begins earlier: %v", waitingName, err))
		return ctx.Err()
	}
	c.snapshots = append(c.snapshots, n)
	c.verdict.Bytes += fileSize(file)
	if c.keepFile == nil {
		return nil
	}
	return c.keepFile(name, file)
}

// verifySnapshots checks the snapshots, newest first: each may prove an earlier service.
func (c *checkRun) verifySnapshots(ctx context.Context) error {
	if newest := snapshotFolder + "/" + c.manifest.Snapshot; c.manifest.Snapshot != "" &&
		c.versions[newest] == "" {
		c.faults[newest] = errMissing
	}
	for _, n := range parseSnapshotNames(maps.Keys(c.versions)) {
		ok, err := c.processFile(ctx, snapshotFolder+"/"+n.String(), c.verifySnapshot)
		switch {
		case err != nil:
			return err
		case ok && findProven(c.chunks, n.Evidence) != nil:
			c.snapshots = append(c.snapshots, n)
		case ok:
			c.verdict.Unproven = append(c.verdict.Unproven, n.String())
		}
	}
	return nil
}

// verifySnapshot checks a snapshot by the ledger, which has the digest of every one, and by its own
// receipt, which a node checks when it starts from it. If the chunk with the digest is lost, that
// is no fault of the snapshot.
func (c *checkRun) verifySnapshot(file string) error {
	n, _ := snapshot.ParseName(filepath.Base(file))
	if n.Evidence > c.end() {
		return fmt.Errorf("%w: it is of a part of the ledger that is not in the backup", ErrRefused)
	}
	proof := findProven(c.chunks, n.Evidence)
	if proof == nil {
		_, err := verifySnapshot(file, n, slices.Sorted(maps.Values(c.trusted)))
		return err
	}
	s, err := verifySnapshot(file, n, c.services)
	if err != nil {
		return err
	}
	if !slices.Contains(proof.evidence, s.ExpectedEvidence(n)) {
		return fmt.Errorf("%w: the ledger does not prove it at %d", ErrRefused, n.Evidence)
	}
	before := len(c.trusted)
	c.trusted.add(predecessorOf(s))
	if len(c.trusted) > before {
		proveChunks(c.chunks, c.trusted)
	}
	return nil
}

// completeVerdict sums up the files that verified, and those that did not.
func (c *checkRun) completeVerdict() {
	v := &c.verdict
	for _, s := range c.chunks {
		if s.err != nil {
			c.faults[ledgerFolder+"/"+s.String()] = s.err
			continue
		}
		v.Last, v.Root, v.Entries = s.lastID, s.root, s.Last
		if s.Committed {
			v.Chunks++
		}
	}
	for _, n := range slices.Backward(c.snapshots) {
		v.Snapshots = append(v.Snapshots, n.String())
	}
	v.End = c.end()
	s := lastRecoverable(c.chunks, c.snapshots)
	if len(c.faults) == 0 { // operators keep the snapshot with which a ledger may begin
		s = findProven(c.chunks, v.End)
	}
	if s != nil {
		v.Recoverable, v.Service = s.lastID, []byte(s.service)
	}
	for _, name := range slices.Sorted(maps.Keys(c.faults)) {
		fault := c.faults[name]
		d := Damage{
			File: name, Reason: strings.TrimPrefix(fault.Error(), ErrRefused.Error()+": "),
			Cost: c.costOf(name), Unreadable: errors.As(fault, &readError{}),
		}
		if errors.Is(fault, ErrRefused) {
			d.Version = c.versions[name]
		}
		v.Damage = append(v.Damage, d)
	}
}

// costOf says what is lost without a file.
func (c *checkRun) costOf(name string) string {
	n, _ := chunk.ParseName(path.Base(name))
	switch folder := path.Dir(name); {
	case name == tailName:
		return tailCost
	case folder == ".":
		return metadataCost
	case errors.Is(c.faults[name], errStray):
		return strayCost
	case folder == snapshotFolder:
		return snapshotCost
	case folder == modelFolder:
		return modelCost
	case n.Last < c.verdict.Recoverable.Seqno:
		return fmt.Sprintf("that costs the receipts and history of the entries %d to %d, perhaps of earlier ones if a recovery or a rekey is among them, and no state",
			n.First, n.Last)
	}
	return fmt.Sprintf("no recovery gets past the entries %d to %d", n.First, n.Last)
}
