// authority.go lets an auditor trust a certificate authority in the place of a service. The ledger
// then names the service, by the authority's newest certificate for one. That certificate is
// public, so it proves nothing until its key has made the last signature.

package audit

import (
	"crypto/x509"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
)

// authorityKeyTable is the private table with the key of the authority. A copy of that key could
// stand for every later service, so no reader of private tables gets it.
const authorityKeyTable = "ccf.internal.concordat.authority_key"

// keyringSecretsTable is the private table with the key of the keyring's files. With it, an older
// file would open erased data.
const keyringSecretsTable = "ccf.internal.concordat.keyring_secrets"

// withoutServiceKeys removes these two tables from writes that were just decrypted.
func withoutServiceKeys(ws ledger.WriteSet) ledger.WriteSet {
	return slices.DeleteFunc(ws, func(m ledger.MapWrites) bool {
		return m.Name == authorityKeyTable || m.Name == keyringSecretsTable
	})
}

// applyAuthority notes which service the ledger's authority has certified.
func (c *checker) applyAuthority(ws ledger.WriteSet) {
	if _, changed := ws.Map(receipt.AuthorityTable); changed {
		row, _ := ws.Single(receipt.AuthorityTable)
		c.service.endorsement = receipt.AuthorityEndorsement(row)
		c.trustCertifiedService()
	}
}

// trustCertifiedService makes an auditor who trusts an authority trust the service that it
// certified last, or none.
func (c *checker) trustCertifiedService() {
	if c.authority != nil {
		c.trusted = keys.CertifiedService([]byte(c.service.endorsement), c.authority)
	}
}

// checkCertified reports whether the trusted authority, if any, certified the service that signed
// last.
func (c *checker) checkCertified() bool {
	if c.authority == nil {
		return true
	}
	var signer *x509.Certificate
	if c.lastSignature != nil {
		signer = c.lastSignature.service
	}
	text := explainUncertified(c.trusted, signer)
	if text != "" {
		c.report.provenThrough = 0
		c.report.addFinding(Finding{
			Severity: Invalid, Kind: Owner, File: c.pos.file.name, Text: text,
		})
	}
	return text == ""
}

// explainUncertified returns why the service that signed last is not the certified one, or "".
func explainUncertified(certified, signer *x509.Certificate) string {
	switch {
	case certified == nil:
		return "these files name no service that the given authority certified: they are of another service, lack the entry that did, or members replaced the authority"
	case signer != nil && !sameKey(certified, signer):
		return fmt.Sprintf("the given authority has not certified service %s, which signed last: it is not open yet, was opened without members, or is made up", keys.CertKeyID(signer))
	}
	return ""
}
