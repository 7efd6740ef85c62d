package app

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/hex"

	"concordat/ledger/keys"
)

// The service's tables, as far as applications are told of them.
var (
	serviceTable      = NewMap("public:ccf.gov.service.info", Uint64, JSONOf[struct{ Cert string }]())
	constitutionTable = NewMap("public:ccf.gov.constitution", Uint64, JSONOf[string]())
	memberCertsTable  = NewMap("public:ccf.gov.members.certs", String, String)
	nodesTable        = NewMap("public:ccf.gov.nodes.info", String, JSONOf[nodeRow]())
)

type nodeRow struct {
	Status string
	Quote  struct {
		Format string
		Quote  []byte
	} `json:"quote_info"`
	CodeDigest string `json:"code_digest"`
}

// NodeID returns the id of the node that runs the handler.
func (c *Ctx) NodeID() string { return c.host.NodeID }

// ServiceKey is a key by which the service signs, or signed, its ledger and its COSE receipts.
type ServiceKey struct {
	ID  string // the SHA-256 of DER in hex: the kid of receipts
	DER []byte // a SubjectPublicKeyInfo
	Key *ecdsa.PublicKey
}

// ServiceKeys returns the key of the service, then those from before each recovery, newest first.
func (c *Ctx) ServiceKeys() ([]ServiceKey, error) {
	ders, err := c.host.ServiceKeys()
	if err != nil {
		return nil, errf("the keys of the service: %w", err)
	}
	list := make([]ServiceKey, len(ders))
	for i, der := range ders {
		key, err := keys.ParseSPKI(der)
		if err != nil {
			return nil, errf("the keys of the service: %w", err)
		}
		id := sha256.Sum256(der)
		list[i] = ServiceKey{ID: hex.EncodeToString(id[:]), DER: der, Key: key}
	}
	return list, nil
}

// ServiceCertificate returns the certificate of the service, in PEM.
func (c *Ctx) ServiceCertificate() (string, error) {
	row, _, err := serviceTable.Get(c, 0)
	return row.Cert, err
}

// Constitution returns the text of the constitution.
func (c *Ctx) Constitution() (string, error) {
	text, _, err := constitutionTable.Get(c, 0)
	return text, err
}

// Member is a member of the consortium.
type Member struct {
	ID          string
	Certificate string // in PEM
}

// Members returns the members, in the order of their ids.
func (c *Ctx) Members() (list []Member, err error) {
	err = memberCertsTable.Each(c, func(id, cert string) bool {
		list = append(list, Member{ID: id, Certificate: cert})
		return true
	})
	return list, err
}

// Node is a node of the service, with the evidence by which it joined.
type Node struct {
	ID          string
	QuoteFormat string // as in GET /node/quotes
	Quote       []byte
	CodeDigest  string // in hex; on SGX it is MRENCLAVE
}

// Nodes returns the trusted nodes, in the order of their ids.
func (c *Ctx) Nodes() (list []Node, err error) {
	err = nodesTable.Each(c, func(id string, row nodeRow) bool {
		if row.Status == "Trusted" {
			list = append(list, Node{id, row.Quote.Format, row.Quote.Quote, row.CodeDigest})
		}
		return true
	})
	return list, err
}
