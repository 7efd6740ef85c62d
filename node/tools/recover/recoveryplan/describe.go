package recoveryplan

import (
	"encoding/json"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// Service is the service that a copy names at its last signature.
type Service struct {
	Subject     string `json:"subject"`
	Certificate string `json:"certificate"` // PEM, for the proposal to open the service
	Fingerprint string `json:"fingerprint"` // SHA-256 of the certificate
	KeyID       string `json:"key_id"`
	Status      string `json:"status"`
	Created     string `json:"created,omitempty"`
	Recoveries  uint64 `json:"recoveries"`
	// Other is true if the operator named another service.
	Other bool `json:"other"`
}

// Shares says which recovery shares open the private state of a copy.
type Shares struct {
	Threshold int      `json:"threshold"`
	Holders   []Holder `json:"holders"`
}

// Holder is a member with a recovery share.
type Holder struct {
	MemberID string          `json:"member_id"`
	Owner    bool            `json:"owner"` // an owner's share alone is enough
	Data     json.RawMessage `json:"member_data,omitempty"`
}

// Participants counts the holders whose share alone is not enough.
func (s *Shares) Participants() (n int) {
	for _, h := range s.Holders {
		if !h.Owner {
			n++
		}
	}
	return n
}

// describeService reads what the copy says about its service.
func (c *Copy) describeService(state *kv.Store, o *Options) error {
	tx := state.Begin()
	defer tx.Release()
	c.findModels(tx, o)
	c.Keyring = readKeyring(tx)
	info, ok, err := tables.Service.Get(tx)
	if err != nil || !ok {
		return err
	}
	cert, err := keys.ParseCertPEM([]byte(info.Cert))
	if err != nil {
		return nil // this is the reason why the copy is not usable
	}
	c.Service = &Service{
		Subject: cert.Subject.String(), Certificate: info.Cert, Fingerprint: keys.CertID(cert.Raw),
		KeyID:  keys.CertKeyID(cert),
		Status: string(info.Status), Created: info.CurrentServiceCreateTxID,
		Other: o.namesOther(state, cert),
	}
	if info.RecoveryCount != nil {
		c.Service.Recoveries = *info.RecoveryCount
	}
	return c.describeShares(tx)
}

func (c *Copy) describeShares(tx *kv.Tx) error {
	row, ok, err := tables.Shares.Get(tx)
	if err != nil || !ok {
		return err
	}
	config, _, err := tables.Config.Get(tx)
	if err != nil {
		return err
	}
	c.Shares = &Shares{Threshold: int(config.RecoveryThreshold), Holders: []Holder{}}
	return tables.Members.Each(tx, func(id string, m tables.MemberInfo) bool {
		if row.EncryptedShares[id] != nil {
			c.Shares.Holders = append(c.Shares.Holders,
				Holder{id, m.EffectiveRole(true) == tables.Owner, json.RawMessage(m.MemberData)})
		}
		return true
	})
}
