package receipt

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/cose"
)

// verifyStatement checks a transparent statement. One good receipt is enough, because the others
// may be of other services.
func verifyStatement(t *cose.TransparentStatement, services []*x509.Certificate,
	o Options) (v *Verdict, err error) {
	digest := ledger.Digest(sha256.Sum256(t.Statement))
	for _, receipt := range t.Receipts {
		v, cause := verifyCOSE(receipt, services, o)
		switch {
		case cause == nil && v.Claims == digest:
			v.Statement, v.Wrapped = true, t.Unproven
			return v, nil
		case cause == nil:
			err = fmt.Errorf("%w: it is of the statement with digest %s, and this statement has %s",
				ErrInvalid, v.Claims.Hex(), digest.Hex())
		case err == nil || errors.Is(err, ErrMalformed):
			err = fmt.Errorf("the receipt in the statement: %w", cause)
		}
	}
	return nil, err
}
