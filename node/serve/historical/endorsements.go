package historical

import (
	"bytes"
	"crypto/ecdsa"
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// chainLink is one verified endorsement.
type chainLink struct {
	message  []byte
	identity *cose.Identity
	endorsed *ecdsa.PublicKey
	// previous is the seqno of the row before it, 0 for none.
	previous ledger.Seqno
}

// isSelfEndorsed reports whether a service endorses itself, as the first one of a chain does.
func (l *chainLink) isSelfEndorsed() bool { return l.identity.End.IsZero() }

// Endorsements returns those that lead from the key of the present service to the key that signed a
// transaction, newest first; none if the present service signed. CCF leaves them out until they
// were asked for once. Here they are always present.
func (r *Resolver) Endorsements(id ledger.TxID) ([][]byte, error) {
	p, older, err := r.readCurrentService(id)
	if err != nil || !older {
		return nil, err
	}
	if p.endorsementRow == nil {
		return nil, fmt.Errorf("transaction %s: %w: the ledger has no endorsements of identities",
			id, ErrUnendorsed)
	}
	var list [][]byte
	for i := range maxServices {
		l, err := r.loadLink(&p, i)
		if err == nil && l.isSelfEndorsed() {
			err = fmt.Errorf("%w: the services before %s endorsed no identities",
				ErrUnendorsed, l.identity.Start)
		}
		if err != nil {
			return nil, fmt.Errorf("transaction %s: %w", id, err)
		}
		list = append(list, l.message)
		if l.identity.Start.Seqno <= id.Seqno {
			return list, nil
		}
	}
	return nil, fmt.Errorf("transaction %s: %w: the ledger has more than %d services", id,
		ErrUnendorsed, maxServices)
}

// loadLink returns the i-th endorsement, newest first.
func (r *Resolver) loadLink(p *currentService, i int) (*chainLink, error) {
	r.mu.Lock()
	known := r.chain
	if !bytes.Equal(r.chainHeadRow, p.endorsementRow) {
		known = nil
	}
	r.mu.Unlock()
	if i < len(known) {
		return &known[i], nil
	}
	row, at := p.endorsementRow, p.endorsementSeqno
	if i > 0 {
		if at = known[i-1].previous; at == 0 {
			return nil, fmt.Errorf("%w: the chain ends at %s", ErrUnendorsed,
				known[i-1].identity.Start)
		}
		var err error
		if row, err = r.readSingleton(at, tables.IdentityEndorsementTable); err != nil {
			return nil, err
		}
	}
	l, err := r.verifyLinkRow(row, at, known[:i])
	if err != nil {
		return nil, fmt.Errorf("the endorsement of an identity in entry %d: %w", at, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chainHeadRow, r.chain = p.endorsementRow, append(known[:i:i], *l)
	return l, nil
}

// verifyLinkRow parses a row and checks that it continues the chain.
func (r *Resolver) verifyLinkRow(text []byte, at ledger.Seqno,
	newer []chainLink) (*chainLink, error) {
	var row tables.IdentityEndorsement
	if err := jsondoc.Unmarshal(text, &row); err != nil {
		return nil, err
	}
	id, err := cose.ParseIdentity(row.Endorsement)
	if err != nil {
		return nil, err
	}
	end := ""
	if !id.End.IsZero() {
		end = id.End.String()
	}
	if row.EpochBegin != id.Start.String() || row.EpochEnd != end {
		return nil, fmt.Errorf("it is for %s to %s, its row says %.40q to %.40q", id.Start, end,
			row.EpochBegin, row.EpochEnd)
	}
	l := &chainLink{message: row.Endorsement, identity: id}
	if l.endorsed, err = keys.ParseSPKI(id.Key); err != nil {
		return nil, fmt.Errorf("the endorsed key: %w", err)
	}
	if v := row.PreviousVersion; v != nil && *v < at {
		l.previous = *v
	}
	return l, r.verifyContinuity(l, newer)
}

// verifyContinuity checks the signer of a link, and that the link ends where the newer one begins.
func (r *Resolver) verifyContinuity(l *chainLink, newer []chainLink) error {
	if len(newer) == 0 {
		service, err := r.cfg.Service()
		if err != nil {
			return err
		}
		if l.identity.Verify(service.Key.Public()) != nil {
			return fmt.Errorf("%w: the newest is not by this service, which has not been opened yet", ErrUnendorsed)
		}
		return nil
	}
	after := &newer[len(newer)-1]
	if l.identity.Verify(after.endorsed) != nil {
		return errors.New("it is not signed by the key that the newer one endorses: verify the ledger (`concordat ledger verify`)")
	}
	if !l.isSelfEndorsed() && !after.identity.Follows(l.identity) {
		return fmt.Errorf("it ends at %s, not right before %s: verify the ledger (`concordat ledger verify`)", l.identity.End, after.identity.Start)
	}
	return nil
}
