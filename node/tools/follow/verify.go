package follow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/tools/backup"
)

const (
	// saveBytes and saveAfter are the distance of two saves. A follower that was killed audits
	// again what came after the last one that ended.
	saveBytes = 32 << 20
	saveAfter = 5 * time.Minute
	// fullPause is the time between two attempts to write to a full disk, or to run a script.
	fullPause = time.Second
)

// verifier checks entries and keeps them. The goroutine of Run owns it.
type verifier struct {
	*Follower
	state
	stream  *audit.Stream   // at the head
	history *history.Reader // has read everything before the head
	secrets *audit.Secrets
	store   *store
	stopped <-chan struct{} // ends the wait for a full disk

	unsaved int // bytes since the state was sealed
	savedAt time.Time
	saving  chan error // gets the result of the save that runs; nil if none does
	// torn: a step failed halfway, so the fields above do not fit each other and are not sealed.
	torn bool
}

func (v *verifier) publish() {
	v.Follower.publish(&view{
		state: v.state, store: v.store, history: v.history, secrets: v.secrets, since: time.Now(),
	})
}

// trusted returns the certificate of the service that is followed now, nil at the beginning.
func (s *state) trusted() []byte {
	if len(s.Services) == 0 {
		return nil
	}
	return s.Services[len(s.Services)-1].Cert
}

// knows reports whether the follower trusts a service, or did so before a recovery.
func (s *state) knows(cert []byte) bool {
	id := keyID(cert)
	return slices.ContainsFunc(s.Services, func(s service) bool { return s.KeyID == id })
}

// keyID returns the id of the key in a PEM certificate, "" if there is none.
func keyID(pem []byte) string {
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}

// errRecovers: the named service signed, but another recovery may still take its place.
var errRecovers = errors.New("the recovered service is not open yet")

// vouched returns an error unless a service that the follower trusts signed at a point. That is the
// one that it follows now, or the named one unless the follower has left it.
func (v *verifier) vouched(at *audit.Point) (err error) {
	if cert := v.trusted(); cert != nil {
		if err = at.Belongs(cert, v.o.NodeSignatures); err == nil || v.knows(v.o.ServiceCert) {
			return err
		}
	}
	if err = at.Belongs(v.o.ServiceCert, v.o.NodeSignatures); err == nil && at.Recovers() {
		return errRecovers
	}
	return err
}

// errStranger: the entries are in order, but no trusted service signed them, or they were given up.
var errStranger = errors.New("another service signed")

// take audits a step and keeps it. A scout, unless nil, has found a way through it.
func (v *verifier) take(step []ledger.Entry, s *scout) error {
	at, err := v.stream.Next(step)
	if err != nil {
		return fault(Lies, "%v", err)
	}
	head := signatureIn(&step[len(step)-1])
	head.Entry, head.Service = bytes.Clone(head.Entry), at.ServiceCert()
	way := s.ahead()
	scouted := way != nil && way.id == head.ID && way.root == head.Root
	trusted := v.vouched(at) == nil && revived(v.Losses, step) == nil || scouted && way.trusted
	if !trusted && !scouted {
		v.stream = audit.NewStream(v.Point)
		return errStranger
	}
	v.writing.Store(true)
	defer v.writing.Store(false)
	v.torn = true
	if err := v.keep(step, head); err != nil {
		return err
	}
	if trusted {
		v.trust(at)
	}
	if scouted {
		v.Goal = s.goal
	}
	if v.Goal != nil && v.Goal.ID.Seqno <= head.ID.Seqno {
		v.Goal = nil
	}
	v.Signed, v.Point, v.secrets, v.torn = head, at, v.secrets.At(at, v.o.RecoveryKeys), false
	if v.store.files == nil {
		return nil
	}
	v.publish()
	if err := v.store.files.Commit(head.ID.Seqno - 1); err != nil {
		return err
	}
	return v.saveIfDue()
}

// trust makes the service at a point the one that is followed.
func (v *verifier) trust(at *audit.Point) {
	cert := at.ServiceCert()
	if bytes.Equal(cert, v.trusted()) {
		return
	}
	list := slices.Clone(v.Services)
	if v.knows(cert) {
		list = list[:len(list)-1] // its certificate was renewed
	} else {
		v.o.Log.Info("following a service", "service", keyID(cert), "since", at.Began())
	}
	v.Services = append(list, service{keyID(cert), cert, at.Began()})
}

// keep writes an audited step, with what the follower finds in it.
func (v *verifier) keep(step []ledger.Entry, head *Signature) error {
	if v.store.files != nil {
		if err := v.store.append(step); err != nil {
			return err
		}
		if v.Signed == nil || !bytes.Equal(v.Signed.Service, head.Service) {
			if err := v.writeCert(head.Service); err != nil {
				return err
			}
		}
	}
	notes, err := v.notes(step)
	if err != nil {
		return err
	}
	for i := range step {
		v.unsaved += len(step[i].Raw)
	}
	return v.store.add(&v.state, step[:len(step)-1], head, notes)
}

func (v *verifier) writeCert(cert []byte) error {
	for {
		err := backup.Dir(v.o.Dir).Replace(context.Background(), certName, cert)
		if !chunk.NoRoom(err) || !v.full(err) {
			return err
		}
	}
}

// notes reads the entries of a step before its signature, and returns the notes on them as JSON.
func (v *verifier) notes(step []ledger.Entry) ([]byte, error) {
	notes := map[ledger.Seqno]*Note{}
	for i := range len(step) - 1 {
		ev, err := v.event(&step[i])
		if err != nil {
			return nil, err
		}
		if ev == nil {
			continue
		}
		notes[step[i].Seqno] = &Note{Event: ev, Says: ev.Sentences, Nodes: v.evidence(step[i:])}
		if v.Discrepancies += len(ev.Discrepancies); len(ev.Discrepancies) > 0 {
			v.LastDiscrepancy = step[i].ID()
			v.o.Log.Error("the service signed what members did not decide", "transaction", ev.ID,
				"discrepancies", strings.Join(ev.Discrepancies, "; "))
		}
	}
	if len(notes) == 0 {
		return nil, nil
	}
	return json.Marshal(notes)
}

// event gives an entry to the history. It retries while this machine cannot finish the scripts.
func (v *verifier) event(e *ledger.Entry) (*history.Event, error) {
	for {
		// scripts have limits of their own, and an interrupted one would tear the history
		ev, err := v.history.Entry(context.Background(), e)
		if !errors.Is(err, history.ErrNoVerdict) || !v.waitToRetry(err.Error()) {
			return ev, err
		}
	}
}

// full waits a while for room on the disk, and reports whether the follower still runs.
func (v *verifier) full(err error) bool {
	return v.waitToRetry("the disk is full, and the follower waits for room: " + err.Error())
}

// waitToRetry notes a trouble and waits a while. It reports whether the follower still runs.
func (v *verifier) waitToRetry(trouble string) bool {
	v.waiting.Add(1)
	defer v.waiting.Add(-1)
	v.troubled(trouble)
	select {
	case <-v.stopped:
		return false
	case <-time.After(fullPause):
		return true
	}
}

// saveIfDue seals the state now and then. It does not wait for the disk, unless that is full or the
// last save has not ended.
func (v *verifier) saveIfDue() error {
	due := v.unsaved >= saveBytes || time.Since(v.savedAt) >= saveAfter
	if due || len(v.saving) > 0 {
		err := v.settle()
		for chunk.NoRoom(err) && !v.torn && v.full(err) {
			err = v.save()
		}
		if err != nil {
			return err
		}
	}
	if v.troubled(""); due {
		v.beginSave()
	}
	return nil
}

// save seals the state, and waits for that.
func (v *verifier) save() error {
	if err := v.settle(); v.torn {
		return err
	}
	v.beginSave()
	return v.settle()
}

// saveOnTheWay seals the state if a turn ended on a scout's way, so that the head can be
// remembered. A full disk is waited for at the next step.
func (v *verifier) saveOnTheWay() error {
	if v.Goal == nil {
		return nil
	}
	if err := v.save(); !chunk.NoRoom(err) || v.torn {
		return err
	}
	return nil
}

// errUnsynced: the content of the disk is unknown, and a second attempt would prove nothing.
var errUnsynced = errors.New("the copy cannot be made durable")

// beginSave lets a goroutine seal the state, after everything that it speaks of is on the disk.
func (v *verifier) beginSave() {
	if v.unsaved == 0 {
		return
	}
	s, store, done := v.state, v.store, make(chan error, 1)
	v.saving, v.unsaved, v.savedAt = done, 0, time.Now()
	past, err := v.history.Save()
	if err != nil {
		done <- err
		return
	}
	go func() {
		if err := errors.Join(store.files.Sync(), store.sync()); err != nil {
			done <- fmt.Errorf("%w: %w", errUnsynced, err)
			return
		}
		err := v.seal.write(stateName, &s, past)
		if err == nil {
			v.sealed.Store(s.Signed)
		}
		done <- err
	}()
}

// settle waits for the save that has begun, if there is one.
func (v *verifier) settle() error {
	if v.saving == nil {
		return nil
	}
	err := <-v.saving
	if v.saving = nil; err != nil {
		v.unsaved, v.torn = saveBytes, v.torn || errors.Is(err, errUnsynced)
	}
	return err
}
