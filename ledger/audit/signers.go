package audit

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
)

// Voucher tells who vouches for a signed root, and so for every entry before it.
//
// One rule holds for whole ledgers, parts and backups: a ledger is worth as much as its last good
// signature, since that one covers all the others. A ledger is that of a service if the service's
// own key made that signature. It also vouches for the parts of earlier services, as the history
// that the service took over.
type Voucher uint8

const (
	noVoucher Voucher = iota // the signature is not good
	// ByNamedNode is a node that only the ledger names, as CCF 1 wrote it. Anybody can write such a
	// ledger.
	ByNamedNode
	// ByNode is a node whose certificate the service signed, as CCF before 6 wrote it. The key of
	// one such node is enough to write such a ledger.
	ByNode
	// ByService is the key of the service itself.
	ByService
)

var voucherNames = map[Voucher]string{
	ByNamedNode: "named node", ByNode: "node", ByService: "service",
}

// String returns the word used in reports and points.
func (v Voucher) String() string { return voucherNames[v] }

func parseVoucher(text string) (Voucher, error) {
	for v, name := range voucherNames {
		if name == text {
			return v, nil
		}
	}
	return noVoucher, fmt.Errorf("%.20q vouches for nothing", text)
}

// Part is the stretch of a ledger that one service wrote.
type Part struct {
	KeyID string      // of the service
	First ledger.TxID // its first entry at hand
	// Signed is its last good signature, and By tells who made it. Both are zero if the service
	// never signed.
	Signed ledger.TxID
	By     Voucher
	// Own is the last signature by the service itself, zero if there is none.
	Own ledger.TxID
}

// resolveAlteredService finds out which service signs here if the entry that named it was altered:
// the one that it names now, or the one that the auditor trusts.
func (c *checker) resolveAlteredService(s *signedRoot) {
	service := &c.service
	if !service.certAltered || service.cert == nil || c.trusted == nil || s.cose == nil {
		return
	}
	service.certAltered = false
	if s.verifyServiceSignature(c.verifiers.Of(publicKey(service.cert))) != nil &&
		s.verifyServiceSignature(c.verifiers.Of(publicKey(c.trusted))) == nil {
		service.cert, service.certPEM = c.trusted, string(keys.CertPEM(c.trusted.Raw))
	}
}

// verifySigners checks the signatures of a signature transaction and returns who vouches for it.
func (c *checker) verifySigners(e *ledger.Entry, s *signedRoot) Voucher {
	if s.ServiceOnly {
		return c.verifyServiceOnly(s)
	}
	by := noVoucher
	if c.checkNodeSignatureRow(e, s) {
		by = c.verifyNodeSigner(s)
	}
	switch byService, valid := c.checkCOSESignature(s); {
	case !valid || by == noVoucher:
		return noVoucher
	case byService:
		return ByService
	default:
		return by
	}
}

// verifyServiceOnly checks a signature transaction that no node signed.
func (c *checker) verifyServiceOnly(s *signedRoot) Voucher {
	if byService, _ := c.checkCOSESignature(s); byService {
		return ByService
	}
	if c.service.cert == nil && c.partial {
		c.reportOddOnce(Signer,
			"signed by a service whose certificate is not at hand; later signatures cover it")
	}
	return noVoucher
}

// recordPartSignature records a verified signature in the current part.
func (c *checker) recordPartSignature(by Voucher) {
	p := c.currentPart()
	if p.Signed.IsZero() && c.partService != nil {
		c.signedServices = append(c.signedServices, c.partService)
	}
	p.Signed, p.By = c.id, by
	if by == ByService {
		p.Own = c.id
	}
}

// currentPart returns the part that is being read. It ends where the service changes.
func (c *checker) currentPart() *Part {
	parts := &c.report.Parts
	if cert := c.currentServiceCert(); len(*parts) == 0 || cert != c.partService &&
		!sameKey(cert, c.partService) {
		p := Part{First: c.id}
		if len(*parts) == 0 {
			p.First = c.report.First
		}
		if cert != nil {
			p.KeyID = keys.CertKeyID(cert)
		}
		*parts, c.partService = append(*parts, p), cert
	}
	return &(*parts)[len(*parts)-1]
}

func sameKey(a, b *x509.Certificate) bool {
	return a != nil && b != nil && bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// currentServiceCert returns the certificate of the service that writes here, if it is known.
func (c *checker) currentServiceCert() *x509.Certificate {
	if c.service.cert == nil && (c.partial || c.stateIncomplete) {
		return c.trusted
	}
	return c.service.cert
}

// verifyNodeSigner checks the signing node and its signature over the root.
func (c *checker) verifyNodeSigner(s *signedRoot) Voucher {
	n := s.Node
	if c.partial || c.stateIncomplete {
		c.adoptEndorsedNode(n)
	}
	node := c.nodes[n.NodeID]
	switch {
	case node == nil && c.service.cert == nil && c.partial:
		c.reportOddOnce(Signer, missingServiceCertText)
		return noVoucher
	case node == nil || node.removed:
		c.reportInvalid(Signer, "signed by node %.64q, which is not part of the service", n.NodeID)
		return noVoucher
	case node.status != statusTrusted && node.status != statusRetired:
		c.reportInvalid(Signer, "signed by node %s, which is %s", n.NodeID, node.status)
		return noVoucher
	}
	if err := c.loadSignerCert(s, node); err != nil {
		c.reportInvalid(Signer, "%v", err)
		return noVoucher
	}
	if !s.isSignedByNode(c.verifiers.Of(publicKey(c.signer.cert))) {
		c.reportInvalid(Signature, "the signature of node %s over root %s does not verify",
			n.NodeID, n.Root.Hex())
		return noVoucher
	}
	switch {
	case c.signer.endorsed:
		return ByNode
	case c.signer.certPEM == node.legacyCert:
		return ByNamedNode
	}
	c.reportInvalid(Signer, "signed by node %s, whose certificate is not by the service in force",
		n.NodeID)
	return noVoucher
}

// adoptEndorsedNode registers a node that the audited files do not fully describe, because the
// ledger's beginning is missing or an entry is damaged. The service must have signed the
// certificate.
func (c *checker) adoptEndorsedNode(n *receipt.NodeSignature) {
	known := c.nodes[n.NodeID]
	if known != nil && known.status != "" && known.hasCert(n.Cert) || c.parseEndorsedCert(n) == nil {
		return
	}
	node := c.ensureNode(n.NodeID)
	if node.status == "" {
		node.status, node.everTrusted = statusTrusted, true
	}
	if !node.hasCert(n.Cert) { // it is older than the known ones
		node.certs = slices.Insert(node.certs, 0, trimPEM(n.Cert))
	}
}

// missingServiceCertText is the finding for signatures before a partial ledger names its service.
const missingServiceCertText = "signed by a node of a service whose certificate is not at hand; later signatures cover it"

// signerCert is the certificate of the node that signed last, and whether the current service
// signed it. It is cached because one node makes nearly all signatures in a row.
type signerCert struct {
	certPEM  string
	cert     *x509.Certificate
	service  *x509.Certificate
	endorsed bool
}

// loadSignerCert sets c.signer to the certificate to verify with. It is the one in the row, which
// must be one that the service gave the node. In the oldest ledgers it is the node's own.
func (c *checker) loadSignerCert(s *signedRoot, node *nodeState) error {
	n := s.Node
	text := trimPEM(n.Cert)
	switch {
	case text == "":
		if text = node.newestCert(); text == "" {
			return fmt.Errorf("the ledger has no certificate of node %s", n.NodeID)
		}
	case node.hasCert(text):
	case c.isUnrecordedRenewal(n, node):
		s.hasUncoveredBytes = true
		c.reportOddOnce(Signer, unrecordedRenewalText)
	default:
		return fmt.Errorf("the certificate in the signature is not one that the ledger gave node %s", n.NodeID)
	}
	service := c.currentServiceCert()
	if c.signer.cert != nil && c.signer.certPEM == text && c.signer.service == service {
		return nil
	}
	cert, err := keys.ParseCertPEM([]byte(text))
	if err == nil {
		_, err = keys.CertKey(cert)
	}
	if err != nil {
		return fmt.Errorf("the certificate of node %s: %w", n.NodeID, err)
	}
	c.signer = signerCert{
		certPEM: text, cert: cert, service: service,
		endorsed: service != nil && cert.CheckSignatureFrom(service) == nil,
	}
	return nil
}

const unrecordedRenewalText = "the service signed the node's certificate, but the ledger does not have it yet: a renewal overtook the signature"

// isUnrecordedRenewal reports whether a signature has a further certificate of its node by the
// service. Released nodes sign with a renewal that follows the signature, or that an election
// undoes. A recorded certificate in other bytes is damage.
func (c *checker) isUnrecordedRenewal(n *receipt.NodeSignature, node *nodeState) bool {
	cert := c.parseEndorsedCert(n)
	return cert != nil && len(node.certs) > 0 &&
		!slices.ContainsFunc(node.certs, func(text string) bool {
			known, err := keys.ParseCertPEM([]byte(text))
			return err == nil && bytes.Equal(known.RawTBSCertificate, cert.RawTBSCertificate)
		})
}

// parseEndorsedCert returns the certificate in a signature if it is for the key of the node, and
// signed by the service. Otherwise it returns nil.
func (c *checker) parseEndorsedCert(n *receipt.NodeSignature) *x509.Certificate {
	service := c.currentServiceCert()
	cert, err := keys.ParseCertPEM([]byte(n.Cert))
	if service == nil || err != nil || keys.CertKeyID(cert) != n.NodeID ||
		cert.CheckSignatureFrom(service) != nil {
		return nil
	}
	return cert
}

// checkCOSESignature checks the service's own signature. A transaction may be valid without one.
func (c *checker) checkCOSESignature(s *signedRoot) (byService, valid bool) {
	if s.COSE == nil {
		if !c.currentPart().Own.IsZero() {
			c.reportOddOnce(Signature,
				"the service stopped adding its own signature here: until it signs again, a node alone vouches for what follows")
		}
		return false, true
	}
	c.report.COSESignatures++
	r := s.cose
	if s.coseErr != nil {
		c.reportInvalid(Form, "%v", s.coseErr)
		return false, false
	}
	service := c.currentServiceCert()
	exact := r.HasKnownEncoding(s.COSE)
	switch {
	case !exact && r.HasProofs():
		c.reportInvalid(Form,
			"its COSE signature is not written as a service writes it: it is a receipt")
	case r.TxID != c.id:
		c.reportInvalid(Signature, "its COSE signature says it is of %v", r.TxID)
	case service != nil:
		valid = c.verifyCOSESignature(s, publicKey(service))
	case !c.partial:
		c.reportInvalid(Signer, "a COSE signature before the ledger names its service")
	}
	if valid && !exact {
		s.hasUncoveredBytes = true
		c.reportUnusualEncoding("its COSE signature")
	}
	return valid, valid
}

func (c *checker) verifyCOSESignature(s *signedRoot, service *ecdsa.PublicKey) bool {
	key := c.verifiers.Of(service)
	err := s.verifyServiceSignature(key)
	// else a service before the trusted one may have signed
	if err != nil && c.service.cert != nil {
		kind := Signer
		if s.cose.Kid == key.ID() {
			kind = Signature
		}
		c.reportInvalid(kind, "its COSE signature over root %s: %v", s.Node.Root.Hex(), err)
	}
	return err == nil
}

// checkOwnership compares the last signer with the service that the auditor trusts.
func (c *checker) checkOwnership(nodesSuffice bool) {
	if c.lastSignature == nil {
		c.checkCertified()
		return // finishReport reported that nothing is signed
	}
	c.report.SignedBy = c.lastSignature.by
	c.report.markProven(c.lastSignature)
	if !c.checkCertified() {
		return
	}
	if c.trusted == nil {
		c.report.addFinding(Finding{
			Kind: Owner, File: c.pos.file.name,
			Text: "no service certificate was given: the ledger is only checked against itself",
		})
		return
	}
	l := ownershipClaim{
		by: c.lastSignature.by, signer: c.lastSignature.service, lastNamed: c.service.cert,
		lastServiceSigned: c.currentPart().Own,
	}
	if severity, text := l.checkAgainst(c.trusted, nodesSuffice); text != "" {
		c.report.limitToTrustedService(l, c.trusted)
		f := Finding{Severity: severity, Kind: Owner, TxID: c.lastSignature.id, Text: text}
		if c.lastSignature.pos.file != nil { // else it is in a part that an earlier audit read
			f.File, f.Offset = c.lastSignature.pos.file.name, c.lastSignature.pos.offset
		}
		c.report.addFinding(f)
	}
}

// ownershipClaim describes a ledger's last verified signature, which decides whose ledger it is.
type ownershipClaim struct {
	by                Voucher
	signer            *x509.Certificate // the service at that time
	lastNamed         *x509.Certificate // the service that the ledger names last
	lastServiceSigned ledger.TxID       // the last signature by that service itself
}

// checkAgainst returns why the ledger is not proven to be of the trusted service, or "".
func (l ownershipClaim) checkAgainst(trusted *x509.Certificate,
	nodesSuffice bool) (Severity, string) {
	want := keys.CertKeyID(trusted)
	switch {
	case l.signer == nil:
		return Invalid, "the ledger names no service"
	case !sameKey(l.signer, trusted) && sameKey(l.lastNamed, trusted):
		return Unproven,
			fmt.Sprintf("service %s, whose certificate was given, has signed nothing yet: service %s, which it says it follows, signed last. Audit with that one's certificate", want, keys.CertKeyID(l.signer))
	case !sameKey(l.signer, trusted):
		return Invalid,
			fmt.Sprintf("the ledger is of service %s, the certificate given is of service %s; after a recovery, give the newest certificate or ca_cert.pem",
				keys.CertKeyID(l.signer), want)
	case l.by == ByNamedNode:
		return Unproven,
			"nothing shows that the node which signed last is one of the service: CCF 1 kept no proof of that on the ledger, and anybody could have written this one"
	case l.by == ByNode && !nodesSuffice && !l.lastServiceSigned.IsZero():
		return Unproven,
			fmt.Sprintf("the service itself signed up to %v only: a node alone signed what follows, and anybody with that node's key could have written it", l.lastServiceSigned)
	case l.by == ByNode && !nodesSuffice:
		return Unproven,
			"a node alone signed last, and not the service itself, as in CCF before 6: anybody with that node's key could have written this"
	}
	return Odd, ""
}
