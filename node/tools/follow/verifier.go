package follow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

const (
	// saveBytes and saveInterval are the distance of two saves. A follower that was killed audits
	// again what came after the last one that ended.
	saveBytes    = 32 << 20
	saveInterval = 5 * time.Minute
	// retryInterval is the time between two attempts to write to a full disk, or to run a script.
	retryInterval = time.Second
)

// verifier audits entries and stores them. The goroutine of Run owns it.
type verifier struct {
	*Follower
	resumeState
	stream  *audit.Stream   // at the head
	history *history.Reader // has read everything before the head
	secrets *audit.Secrets
	store   *ledgercopy.Copy
	stopped <-chan struct{} // ends the wait for a full disk
	paused  map[*trackedSource]pausedIntake

	unsavedBytes int  // bytes since the state was saved
	trustChanged bool // there is a new service or authority since then
	savedAt      time.Time
	saving       chan error // gets the result of the save that runs; nil if none does
	// inconsistent: a batch failed halfway, so the fields above disagree and are not saved.
	inconsistent bool
}

func (v *verifier) publishHead() {
	v.Follower.publishView(&verifiedView{
		resumeState: v.resumeState, store: v.store, history: v.history, secrets: v.secrets,
		since: time.Now(),
	})
}

// errNotOpen: the named service signed, but another recovery may still take its place.
var errNotOpen = errors.New("the recovered service is not open yet")

// verifySigner returns an error unless a service that the follower trusts signed at a point. That
// is the one that it follows now, or the named one unless the follower has left it.
func (v *verifier) verifySigner(at *audit.Point) (err error) {
	named := v.opts.ServiceCert
	if cert := v.trustedCert(); cert != nil {
		err = at.Belongs(cert, v.opts.NodeSignatures)
		if err == nil || !v.namesNewService() {
			return err
		}
		named = v.newServices()
	}
	err = at.Belongs(named, v.opts.NodeSignatures)
	if err == nil && at.Recovers() {
		return errNotOpen
	}
	return err
}

// namesNewService reports whether the given certificate is of a service that the follower has not
// followed yet. An authority names only the first one: its word does not replace the checks of a
// recovery.
func (v *verifier) namesNewService() bool { return v.newServices() != nil }

// newServices returns those of the given certificates for which namesNewService holds.
func (v *verifier) newServices() (pem []byte) {
	for _, cert := range keys.SplitCertsPEM(v.opts.ServiceCert) {
		if !v.knowsService(cert) && !isAuthority(cert) {
			pem = append(pem, cert...)
		}
	}
	return pem
}

// errUntrustedSigner: the entries are in order, but no trusted service signed them, or they were
// given up.
var errUntrustedSigner = errors.New("another service signed")

// verifyAndStore audits a batch and stores it. A lookahead, unless nil, has proven a route through
// it.
func (v *verifier) verifyAndStore(batch []ledger.Entry, s *lookahead) error {
	at, err := v.stream.Next(batch)
	if err != nil {
		return sourceplan.NewFault(Lies, "%v", err)
	}
	head := parseSignature(&batch[len(batch)-1])
	head.Entry, head.Service = bytes.Clone(head.Entry), at.ServiceCert()
	next := s.nextWaypoint()
	atWaypoint := next != nil && next.ID == head.ID && next.Root == head.Root
	trusted := v.verifySigner(at) == nil && findRevivedLoss(v.Losses, batch) == nil ||
		atWaypoint && next.Trusted
	if !trusted && !atWaypoint {
		v.stream = audit.NewStream(v.Point)
		return errUntrustedSigner
	}
	v.writing.Store(true)
	defer v.writing.Store(false)
	v.inconsistent = true
	if err := v.storeBatch(batch, head); err != nil {
		return err
	}
	if trusted {
		v.trustService(at)
	}
	if atWaypoint {
		v.Goal = s.route.Goal
	}
	if v.Goal != nil && v.Goal.ID.Seqno <= head.ID.Seqno {
		v.Goal = nil
	}
	v.Signed, v.Point, v.secrets = head, at, v.secrets.At(at, v.opts.RecoveryKeys)
	v.inconsistent = false
	if v.store.Files == nil {
		return nil
	}
	v.publishHead()
	if err := v.store.Files.Commit(head.ID.Seqno - 1); err != nil {
		return err
	}
	return v.saveIfDue()
}

// trustService makes the service at a point the one that is followed.
func (v *verifier) trustService(at *audit.Point) {
	cert := at.ServiceCert()
	if bytes.Equal(cert, v.trustedCert()) {
		return
	}
	list := slices.Clone(v.Services)
	if v.knowsService(cert) {
		list = list[:len(list)-1] // its certificate was renewed
	} else {
		v.opts.Log.Info("following a service", "service", verified.KeyID(cert), "since", at.Began())
		v.trustChanged = v.trustChanged || len(list) > 0 // the given certificate names the first
	}
	v.Services = append(list, serviceIdentity{verified.KeyID(cert), cert, at.Began()})
}

// storeBatch writes an audited batch, with what the follower finds in it.
func (v *verifier) storeBatch(batch []ledger.Entry, head *verified.Signature) error {
	if v.store.Files != nil {
		if err := v.store.AppendEntries(batch); err != nil {
			return err
		}
		if v.Signed == nil || !bytes.Equal(v.Signed.Service, head.Service) {
			if err := v.writeCert(head.Service); err != nil {
				return err
			}
		}
	}
	notes, err := v.buildNotes(batch)
	if err != nil {
		return err
	}
	for i := range batch {
		v.unsavedBytes += len(batch[i].Raw)
	}
	return v.store.AppendRun(&v.IndexSize, batch[:len(batch)-1], head, notes)
}

func (v *verifier) writeCert(cert []byte) error {
	for {
		err := backup.Dir(v.opts.Dir).Replace(context.Background(), certName, cert)
		if !chunk.IsDiskFull(err) || !v.waitForFreeSpace(err) {
			return err
		}
	}
}

// buildNotes reads the entries of a batch before its signature, and returns the notes on them as
// JSON. The batch is the stream's last step.
func (v *verifier) buildNotes(batch []ledger.Entry) ([]byte, error) {
	notes, leaves := map[ledger.Seqno]*verified.Note{}, v.stream.Leaves()
	for i := range len(batch) - 1 {
		ev, err := v.replayEntry(&batch[i], leaves[i])
		if err != nil {
			return nil, err
		}
		if ev == nil {
			continue
		}
		for _, w := range batch[i].Public.Writes {
			v.Electorate.Apply(batch[i].Seqno, w)
		}
		notes[batch[i].Seqno] = &verified.Note{
			Event: ev, Says: ev.Sentences, Nodes: v.updateEvidence(batch[i:]),
		}
		if isOpeningByApprovals(ev) {
			v.recordOpening()
		}
		if _, ok := batch[i].Public.Writes.Single(tables.AuthorityTable); ok {
			v.recordAuthority(ev)
		}
		v.Discrepancies += len(ev.Discrepancies)
		if len(ev.Discrepancies) > 0 {
			v.LastDiscrepancy = batch[i].ID()
			v.opts.Log.Error("the service signed what members did not decide", "transaction", ev.ID,
				"discrepancies", strings.Join(ev.Discrepancies, "; "))
		}
	}
	if len(notes) == 0 {
		return nil, nil
	}
	return json.Marshal(notes)
}

// replayEntry gives an entry to the history. It retries while this machine cannot finish the
// scripts.
func (v *verifier) replayEntry(e *ledger.Entry, leaf ledger.Digest) (*history.Event, error) {
	for {
		// scripts have limits of their own, and an interrupted one would tear the history
		ev, err := v.history.EntryWithLeaf(context.Background(), e, leaf, nil)
		if ev != nil && ev.NotRun {
			v.opts.Log.Warn(history.ErrNotRun.Error(), "transaction", ev.ID)
		}
		if !errors.Is(err, history.ErrNoVerdict) || !v.waitToRetry(err.Error()) {
			return ev, err
		}
	}
}

// waitForFreeSpace waits a while for free space on the disk, and reports whether the follower still
// runs.
func (v *verifier) waitForFreeSpace(err error) bool {
	return v.waitToRetry("the disk is full, and the follower waits for room: " + err.Error())
}

// waitToRetry marks the follower as blocked, and waits for retryInterval. It reports whether the
// follower still runs.
func (v *verifier) waitToRetry(reason string) bool {
	v.retrying.Add(1)
	defer v.retrying.Add(-1)
	v.setBlocked(reason)
	select {
	case <-v.stopped:
		return false
	case <-time.After(retryInterval):
		return true
	}
}
