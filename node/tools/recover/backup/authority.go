package backup

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/node/nodeapi"
)

// parseAuthority returns the certificate in a PEM text if it is that of an authority, else nil.
func parseAuthority(text []byte) *x509.Certificate {
	if cert, err := keys.ParseCertPEM(text); err == nil && keys.IsAuthority(cert) {
		return cert
	}
	return nil
}

// hasAuthority reports whether a PEM text has the certificate of an authority.
func hasAuthority(text []byte) bool {
	return slices.ContainsFunc(keys.SplitCertsPEM(text), func(one []byte) bool {
		return parseAuthority(one) != nil
	})
}

// resolveService returns the certificate of the service whose ledger a run copies. Of several
// certificates the source must fit one. end is where the backup ends, or nil.
func (j *Job) resolveService(ctx context.Context, end *audit.Point) ([]byte, error) {
	given := keys.SplitCertsPEM(j.ServiceCert)
	return keys.TryEach(given, func(one []byte) ([]byte, error) {
		if authority := parseAuthority(one); authority != nil {
			return j.resolveAuthority(ctx, authority, end)
		}
		if len(given) == 1 {
			return one, nil
		}
		return one, j.checkSourceIsOf(ctx, one)
	})
}

// checkSourceIsOf only chooses among certificates: the audit of the run proves the choice.
func (j *Job) checkSourceIsOf(ctx context.Context, service []byte) error {
	switch from := j.From.(type) {
	case *Remote:
		present, err := from.Client.ServiceCertificate(ctx)
		if err == nil && keyOf(string(present)) != keyOf(string(service)) {
			err = fmt.Errorf("%w: the source is of another service", ErrRefused)
		}
		return err
	case *Folders:
		return from.VerifyNewestChunk(j.Staging, service)
	}
	return errors.New("this source needs a file with only the certificate of its service")
}

// resolveAuthority returns the certificate of the service that the source proves to be certified.
// The chunks before it may end in a recovery, where no service is certified.
func (j *Job) resolveAuthority(ctx context.Context, authority *x509.Certificate,
	end *audit.Point) ([]byte, error) {
	switch from := j.From.(type) {
	case *Remote:
		return from.certifiedService(ctx, authority)
	case *Folders:
		// nearly always the service is that of the last run, which saves the search
		if end != nil && end.Belongs(keys.CertPEM(authority.Raw), j.NodeSignatures) == nil &&
			from.endsWith(j.Staging, end.ServiceCert()) {
			return end.ServiceCert(), nil
		}
		service, err := from.certifiedService(authority)
		if err != nil {
			return nil, err
		}
		return service, from.VerifyNewestChunk(j.Staging, service)
	}
	return nil, errors.New("this source needs the certificate of the service, not of its authority")
}

// endsWith reports whether a service made the last signature in the folders.
func (f *Folders) endsWith(staging string, service []byte) bool {
	rest, err := readTail(f.ledger, f.LastSeqno(context.Background()))
	if err == nil && rest.Missing > 0 {
		return f.isTailOf(staging, trustAnchor{service, f.NodeSignatures})
	}
	return f.VerifyNewestChunk(staging, service) == nil
}

var errUncertified = fmt.Errorf("%w: the source names no service that this authority certified: give the certificate of the service", ErrRefused)

// certifiedService returns the authority's certificate for the node's service.
func (r *Remote) certifiedService(ctx context.Context,
	authority *x509.Certificate) ([]byte, error) {
	var network nodeapi.Network
	if err := r.Client.GetJSON(ctx, nodeapi.NetworkPath, &network); err != nil {
		return nil, err
	}
	return verifyEndorsement(network.Endorsements(), authority)
}

// certifiedService returns the authority's certificate for a service in the newest file that
// changes the authority.
func (f *Folders) certifiedService(authority *x509.Certificate) ([]byte, error) {
	d, err := chunk.OpenDir(f.ledger...)
	if err != nil {
		return nil, err
	}
	errChunkEnd := errors.New("the chunk ends")
	for _, c := range slices.Backward(d.Chunks()) {
		endorsement, found := "", false
		err := d.WalkParsed(c.First, func(e *ledger.Entry, _ chunk.Item) error {
			if e.Seqno > c.Last {
				return errChunkEnd
			}
			if _, changed := e.Public.Writes.Map(receipt.AuthorityTable); changed {
				row, _ := e.Public.Writes.Single(receipt.AuthorityTable)
				endorsement, found = receipt.AuthorityEndorsement(row), true
			}
			return nil
		})
		if err != nil && !errors.Is(err, errChunkEnd) {
			return nil, err
		}
		if found {
			return verifyEndorsement(endorsement, authority)
		}
	}
	return nil, errUncertified
}

func verifyEndorsement(text string, authority *x509.Certificate) ([]byte, error) {
	service := keys.CertifiedService([]byte(text), authority)
	if service == nil {
		return nil, errUncertified
	}
	return keys.CertPEM(service.Raw), nil
}
