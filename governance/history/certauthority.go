package history

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// The certificate authority comes and goes only by a vote. It certifies the service's key in that
// entry, or in the one that opens the service. A vote that also removes a member may only mark the
// authority, which a later entry then replaces. For a recovered service, a vote or approvals must
// have begun the opening.

// checkCertAuthority checks the rows that only the service writes of its authority.
func (x *entryCheck) checkCertAuthority() {
	for _, r := range x.changedRows(tables.EndorsedOpeningTable) {
		if why := x.endorsedOpeningViolation(&r); why != "" {
			x.addDiscrepancy("the opening of the service is recorded as endorsed, but %s", why)
		}
	}
	changes := x.changedRows(tables.AuthorityTable)
	for _, r := range changes {
		if why := x.certAuthorityViolation(&r); why != "" {
			x.addDiscrepancy("the certificate authority changes, but %s", why)
		}
	}
	_, requested := x.writtenRow(tables.AuthorityRequestTable, ledger.SingleKey)
	if len(changes) == 0 && (requested || len(x.changedRows(tables.AuthorityRequestTable)) > 0) {
		x.addRemark("the certificate authority stays as it was, as under a primary of an older release: members should propose this again")
	}
}

// endorsedOpeningViolation returns why the entry may not let the service be certified, or "".
func (x *entryCheck) endorsedOpeningViolation(r *rowChange) string {
	service := x.serviceInfo(x.rowAfter)
	var endorsed string
	switch {
	case r.key != ledger.SingleKey || r.after == nil ||
		!x.decodeRow(tables.EndorsedOpeningTable, r.key, r.after, &endorsed):
		return "the record names no key"
	case x.statusBefore() != tables.ServiceRecovering || service.Status != tables.ServiceWaiting:
		return "the entry begins no opening"
	case !x.accepted && x.event.Kind != ApprovedOpening:
		return "neither a vote nor approvals begin it"
	case endorsed != certKeyID(service.Cert):
		return "the record names another key"
	}
	return ""
}

// certAuthorityViolation returns why the entry may not make a change of the authority, or "".
func (x *entryCheck) certAuthorityViolation(r *rowChange) string {
	request, _ := x.ws.Map(tables.AuthorityRequestTable)
	_, requested := x.writtenRow(tables.AuthorityRequestTable, ledger.SingleKey)
	removed := slices.ContainsFunc(request.Removes, func(key []byte) bool {
		return string(key) == ledger.SingleKey
	})
	var now tables.AuthorityCerts
	switch {
	case r.after == nil && x.accepted && removed:
		return ""
	case r.after == nil:
		return "no proposal ends it"
	case r.key != ledger.SingleKey || !x.decodeRow(tables.AuthorityTable, r.key, r.after, &now):
		return "the row is not that of an authority"
	}
	authority, err := keys.ParseCertPEM([]byte(now.Cert))
	if err != nil || !keys.IsAuthority(authority) ||
		authority.CheckSignatureFrom(authority) != nil {
		return "its certificate is not that of an authority"
	}
	before, _, _ := tables.Authority.Get(x.tx) // reported when it was written
	isVoted, why := requested && x.accepted, ""
	switch {
	case isVoted && now.IsSuccessorDue && now.Cert == before.Cert:
		why = ifElse(keepsOverlap(before.Former, now.Former), "", "members did not vote for this overlap")
	case now.IsSuccessorDue && !before.IsSuccessorDue:
		why = "no proposal asks for a successor"
	case isVoted || before.IsSuccessorDue && !now.IsSuccessorDue && now.Cert != before.Cert:
		why = cmp.Or(x.newAuthorityViolation(authority), x.overlapViolation(now.Former, authority))
	default:
		why = x.certificationViolation(&now)
	}
	if why == "" && now.Former != nil {
		former, _ := keys.ParseCertPEM([]byte(now.Former.Cert)) // nil certifies nothing
		why = x.endorsementViolation(now.Former.ServiceCert, former)
	}
	return cmp.Or(why, x.endorsementViolation(now.ServiceCert, authority))
}

// overlapViolation compares what lasts beside a new authority with what the proposal asks for.
func (x *entryCheck) overlapViolation(former *tables.FormerAuthority,
	authority *x509.Certificate) string {
	if former == nil {
		return "" // a shorter overlap gives nobody more power
	}
	var request tables.OverlapRequest
	x.decodeWrittenCell(tables.AuthorityOverlapTable, &request)
	before, _, _ := tables.Authority.Get(x.tx) // reported when it was written
	if former.Cert != before.Cert || former.Until != request.Until || request.Until == "" {
		return "members did not vote for this overlap"
	}
	link, err := keys.ParseCertPEM([]byte(former.Link))
	if err != nil || link.CheckSignatureFrom(authority) != nil ||
		keys.CertKeyID(link) != certKeyID(former.Cert) ||
		link.NotAfter.After(former.Until.Time().Add(tables.LinkGrace)) {
		return "its link is not one for the former authority and the overlap"
	}
	return ""
}

// keepsOverlap reports whether a former authority is gone, or differs only in what it certifies.
func keepsOverlap(before, now *tables.FormerAuthority) bool {
	return now == nil || before != nil &&
		equalIgnoring(*before, *now, func(f *tables.FormerAuthority) { f.ServiceCert = "" })
}

// newAuthorityViolation compares a new authority with the one that the proposal asks for.
func (x *entryCheck) newAuthorityViolation(authority *x509.Certificate) string {
	var request tables.AuthorityRequest
	row, _ := x.rowAfter(tables.AuthorityRequestTable, ledger.SingleKey)
	x.decodeRow(tables.AuthorityRequestTable, ledger.SingleKey, row, &request)
	before, _, _ := tables.Authority.Get(x.tx) // reported when it was written
	switch want := keys.ValidForDays(authority.NotBefore, int(request.ValidityDays)); {
	case !want.NotAfter.Equal(authority.NotAfter):
		return fmt.Sprintf("it is not valid for the %d days that members voted",
			request.ValidityDays)
	case certKeyID(before.Cert) == keys.CertKeyID(authority):
		return "it keeps the key of the one before"
	}
	return ""
}

// certificationViolation returns why the authority in force may not certify a service here, or "".
func (x *entryCheck) certificationViolation(now *tables.AuthorityCerts) string {
	before, _, _ := tables.Authority.Get(x.tx)         // reported when it was written
	endorsed, _, _ := tables.EndorsedOpening.Get(x.tx) // likewise
	service := x.serviceInfo(x.rowAfter)
	_, inForce := x.rowAfter(tables.AuthorityRequestTable, ledger.SingleKey)
	switch {
	case before.Cert != now.Cert || !inForce:
		return "no proposal asks for this one"
	case !keepsOverlap(before.Former, now.Former):
		return "members did not vote for this overlap"
	case x.accepted && before.ServiceCert == "":
		return ""
	case x.statusBefore() != tables.ServiceWaiting || service.Status != tables.ServiceOpen:
		return "the entry does not open the service"
	case endorsed != certKeyID(service.Cert):
		return "neither a vote nor approvals began the opening of this service"
	}
	return ""
}

// endorsementViolation checks the authority's certificate for the service.
func (x *entryCheck) endorsementViolation(text string, authority *x509.Certificate) string {
	info := x.serviceInfo(x.rowAfter)
	if info.Status != tables.ServiceOpen {
		return ifElse(text == "", "", "it certifies a service that is not open")
	}
	certified := keys.CertifiedService([]byte(text), authority)
	service, err := keys.ParseCertPEM([]byte(info.Cert))
	switch {
	case certified == nil:
		return "the certificate for the service is not by it"
	case err != nil || keys.CertKeyID(certified) != keys.CertKeyID(service) ||
		!bytes.Equal(certified.RawSubject, service.RawSubject):
		return "it certifies another key or name than the service's"
	case !certified.NotBefore.Equal(authority.NotBefore) ||
		!certified.NotAfter.Equal(authority.NotAfter):
		return "the certificate for the service has other dates than its own"
	}
	return ""
}

// certKeyID returns the id of the key in a certificate, "" if that cannot be read.
func certKeyID(text string) string {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}

// describeCertAuthority describes a change of the row of tables.AuthorityTable.
func (x *entryCheck) describeCertAuthority(r *rowChange) {
	if r.after == nil {
		x.addEffect("the certificate authority is removed")
		return
	}
	var now tables.AuthorityCerts
	before, _, _ := tables.Authority.Get(x.tx) // reported when it was written
	_ = jsondoc.Unmarshal(r.after, &now)       // checkCertAuthority reports it
	if before.Cert != now.Cert {
		x.addEffect("the certificate authority is %s: %s", r.chooseVerb("made", "replaced", ""),
			formatCertificate(now.Cert))
		if now.Former != nil {
			x.addEffect("the certificate authority before lasts until %s", now.Former.Until)
		}
	}
	if now.IsSuccessorDue && !before.IsSuccessorDue {
		x.addEffect("the certificate authority is to be replaced once the leaver is locked out")
	} else if now.ServiceCert != "" {
		x.addEffect("the certificate authority certifies service %s",
			shortID(certKeyID(now.ServiceCert)))
	}
}
