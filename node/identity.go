package node

import (
	"crypto/elliptic"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"time"

	"concordat/consensus"
	"concordat/governance/certs"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
	"concordat/node/host/config"
)

// nodeIdentity has the keys and certificates that a node makes for itself when it starts, and those
// of the service, which it makes or gets. It is only in memory and ends with the process. Only the
// certificates are written to files.
type nodeIdentity struct {
	node             *keys.PrivateKey
	encryption       *keys.EncryptionKey
	selfSigned       []byte // PEM, valid from start
	csr              []byte // PEM
	evidence         *attest.Evidence
	claims           *attest.Claims   // what other nodes will read in the evidence
	clientExtensions []pkix.Extension // evidence in self-signed certificates, for clients
	// handover opens what a service hands to this node when it joins.
	handover *membership.Handover

	// service is nil until this node has founded or joined one.
	service *serviceIdentity
}

// setServiceIdentity has the keys and certificate that all nodes of a service share, and the
// certificate that the service gave this node.
type serviceIdentity struct {
	key      *keys.PrivateKey
	cert     []byte // PEM
	endorsed []byte // PEM: the node's certificate under the service's
	cose     config.COSE
}

// serviceIssuer returns the present service as the issuer of certificates.
func (id *nodeIdentity) serviceIssuer() (keys.Issuer, error) {
	cert, err := keys.ParseCertPEM(id.service.cert)
	return keys.Issuer{Key: id.service.key, Cert: cert}, err
}

// identityOptions are the parts of the configuration that shape certificates.
type identityOptions struct {
	curve          elliptic.Curve
	nodeSubject    string
	sans           []keys.SAN
	nodeDays       int
	serviceSubject string
	serviceDays    int
	cose           config.COSE // issuer and subject in the service's signatures
}

// newIdentity makes the keys and certificates of a node.
func newIdentity(random io.Reader, now time.Time, o identityOptions,
	platform attest.Provider) (*nodeIdentity, error) {
	id := &nodeIdentity{}
	if err := id.makeNode(random, now, o, platform); err != nil {
		return nil, fmt.Errorf("making the node's identity: %w", err)
	}
	return id, nil
}

func (id *nodeIdentity) makeNode(random io.Reader, now time.Time, o identityOptions,
	platform attest.Provider) (err error) {
	if id.node, err = keys.Generate(o.curve, random); err != nil {
		return err
	}
	if id.encryption, err = keys.GenerateNodeKey(random); err != nil {
		return err
	}
	if id.csr, err = keys.NodeCSR(random, id.node, o.nodeSubject, o.sans); err != nil {
		return err
	}
	if id.handover, err = membership.NewHandover(random, id.node); err != nil {
		return err
	}
	if id.evidence, err = platform.Attest(attest.BindKey(id.node.SPKI())); err != nil {
		return err
	}
	if id.clientExtensions, err = attest.ClientExtensions(platform, id.evidence,
		id.node.SPKI()); err != nil {
		return err
	}
	id.selfSigned, err = keys.NodeSelfCert(random, id.node, o.nodeSubject, o.sans,
		certs.NewValidity(now, o.nodeDays), id.clientExtensions...)
	return err
}

func (id *nodeIdentity) makeService(random io.Reader, now time.Time,
	o identityOptions) (s *serviceIdentity, err error) {
	s = &serviceIdentity{cose: o.cose}
	if s.key, err = keys.Generate(o.curve, random); err != nil {
		return nil, err
	}
	if s.cert, err = keys.ServiceCert(random, s.key, o.serviceSubject,
		certs.NewValidity(now, o.serviceDays)); err != nil {
		return nil, err
	}
	cert, err := keys.ParseCertPEM(s.cert)
	if err != nil {
		return nil, err
	}
	issuer := keys.Issuer{Key: s.key, Cert: cert}
	s.endorsed, err = keys.EndorseNode(random, id.csr, issuer, certs.NewValidity(now, o.nodeDays))
	return s, err
}

// rootSigner signs roots with the node's and the service's key. Its signatures carry the newest
// certificate that the ledger has before them.
type rootSigner struct {
	random   io.Reader
	now      func() time.Time
	node     *keys.PrivateKey
	nodeID   string
	service  *keys.PrivateKey
	cose     membership.COSESignatures
	endorsed certHistory
}

// SignNode implements consensus.Signer: the root itself is the digest.
func (s *rootSigner) SignNode(root ledger.Digest, id ledger.TxID) (consensus.NodeSignature, error) {
	der, err := s.node.SignDigestDER(s.random, root[:])
	if err != nil {
		return consensus.NodeSignature{}, err
	}
	cert := s.endorsed.before(id.Seqno)
	return consensus.NodeSignature{NodeID: s.nodeID, CertPEM: cert, DER: der}, nil
}

// SignService implements consensus.Signer.
func (s *rootSigner) SignService(root ledger.Digest, id ledger.TxID) ([]byte, error) {
	return s.cose.Sign(s.random, s.service, s.now(), id, root)
}
