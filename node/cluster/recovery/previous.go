package recovery

import (
	"crypto/x509"
	"slices"

	"concordat/ledger/keys"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/storage/snapshots"
)

// ChoosePrevious returns, of the certificates in the operator's file, that of the newest service in
// a node's ledger, or else in its snapshots. If the files show none of them, it returns the first.
// The choice proves nothing: the recovery verifies the ledger with that certificate.
func ChoosePrevious(named []*x509.Certificate, dir string,
	archives, snapshotDirs []string) *x509.Certificate {
	if len(named) == 1 {
		return named[0]
	}
	var services lineage.Lineage
	if d, err := openLedger(dir, archives); err == nil { // else the recovery reports it
		services = lineage.ReadLedger(d)
	}
	for _, service := range slices.Backward(services) {
		for _, cert := range named {
			if keys.CertKeyID(cert) == service.Key {
				return cert
			}
		}
	}
	paths, _ := snapshots.Find(snapshotDirs, 0) // likewise
	for _, path := range paths {
		if cert := findSnapshotSigner(named, path); cert != nil {
			return cert
		}
	}
	return named[0]
}

// findSnapshotSigner returns the certificate of the service that made a snapshot, or nil.
func findSnapshotSigner(named []*x509.Certificate, path string) *x509.Certificate {
	l, err := snapshots.Load(path, 0)
	if err != nil {
		return nil
	}
	defer l.Close()
	for _, cert := range named {
		if !keys.IsAuthority(cert) && l.Verify(cert) == nil {
			return cert
		}
	}
	return nil
}
