// keyring.go maintains the follower's copy of the keyring, and reports which files its organisation
// retains. It does nothing while the ledger has no keyring, and copies none that it cannot report.

package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/node/host/config"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/recover/backup"
)

const (
	// The time between two rounds is a hundredth of the grace period, within these bounds. A round
	// fetches the newest file, and writes at most one report to the ledger.
	minKeyringInterval = time.Second
	maxKeyringInterval = time.Minute
	roundsPerGrace     = 100
	// keyringScrubInterval is the time after which files that seem unchanged are read again.
	keyringScrubInterval = time.Hour
	// keyringFetchTimeout bounds the transfer of one file, so that no source stops the expiry.
	keyringFetchTimeout = 30 * time.Minute
)

// keyringResult is what the last round has found.
type keyringResult struct {
	newest *keyring.Name
	strays []keyring.Name
	alerts []alert.Alert
}

// StrayKeyringAdvice is about a file of the keyring that the follower does not look after.
const StrayKeyringAdvice = "that file never expires here, and defeats later erasures: delete it, unless it is another service's or the last copy"

// keyringKeeper runs the rounds. One goroutine uses it.
type keyringKeeper struct {
	*Watcher
	files backup.KeyringCopy

	record             keyring.Record // of the last round
	nextAt, scrubbedAt time.Time
	// failingSince is the beginning of the rounds that have failed in a row, zero for none.
	failingSince time.Time
}

// keepKeyring runs a round if one is due. isLast says that the follower has ended by itself, so no
// later round could mend a failure.
func (k *keyringKeeper) keepKeyring(ctx context.Context, isLast bool) {
	if k.follower.Head() == nil || ctx.Err() != nil {
		return
	}
	var record keyring.Record
	var generation uint64
	k.follower.State(func(tx *kv.Tx) {
		record, _ = keyring.ReadRecord(tx)
		generation = keyring.ReadGeneration(tx)
	})
	if !record.Ready || !isLast && record == k.record && time.Now().Before(k.nextAt) {
		return
	}
	k.record = record
	result, err := k.runRound(ctx, generation)
	if ctx.Err() != nil {
		return
	}
	for _, name := range result.strays {
		if !slices.Contains(k.lastKeyring.Load().strays, name) {
			k.follower.opts.Log.Warn(StrayKeyringAdvice, "file", "keyring/"+name.String())
		}
	}
	delay := min(time.Duration(record.Grace)*time.Second/roundsPerGrace, maxKeyringInterval)
	if err == nil {
		k.failingSince = time.Time{}
	} else {
		k.failingSince = cmp.Or(k.failingSince, time.Now())
		failing := time.Since(k.failingSince)
		delay = min(delay, failing) // the backoff doubles
		if isLast || failing >= k.opts.AlertTimeout {
			result.alerts = []alert.Alert{alert.New(alert.Trouble, "keyring", "%v", err)}
		}
	}
	k.nextAt = time.Now().Add(delay)
	k.lastKeyring.Store(&result)
}

// reportSigner returns nil unless the follower signs for a member, and has a node to tell.
func (k *keyringKeeper) reportSigner(service string) *signer {
	var isMember bool
	k.follower.State(func(tx *kv.Tx) { isMember = tables.MemberCerts.Has(tx, k.memberID()) })
	if _, hasNodes := k.listNodes(service); !isMember || !hasNodes || k.opts.IsOneTime {
		return nil
	}
	signer, _ := k.chooseSigner() // statusReporter says why there is none
	return signer
}

// expireStrays is the round of a follower that cannot report. Its folder may have files that
// 0.5.0 stored.
func (k *keyringKeeper) expireStrays(ctx context.Context) (keyringResult, error) {
	u, err := k.files.Update(ctx, k.record, 0)
	if u == nil {
		return keyringResult{}, err
	}
	if errors.Is(err, backup.ErrNoKeyring) {
		err = nil
	}
	return keyringResult{newest: u.Newest, strays: u.Retained}, err
}

func (k *keyringKeeper) runRound(ctx context.Context, generation uint64) (keyringResult, error) {
	if time.Since(k.scrubbedAt) >= keyringScrubInterval {
		k.files.Scrub()
		k.scrubbedAt = time.Now()
	}
	service := verified.KeyID(k.follower.Head().Service)
	signer := k.reportSigner(service)
	if signer == nil {
		return k.expireStrays(ctx)
	}
	u, err := k.files.Update(ctx, k.record, generation, k.listKeyringSources(service)...)
	if u == nil {
		return keyringResult{}, fmt.Errorf("the folder of the keyring: %w", err)
	}
	for _, name := range u.Damaged {
		k.follower.opts.Log.Warn("a file of the keyring was damaged, and a good one has taken its place",
			"file", name)
	}
	wanted := keyring.Name{Era: k.record.Era, Generation: generation}
	if err == nil && (u.Newest == nil || u.Newest.Compare(wanted) < 0) {
		err = u.FetchErr
	}
	if failed := k.reportFiles(ctx, service, signer, u.KeyringState); err == nil && failed != nil {
		err = fmt.Errorf("reporting the files of the keyring: %w", failed)
	}
	return keyringResult{newest: u.Newest, strays: u.Foreign}, err
}

func (k *keyringKeeper) listKeyringSources(service string) (list []backup.KeyringSource) {
	for _, s := range k.follower.listSources() {
		if folder, ok := s.Source.(*Folder); ok {
			list = append(list, backup.KeyringDirs{config.KeyringBeside(folder.Dirs[0])})
		}
	}
	nodes, _ := k.listNodes(service)
	for _, node := range nodes {
		list = append(list, keyringNode{node})
	}
	return list
}

// keyringNode is a node whose requests for the keyring have timeouts.
type keyringNode struct{ node serviceNode }

// KeyringFiles implements backup.KeyringSource.
func (n keyringNode) KeyringFiles(ctx context.Context) (map[keyring.Name]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, n.node.source.requestTimeout())
	defer cancel()
	return n.node.KeyringFiles(ctx)
}

// FetchKeyring implements backup.KeyringSource.
func (n keyringNode) FetchKeyring(ctx context.Context, name keyring.Name, size int64) ([]byte,
	error) {
	ctx, cancel := context.WithTimeout(ctx, keyringFetchTimeout)
	defer cancel()
	return n.node.FetchKeyring(ctx, name, size)
}

// reportFiles signs and sends a report if the service has another one of the member.
func (k *keyringKeeper) reportFiles(ctx context.Context, service string, signer *signer,
	own backup.KeyringState) error {
	var status *keyring.Status
	err := k.callAnyNode(ctx, service, func(ctx context.Context, c *nodeConn) (err error) {
		status, err = c.Client.LocalKeyring(ctx)
		if err == nil && (status.Current == nil || status.Current.ID != k.record.ID ||
			status.Current.Era != k.record.Era) {
			err = errors.New("no node serves the keyring that the follower's ledger names")
		}
		return err
	})
	if err != nil {
		return err
	}
	others, err := k.listOtherKeyrings(ctx)
	if err != nil {
		return err
	}
	own.Retained = slices.Concat(own.Retained, others)
	report, ok := own.Report(*status.Current)
	if !ok || !isReportDue(status, k.memberID(), report) {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	seal, err := signer.seal(limited, cose.TypeKeyringReport, report.Marshal())
	if err != nil {
		return err
	}
	return k.callAnyNode(ctx, service, func(ctx context.Context, c *nodeConn) error {
		_, err := c.writer.ReportKeyring(ctx, k.memberID(), seal.Message)
		return err
	})
}

// isReportDue reports whether the member is active, and the service lacks this report.
func isReportDue(s *keyring.Status, memberID string, report keyring.Report) bool {
	return slices.ContainsFunc(s.Members, func(m keyring.MemberStatus) bool {
		return m.MemberID == memberID &&
			(m.Report == nil || !bytes.Equal(m.Report.Marshal(), report.Marshal()))
	})
}

// listOtherKeyrings returns the files that the member has declared, and those of the organisation's
// node. A node that runs has only the current one, but a stopped or retired one retains its last.
func (k *keyringKeeper) listOtherKeyrings(ctx context.Context) ([]keyring.Name, error) {
	declared, err := k.memory.DeclaredKeyrings()
	if err != nil {
		return nil, fmt.Errorf("%w: run `concordat gov report-keyring` again", err)
	}
	dirs := backup.KeyringDirs(ownnode.KeyringDirs(k.follower.opts.Organisation.Dir))
	ofNode, err := dirs.RetainedKeyrings(ctx)
	return append(declared, ofNode...), err
}
