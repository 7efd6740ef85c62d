package witness

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json"
	"slices"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// MaxMessage bounds a member's signed message about a root or a loss.
const MaxMessage = 1 << 10

// Seal is a member's signature. The message has the form of governance requests, so that vaults
// sign it as they sign ballots, and a type of its own, so that it is never taken for one.
type Seal struct {
	Cert    string `json:"cert"`
	Message []byte `json:"message"`
	// NamedBy is set if Cert is that of the member's follower. It is the member's message of type
	// cose.TypeFollowerKey, and counts only for a root and its checkpoints.
	NamedBy *Seal `json:"named_by,omitempty"`
}

// verifyPayload checks that the signature is over this payload, and returns the signer's id.
func (s *Seal) verifyPayload(kind string, payload []byte) (signer string, err error) {
	signer, m, err := s.verifyMessage(MaxMessage)
	if err != nil {
		return "", err
	}
	if m.Type != kind || !bytes.Equal(m.Payload, payload) {
		return "", invalidError("the member signed something else")
	}
	return signer, nil
}

// verifyMessage checks the signature, and returns the signer's id and what it signed.
func (s *Seal) verifyMessage(maxBytes int) (signer string, m *cose.Request, err error) {
	cert, key, err := parseCertAndKey(s.Cert)
	if err != nil {
		return "", nil, invalidError("the member's certificate: %v", err)
	}
	if len(s.Message) > maxBytes {
		return "", nil, invalidError("the member's signature is too long")
	}
	m, err = cose.ParseGov(s.Message)
	if err == nil {
		err = m.Verify(key)
	}
	if err != nil {
		return "", nil, invalidError("the member's signature: %v", err)
	}
	if m.Kid != keys.CertID(cert.Raw) {
		return "", nil, invalidError("the member signed something else")
	}
	return m.Kid, m, nil
}

func parseCertAndKey(text string) (*x509.Certificate, *ecdsa.PublicKey, error) {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return nil, nil, err
	}
	key, err := keys.CertKey(cert)
	return cert, key, err
}

// Statement is what a member signs about a root.
type Statement struct {
	Root    string `json:"root"`    // in hex
	Service string `json:"service"` // id of the key that signed
	TxID    string `json:"transaction_id"`
}

// Statement returns what a member signs about this root.
func (r *Root) Statement() Statement { return Statement{r.Digest.Hex(), r.Service, r.ID.String()} }

// Marshal returns the payload of the member's message.
func (s Statement) Marshal() []byte {
	text, _ := json.Marshal(s) // texts cannot fail
	return text
}

// ParseStatement reads a payload, which must be exactly as Marshal writes it.
func ParseStatement(payload []byte) (s Statement, id ledger.TxID, err error) {
	if len(payload) <= MaxMessage && json.Unmarshal(payload, &s) == nil &&
		bytes.Equal(s.Marshal(), payload) {
		if id, err = ledger.ParseTxID(s.TxID); err == nil {
			return s, id, nil
		}
	}
	return s, id, invalidError(`want {"root":…,"service":…,"transaction_id":…} without blanks`)
}

// Terms say which loss a member accepts: service Service goes on without the transactions of
// service Of from seqno From on. The member had seen them up to To.
type Terms struct {
	At uint64 `json:"at"` // seconds since the epoch, by the member's clock
	// Earlier are the services before Of that signed lost transactions too, the newest first.
	Earlier []Reign      `json:"earlier,omitempty"`
	From    ledger.Seqno `json:"from"`
	Of      string       `json:"of"`
	Service string       `json:"service"`
	To      ledger.Seqno `json:"to"`
}

// Reign is a service, and the last transaction that it signed before it was recovered.
type Reign struct {
	Of string       `json:"of"`
	To ledger.Seqno `json:"to"`
}

// maxEarlier bounds Terms.Earlier, so that they fit into a member's message.
const maxEarlier = 4

// Services returns the ids of the services whose transactions are lost.
func (t Terms) Services() []string {
	ids := []string{t.Of}
	for _, r := range t.Earlier {
		ids = append(ids, r.Of)
	}
	return ids
}

// Marshal returns the payload of the member's message.
func (t Terms) Marshal() []byte {
	text, _ := json.Marshal(t) // texts and numbers cannot fail
	return text
}

// Loss is a member's decision to go on without transactions.
type Loss struct {
	Terms
	Member    string // id of the member, "" if none signed
	signature *Seal
}

// lossFile is a Loss as JSON.
type lossFile struct {
	Terms  Terms `json:"terms"`
	Member *Seal `json:"member,omitempty"`
}

// NewLoss returns a loss. Without a signature it counts only for the organisation that keeps it.
func NewLoss(t Terms, s *Seal) (l *Loss, err error) {
	if t.From == 0 || t.From > t.To || t.Of == "" || len(t.Earlier) > maxEarlier ||
		slices.Contains(t.Services(), t.Service) {
		return nil, invalidError("the loss names no transactions, or no other service")
	}
	l = &Loss{Terms: t, signature: s}
	if s != nil {
		l.Member, err = s.verifyPayload(cose.TypeLoss, t.Marshal())
	}
	return l, err
}

// ParseLoss reads a loss, and checks its signature.
func ParseLoss(text []byte) (*Loss, error) { return parseFile[Loss](text) }

// Marshal returns the content of a loss's file.
func (l *Loss) Marshal() []byte { return encodeFile(l) }

// MarshalJSON implements json.Marshaler.
func (l *Loss) MarshalJSON() ([]byte, error) { return json.Marshal(lossFile{l.Terms, l.signature}) }

// UnmarshalJSON implements json.Unmarshaler, with all checks.
func (l *Loss) UnmarshalJSON(text []byte) error {
	var f lossFile
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	checked, err := NewLoss(f.Terms, f.Member)
	if err == nil {
		*l = *checked
	}
	return err
}

// maxClockSkewSeconds is by how many seconds the clock of a primary may be ahead of a member's.
const maxClockSkewSeconds = 600

// dropsRoot reports whether a root is among what was lost. Others may have seen a little more than
// the member who accepted. But a root that was signed later is of a service that still lives.
func (l *Loss) dropsRoot(r *Root) bool {
	within := func(e Reign) bool { return r.Service == e.Of && r.ID.Seqno <= e.To }
	return r.ID.Seqno >= l.From && (slices.ContainsFunc(l.Earlier, within) || r.Service == l.Of &&
		(r.ID.Seqno <= l.To || r.SignedAt <= l.At || r.SignedAt-l.At <= maxClockSkewSeconds))
}
