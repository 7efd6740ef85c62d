// keyringrun.go is the part of a run, a verification and a restore that deals with the keyring.

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
)

// Costs of the keyring's files, and what mends them.
const (
	keyringCost     = "a recovered service opens no sealed value: run the backup from a node that has the keyring"
	keyringFileCost = "a recovery takes any good file of the keyring instead: run the backup, which fixes or removes this one"
)

// keyringMark is what backup.json has about the keyring.
type keyringMark struct {
	// Record is the last one in the chunks, zero if they have none.
	Record keyring.Record `json:"record,omitzero"`
}

// lastRecord returns zero for no mark.
func (m *keyringMark) lastRecord() keyring.Record {
	if m == nil {
		return keyring.Record{}
	}
	return m.Record
}

// findKeyringRecord returns the record that an entry writes, zero for none.
func findKeyringRecord(e *ledger.Entry) (record keyring.Record) {
	rows, _ := e.Public.Writes.Map(keyring.PublicTable)
	for _, row := range rows.Writes {
		if string(row.Key) == keyring.RecordKey {
			record, _ = keyring.ParseRecord(row.Value)
		}
	}
	return record
}

// keyringRecordAt returns the last record in the proven chunks up to a seqno.
func (c *checkRun) keyringRecordAt(last ledger.Seqno) (record keyring.Record) {
	for _, s := range c.chunks {
		if s.err == nil && s.Last <= last {
			record = cmp.Or(s.keyringRecord, record)
		}
	}
	return record
}

// keyringRecord returns what the backup needs. Only backup.json knows the record in a lost chunk.
func (c *checkRun) keyringRecord() keyring.Record {
	record, marked := c.keyringRecordAt(c.end()), c.manifest.Keyring.lastRecord()
	if !c.isChainedToEnd() && (!record.Ready || marked.Era > record.Era) {
		return cmp.Or(marked, record)
	}
	return record
}

// checkKeyringMark finds a backup.json with which runs would not notice that the keyring is
// missing. The next run then makes it again.
func (c *checkRun) checkKeyringMark(ctx context.Context) error {
	m := c.manifest
	if m.Point == nil || !c.isChainedToEnd() ||
		m.Keyring.lastRecord() == c.keyringRecordAt(m.Point.Last.Seqno) {
		return nil
	}
	stored, err := c.From.List(ctx, keyringDir)
	if m.Keyring != nil || len(stored) == 0 {
		c.faults[manifestName] = errors.New("it does not name the keyring that the ledger needs")
	}
	return err
}

// recoverKeyringMark completes a backup.json that an earlier release wrote last. That takes a scan
// of the whole backup, so it waits until the source or the backup has a keyring.
func (r *jobRun) recoverKeyringMark(ctx context.Context) error {
	if r.keyringMark != nil {
		return nil
	}
	stored, err := r.To.List(ctx, keyringDir)
	if err != nil {
		stored = nil // keys that were made for an earlier release may not reach this folder
	}
	offered, _ := r.From.KeyringFiles(ctx) // the next run asks again
	if len(stored)+len(offered) == 0 {
		return nil
	}
	check := &Check{
		From: r.To, Staging: r.Staging, ServiceCert: r.ServiceCert,
		NodeSignatures: r.NodeSignatures,
	}
	c, err := check.scan(ctx, nil)
	if err != nil {
		return err
	}
	r.keyringMark = &keyringMark{c.keyringRecordAt(seqnoOf(r.verified))}
	return r.saveManifest(ctx)
}

// updateKeyring does nothing for a ledger that needs no keyring.
func (r *jobRun) updateKeyring(ctx context.Context, sources ...KeyringSource) (err error) {
	record := r.keyringMark.lastRecord()
	if r.tail != nil {
		record = cmp.Or(r.tail.keyringRecord, record)
	}
	if record.Ready {
		r.result.Keyring, err = (&KeyringCopy{Store: r.To}).Update(ctx, record, 0, sources...)
	}
	return err
}

// copyKeyring follows the copy of the ledger, which names the keyring.
func (r *jobRun) copyKeyring(ctx context.Context) error {
	if err := r.recoverKeyringMark(ctx); err != nil {
		return err
	}
	err := r.updateKeyring(ctx, r.From)
	if errors.Is(err, ErrNoKeyring) {
		return fmt.Errorf("%w: %w; %s, or name its folder with --keyring", ErrRefused, err, keyringCost)
	}
	if u := r.result.Keyring; u != nil {
		for _, name := range u.Damaged {
			r.result.Warnings = append(r.result.Warnings,
				name+" was damaged, and a good file has taken its place")
		}
		for _, name := range u.Foreign {
			r.result.Warnings = append(r.result.Warnings,
				name.String()+" is not the ledger's keyring, and never expires here: delete it if members have replaced it, or else give it back to its service")
		}
		if n := len(u.Hidden); n > 0 {
			r.result.Warnings = append(r.result.Warnings, fmt.Sprintf(
				"erasures stay incomplete while the store can restore %s of the keyring, such as %s: %s",
				escape.Plural(n, "deleted file", "deleted files"), u.Hidden[0].Name, u.Hidden[0].KeptBy))
		}
		if u.FetchErr != nil {
			r.result.Warnings = append(r.result.Warnings, fmt.Sprintf(
				"the backup's keyring serves a recovery, but may have erased keys: %v", u.FetchErr))
		}
	}
	return err
}

// ExpireKeyring removes the expired files of the keyring without a source. It is for a run that has
// failed before it came to them. The result is nil if the backup has no keyring of this service.
func (j *Job) ExpireKeyring(ctx context.Context) (u *KeyringUpdate, err error) {
	// The run has reported a store that fails, and a bad backup.json or tail.
	if stored, _ := j.To.List(ctx, keyringDir); len(stored) == 0 {
		return nil, (&KeyringCopy{Store: j.To}).removeIncoming(ctx)
	}
	err = j.asOnlyWriter(ctx, func() (err error) {
		u, err = j.expireKeyring(ctx)
		return err
	})
	return u, err
}

func (j *Job) expireKeyring(ctx context.Context) (*KeyringUpdate, error) {
	m, _ := loadManifest(ctx, j.To)
	r := &jobRun{Job: j, verified: m.Point, keyringMark: m.Keyring}
	file, remove, err := stagingPath(j.Staging, tailName)
	if err != nil {
		return nil, err
	}
	defer remove()
	if fetchTail(ctx, j.To, file) == nil {
		r.tail, _ = r.auditStaged(file)
	}
	if end := r.endPoint(); end != nil && j.trustAnchor().verifyPoint(end) == nil {
		err = r.updateKeyring(ctx)
	}
	return r.result.Keyring, err
}

// verifyKeyring adds the keyring to a verdict, after it has repaired what the sources have. Only a
// run removes expired files.
func (c *Check) verifyKeyring(ctx context.Context, store Store, record keyring.Record,
	v *Verdict) error {
	if !record.Ready {
		return nil
	}
	k := &KeyringCopy{Store: store}
	folder, err := k.read(ctx, record)
	if err == nil && len(c.Sources) > 0 && len(folder.listDamage()) > 0 {
		c.repairKeyring(ctx, k, record, v)
		folder, err = k.read(ctx, record)
	}
	folder.addToVerdict(v)
	return err
}

func (c *Check) repairKeyring(ctx context.Context, k *KeyringCopy, record keyring.Record,
	v *Verdict) {
	var sources []KeyringSource
	for _, from := range c.Sources {
		sources = append(sources, from)
	}
	var u KeyringUpdate
	err := k.mend(ctx, record, 0, sources, &u)
	if err = cmp.Or(err, u.FetchErr); err != nil {
		v.Warnings = append(v.Warnings, "repairing the keyring: "+err.Error())
	}
	for _, name := range u.Copied {
		v.Repaired = append(v.Repaired, keyringDir+"/"+name)
	}
	for _, name := range u.Removed {
		v.Warnings = append(v.Warnings, name+" was damaged and is removed, since no source has it")
	}
}

func (f keyringFolder) listDamage() (list []Damage) {
	isUnreadable := false
	for _, file := range f.files {
		d := Damage{File: keyringDir + "/" + file.Name, Cost: strayCost}
		switch {
		case file.name.ID != f.record.ID && file.name.Era < f.record.Era:
			continue // members may have replaced that keyring
		case file.name.ID != f.record.ID:
			d.Reason = keyring.ErrForeign.Error()
		case errors.Is(file.fault, errStray):
			d.Reason = "somebody else wrote it into the backup"
		case file.fault != nil:
			d.Reason, d.Cost = file.fault.Error(), keyringFileCost
			d.Unreadable = errors.As(file.fault, &readError{})
		default:
			continue
		}
		list, isUnreadable = append(list, d), isUnreadable || d.Unreadable
	}
	if len(f.fitting()) == 0 {
		list = slices.Insert(list, 0, Damage{
			File: keyringDir + "/", Reason: ErrNoKeyring.Error(), Cost: keyringCost,
			Unreadable: isUnreadable,
		})
	}
	return list
}

func (f keyringFolder) addToVerdict(v *Verdict) {
	v.Keyrings, v.Damage = f.fitting(), append(v.Damage, f.listDamage()...)
	v.LacksKeyring = len(v.Keyrings) == 0
	for _, file := range f.expired(time.Now()) {
		v.ExpiredKeyrings = append(v.ExpiredKeyrings, file.name)
	}
}

// restoreKeyring writes the good files that have not expired, and lets those of an earlier restore
// expire.
func (c *checkRun) restoreKeyring(ctx context.Context, to Dir) error {
	record, k := c.keyringRecord(), &KeyringCopy{Store: c.From}
	if !record.Ready && (c.isChainedToEnd() || c.chunksEnd() == 0) {
		return nil
	}
	folder, err := k.read(ctx, record)
	if err != nil {
		return err
	}
	expired := folder.expired(time.Now())
	for _, file := range slices.Backward(folder.files) {
		// Without a record, which may be in a lost chunk, the recovery tells which files it needs.
		if file.fault != nil || record.Ready && file.name.ID != record.ID ||
			slices.Contains(expired, file) {
			continue
		}
		content, err := k.load(ctx, file)
		if err == nil {
			err = to.Replace(ctx, keyringDir+"/"+file.Name, content)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file.Name, err)
		}
	}
	if !record.Ready {
		return nil
	}
	folder.addToVerdict(&c.verdict)
	return (&KeyringCopy{Store: to}).removeExpired(ctx, record, new(KeyringUpdate))
}
