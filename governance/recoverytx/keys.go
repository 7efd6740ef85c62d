package recoverytx

import (
	"fmt"
	"strconv"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// retainEndorsement copies a link that is about to be overwritten, so that a snapshot has all keys
// of the service. The first link is not needed, since the second one has its key.
func retainEndorsement(tx *kv.Tx, at ledger.Seqno, link tables.IdentityEndorsement) error {
	if link.EpochEnd == "" {
		return nil
	}
	return tables.EarlierEndorsements.Put(tx, strconv.FormatUint(at, 10), link)
}

// OldEntries returns the public writes of a committed entry, and none for an entry that is lost.
type OldEntries func(ledger.Seqno) (ledger.WriteSet, error)

// ServiceKeys returns the key of an open service, then those of the services before it, newest
// first, each as an SPKI. It needs old entries only for recoveries that retained no endorsement.
func ServiceKeys(tx *kv.Tx, read OldEntries) ([][]byte, error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return nil, err
	}
	cert, err := keys.ParseCertPEM([]byte(service.Cert))
	if err != nil {
		return nil, err
	}
	list := [][]byte{cert.RawSubjectPublicKeyInfo}
	at, _ := tx.Map(tables.IdentityEndorsementTable).Version(tables.Z8)
	link, ok, err := tables.Endorsement.Get(tx)
	for err == nil && ok && link.EpochEnd != "" {
		var id *cose.Identity
		if id, err = cose.ParseIdentity(link.Endorsement); err != nil {
			break
		}
		list = append(list, id.Key)
		if id.Start.Seqno <= 1 || link.PreviousVersion == nil || *link.PreviousVersion >= at {
			break
		}
		at = *link.PreviousVersion
		link, ok, err = earlierEndorsement(tx, at, read)
	}
	if err != nil {
		return nil, fmt.Errorf("the endorsement of an identity in entry %d: %w", at, err)
	}
	return list, nil
}

func earlierEndorsement(tx *kv.Tx, at ledger.Seqno,
	read OldEntries) (link tables.IdentityEndorsement, ok bool, err error) {
	link, ok, err = tables.EarlierEndorsements.Get(tx, strconv.FormatUint(at, 10))
	if err != nil || ok {
		return link, ok, err
	}
	writes, err := read(at)
	if err != nil {
		return link, false, err
	}
	row, ok := writes.Single(tables.IdentityEndorsementTable)
	if ok {
		err = jsondoc.Unmarshal(row, &link)
	}
	return link, ok, err
}
