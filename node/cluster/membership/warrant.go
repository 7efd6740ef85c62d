package membership

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"concordat/governance/tables"
	"concordat/ledger/keys"
)

// Evidence tells what code a node runs, not whose node it is. So an operator signs for it, and the
// row of the node names the operator. With that, a node can take the seat of a dead one of the same
// operator, see Replacer.

// Operator signs for the nodes that it runs.
type Operator struct {
	ID          string // of the certificate, as members know it
	certificate string // PEM
	key         *keys.PrivateKey
}

// ParseOperator reads an operator's certificate and key, both PEM.
func ParseOperator(certificate, key []byte) (*Operator, error) {
	cert, err := keys.ParseCertPEM(certificate)
	if err != nil {
		return nil, fmt.Errorf("the operator's certificate: %w", err)
	}
	private, err := keys.ParsePrivateKeyPEM(key)
	if err != nil {
		return nil, fmt.Errorf("the operator's key: %w", err)
	}
	if private.ID() != keys.CertKeyID(cert) {
		return nil, errors.New("the operator's key is not that of the certificate: name the two files of one `concordat keygen`")
	}
	return &Operator{keys.CertID(cert.Raw), string(certificate), private}, nil
}

// Warrant is an operator's signature for one node. It needs no date, because the node's key lives
// as long as its process.
type Warrant struct {
	Certificate string `json:"certificate"` // PEM, the operator's
	Signature   []byte `json:"signature"`   // ECDSA, DER, over warrantDigest
}

// warrantName is the member of the request that has the warrant.
const warrantName = "concordat_operator"

// warrantDigest binds a warrant to the service, to the node and to its host.
func warrantDigest(service, node, host string) []byte {
	sum := sha256.Sum256([]byte("concordat/operator/v1\x00" + service + "\x00" +
		node + "\x00" + host))
	return sum[:]
}

// Sign returns a warrant for a node of a service. Both are named by the ids of their keys. A nil
// operator signs nothing.
func (o *Operator) Sign(random io.Reader, service, node string,
	info *tables.NodeInfo) (*Warrant, error) {
	if o == nil {
		return nil, nil
	}
	host, _ := info.Seat()
	signature, err := o.key.SignDigestDER(random, warrantDigest(service, node, host))
	return &Warrant{o.certificate, signature}, err
}

// parseWarrant reads the operator's signature. CCF's nodes send none.
func (r *requestParser) parseWarrant(p jsonField) *Warrant {
	v, ok := p.value.Lookup(warrantName)
	if !ok || v.IsNull() {
		return nil
	}
	at := jsonField{warrantName, v}
	return &Warrant{
		Certificate: r.boundedString(r.requiredField(at, "certificate"), keys.MaxPEM),
		Signature: r.decodeBase64(joinPath(warrantName, "signature"),
			r.boundedString(r.requiredField(at, "signature"), 2*maxSignature)),
	}
}

// verifyWarrant returns the id of the operator who signed for the node, or "".
func (c *joinAttempt) verifyWarrant() (string, error) {
	w := c.req.warrant
	if w == nil {
		return "", nil
	}
	cert, err := keys.ParseCertPEM([]byte(w.Certificate))
	if err != nil {
		return "", newRefusal(BadWarrant, "The operator's certificate cannot be read: %v", err)
	}
	key, err := keys.CertKey(cert)
	host, _ := c.req.Info.Seat()
	if err != nil || !keys.VerifyDigestDER(key, warrantDigest(c.local.Key.ID(), c.id, host),
		w.Signature) {
		return "", newRefusal(BadWarrant, "The operator did not sign for this node at host %s.",
			host)
	}
	return keys.CertID(cert.Raw), nil
}
