package public

import (
	"context"
	"errors"

	"concordat/ledger/keys"
)

// Check reads and checks a ledger as Recover does, but changes nothing on the disk. So it tells in
// advance whether a recovery would begin, and where. Without a Service in the configuration it
// takes the service that the ledger names, which proves less. With ErrUnusable, the result still
// tells up to where the ledger is good: the last signature before the damage.
func Check(ctx context.Context, c Config) (*Result, error) {
	r := &ledgerReplay{Config: c}
	err := r.openLedger()
	if err == nil {
		err = r.replayEntries(ctx)
	}
	if err == nil {
		err = r.useLedgerServiceCert()
	}
	if err == nil {
		err = r.verifyEnd()
	}
	if err != nil && !errors.Is(err, ErrUnusable) || r.check == nil {
		return nil, err
	}
	last := r.check.Mark().Last
	r.State.Rollback(last.Seqno)
	res := &Result{Origin: r.check.Origin(), Root: r.signed.Root}
	res.Origin.View = last.View + 2
	res.Dropped.Entries, res.Dropped.Torn = r.check.Last().Seqno-last.Seqno, r.dir.Torn()
	return res, errors.Join(err, r.State.Flush())
}

// useLedgerServiceCert takes the service that the ledger names, if the operator named none.
func (r *ledgerReplay) useLedgerServiceCert() error {
	if r.Service != nil || r.signed.Entry == nil {
		return nil
	}
	cert, err := keys.ParseCertPEM([]byte(r.ServiceCert()))
	if err != nil {
		return unusableError("the ledger names no service: %w", err)
	}
	r.Service = cert
	return nil
}
