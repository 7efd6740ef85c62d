package membership

import (
	"crypto/hpke"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// A service gives its private key and the ledger secrets to a new node. They are worth more than
// the connection that carries them: somebody who records the connection and breaks it in twenty
// years could read the whole ledger. So they are sealed once more, by HPKE (RFC 9180) with X-Wing,
// which is safe as long as one of X25519 and ML-KEM-768 is.
//
// The joining node makes a key for this one request and signs it with its own key, which its
// evidence is about. A node that offers no such key, like CCF's, gets the response in CCF's form. A
// service of CCF ignores the offer.

// Handover is the private half of a joining node's offer.
type Handover struct {
	key   hpke.PrivateKey
	offer keyOffer
}

// keyOffer is the public half, as the request has it.
type keyOffer struct {
	Key       []byte `json:"key"`       // X-Wing
	Signature []byte `json:"signature"` // by the node's key: ECDSA, DER, over digest
}

// offerName is the member of the request that has the offer.
const offerName = "concordat_handover"

// maxSignature bounds an ECDSA signature in DER, in bytes.
const maxSignature = 160

// NewHandover makes the key for a request of this node.
func NewHandover(random io.Reader, node *keys.PrivateKey) (*Handover, error) {
	key, err := hpke.MLKEM768X25519().GenerateKey()
	if err != nil {
		return nil, fmt.Errorf("a key for the secrets of the service: %w", err)
	}
	public := key.PublicKey().Bytes()
	signature, err := node.SignDigestDER(random, offerDigest(public))
	if err != nil {
		return nil, fmt.Errorf("a key for the secrets of the service: %w", err)
	}
	return &Handover{key, keyOffer{public, signature}}, nil
}

// offerDigest returns a digest that cannot be a Merkle root, which the same key signs too: a root
// is the digest of 64 bytes, and this one is of more.
func offerDigest(public []byte) []byte {
	sum := sha256.Sum256(append([]byte("concordat/handover/v1\x00"), public...))
	return sum[:]
}

// handoverInfo binds what is sealed to the service and to the node.
func handoverInfo(service, node string) []byte {
	return []byte("concordat/ledger-secret/v1\x00" + service + "\x00" + node)
}

// verifyKey returns the offered key, if the node with this certificate signed the offer.
func (o *keyOffer) verifyKey(cert *x509.Certificate) (hpke.PublicKey, error) {
	node, err := keys.CertKey(cert)
	if err != nil || !keys.VerifyDigestDER(node, offerDigest(o.Key), o.Signature) {
		return nil, newRefusal(BadKey, "The key in %s is not signed by the joining node.",
			offerName)
	}
	key, err := hpke.MLKEM768X25519().NewPublicKey(o.Key)
	if err != nil {
		return nil, newRefusal(BadKey, "The key in %s is no X-Wing key.", offerName)
	}
	return key, nil
}

// checkPostQuantum refuses, under the rule set_post_quantum, a node that would get secrets under
// RSA or a curve alone: in the response, or by a later rekey.
func (r *Request) checkPostQuantum(tx *kv.Tx) error {
	if !tx.Map(tables.PostQuantumTable).Has(tables.Z8) {
		return nil
	}
	_, err := keys.ParseHybridRecipientPEM([]byte(r.Info.EncryptionPubKey))
	if err != nil || r.offer == nil {
		return newRefusal(BadKey, "This service gives its secrets only to hybrid keys (set_post_quantum), and the joining node has none: start a node of Concordat.")
	}
	return nil
}

// Encode does the same as the function Encode, and adds the offer to the request, and the
// operator's warrant if there is one.
func (h *Handover) Encode(info *tables.NodeInfo, startup *ledger.Seqno,
	w *Warrant) ([]byte, error) {
	return encodeRequest(info, startup, &h.offer, w)
}

// ParseResponse parses the response of a service to this node, sealed or not.
func (h *Handover) ParseResponse(body []byte, service, node string) (*Response, error) {
	return parseResponse(body, func(sealed []byte) ([]byte, error) {
		return h.openSealed(service, node, sealed)
	})
}

func (h *Handover) openSealed(service, node string, sealed []byte) ([]byte, error) {
	secret, err := hpke.Open(h.key, hpke.HKDFSHA256(), hpke.AES256GCM(),
		handoverInfo(service, node), sealed)
	if err != nil {
		return nil, errors.New("the secrets in it are sealed for another node or by another service")
	}
	return secret, nil
}

// Format keeps the key out of every message.
func (h *Handover) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, keys.Redacted) }

// EncodeFor writes the response to a request, and seals it if the node asked for that.
func (a *Response) EncodeFor(req *Request, cert *x509.Certificate) ([]byte, error) {
	if req.offer == nil {
		return a.Encode()
	}
	key, err := req.offer.verifyKey(cert)
	if err != nil {
		return nil, err
	}
	if a.Network == nil {
		return a.Encode()
	}
	w, err := a.toWire()
	if err != nil {
		return nil, err
	}
	secret, err := jsondoc.Marshal(w.Network)
	if err != nil {
		return nil, errors.New("what a new node gets cannot be encoded")
	}
	w.Network = nil
	info := handoverInfo(a.Network.ServiceKey.ID(), keys.CertKeyID(cert))
	if w.Sealed, err = hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES256GCM(), info,
		secret); err != nil {
		return nil, errors.New("what a new node gets cannot be sealed")
	}
	return jsondoc.Marshal(w)
}

// unsealNetwork puts the sealed content into its place in a plain response.
func (w *wireResponse) unsealNetwork(open func([]byte) ([]byte, error)) error {
	if len(w.Sealed) == 0 {
		return nil
	}
	if open == nil || w.Network != nil {
		return badResponse("it has sealed secrets that nobody asked for")
	}
	secret, err := open(w.Sealed)
	if err != nil {
		return badResponse(err.Error())
	}
	w.Network = &wireNetwork{}
	if jsondoc.Unmarshal(secret, w.Network) != nil {
		return badResponse("what was sealed in it is not the JSON of a service's secrets")
	}
	return nil
}
