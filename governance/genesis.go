package governance

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// GenesisID is the transaction that creates a service. A new service runs in view 2.
var GenesisID = ledger.TxID{View: 2, Seqno: 1}

// FoundingMember is a member of a new service.
type FoundingMember struct {
	Name          string // its source, for messages
	CertPEM       string
	EncryptionKey string // RSA or hybrid public key as PEM, or ""
	Data          jsondoc.Opaque
	Role          tables.RecoveryRole // "" if not stated
}

// Trust lists the code that may join, from the first node's own attestation.
type Trust struct {
	// VirtualMeasurement and VirtualHostData are for the virtual platform.
	VirtualMeasurement, VirtualHostData string
	// CodeID is the measurement of code on SGX or TDX.
	CodeID string
	// SNPMeasurement is left out if UVM endorsements replace it.
	SNPMeasurement string
	// SNPPolicy is the security policy, or "". SNPHostData is its digest.
	SNPHostData, SNPPolicy string
	// UVM maps a DID to its feeds.
	UVM map[string]map[string]tables.UVMFeed
	// TCB maps a CPUID to the lowest accepted version.
	TCB map[string]tables.TCBVersion
	// IntelTCB maps a status of Intel's platforms to what is accepted with it.
	IntelTCB map[string]tables.AcceptedTCB
}

// Genesis is the content of the first entry of a service.
type Genesis struct {
	Members      []FoundingMember
	Constitution string
	Config       tables.ServiceConfig
	ServiceCert  string
	ServiceData  jsondoc.Opaque
	NodeID       string
	Node         tables.NodeInfo
	EndorsedCert string
	Trust        Trust
	// Operators are the ids of the operators' certificates. Each gets a founder's seat. Without
	// any, every node with trusted code can join until the service opens.
	Operators []string
	// FounderSignature is the node's signature over tables.FounderDigest. It is written with the
	// seats.
	FounderSignature []byte
	// Attempt is the row of tables.FoundingAttempt.
	Attempt uint64
	// IsClosed closes the service to strangers from its first entry on.
	IsClosed bool
}

// Check checks the founding configuration without writing anything. Its errors are about the
// operator's configuration.
func (g *Genesis) Check() error {
	if strings.TrimSpace(g.Constitution) == "" {
		return errors.New("a service needs a constitution: none of the constitution files has any text (`concordat gov constitution` prints the default)")
	}
	seen := map[string]bool{}
	for i := range g.Members {
		m := &g.Members[i]
		id, err := m.validate()
		if err != nil {
			return err
		}
		if seen[id] {
			return fmt.Errorf("member %s: another member has the same certificate: name each member once", m.Name)
		}
		seen[id] = true
	}
	if err := g.checkOperators(); err != nil {
		return err
	}
	if g.Config.VerifiableShares && g.isPostQuantum() {
		return fmt.Errorf("all recovery keys are hybrid, and %w", errCommitments)
	}
	_, err := g.effectiveConfig()
	return err
}

// Write checks the founding configuration and writes it.
func (g *Genesis) Write(tx *kv.Tx) error {
	if err := g.Check(); err != nil {
		return err
	}
	for i := range g.Members {
		if err := g.Members[i].writeRows(tx); err != nil {
			return err
		}
	}
	config, err := g.effectiveConfig()
	if err != nil {
		return err
	}
	if err := tables.ConstitutionText.Put(tx, g.Constitution); err != nil {
		return err
	}
	if err := tables.Config.Put(tx, config); err != nil {
		return err
	}
	if g.isPostQuantum() {
		if err := tables.PostQuantum.Put(tx, tables.PostQuantumRule{}); err != nil {
			return err
		}
	}
	if g.IsClosed {
		if err := tables.ClosedService.Put(tx, tables.ClosedServiceRule{}); err != nil {
			return err
		}
	}
	if err := g.writeNode(tx); err != nil {
		return err
	}
	if err := g.writeSeats(tx); err != nil {
		return err
	}
	if g.Attempt > 0 {
		if err := tables.FoundingAttempt.Put(tx, g.Attempt); err != nil {
			return err
		}
	}
	if err := g.Trust.Write(tx); err != nil {
		return err
	}
	return tables.Service.Put(tx, tables.ServiceInfo{
		Cert:                     g.ServiceCert,
		CurrentServiceCreateTxID: GenesisID.String(),
		RecoveryCount:            new(uint64),
		ServiceData:              g.ServiceData,
		Status:                   tables.ServiceOpening,
	})
}

// validate returns the member's id.
func (m *FoundingMember) validate() (string, error) {
	cert, err := keys.ParseCertPEM([]byte(m.CertPEM))
	if err == nil {
		_, err = keys.CertKey(cert)
	}
	if err != nil {
		return "", fmt.Errorf("member %s: certificate: %w: ask the member for the PEM certificate of an EC key (`concordat keygen` makes one)", m.Name, err)
	}
	return keys.CertID(cert.Raw), m.checkRole()
}

func (m *FoundingMember) writeRows(tx *kv.Tx) error {
	id, err := m.validate()
	if err != nil {
		return err
	}
	tables.MemberCerts.Put(tx, id, []byte(m.CertPEM))
	if m.EncryptionKey != "" {
		tables.MemberKeys.Put(tx, id, []byte(m.EncryptionKey))
	}
	info := tables.MemberInfo{
		MemberData: m.Data, RecoveryRole: m.Role, Status: tables.MemberAccepted,
	}
	if err := tables.Members.Put(tx, id, info); err != nil {
		return fmt.Errorf("member %s: data: %w", m.Name, err)
	}
	return tables.MemberAcks.Put(tx, id, tables.MemberAck{})
}

// checkRole returns an error if the role contradicts the presence of an encryption key.
func (m *FoundingMember) checkRole() error {
	if m.EncryptionKey == "" {
		if m.Role != "" && m.Role != tables.NonParticipant {
			return fmt.Errorf("member %s: a recovery role of %s needs an encryption public key: name one, or leave the role out", m.Name, m.Role)
		}
		return nil
	}
	if _, err := keys.ParseRecipientPEM([]byte(m.EncryptionKey)); err != nil {
		return fmt.Errorf("member %s: encryption public key: %w: ask the member for the PEM public key of an RSA or hybrid pair (`concordat keygen --enc-key` makes one)", m.Name, err)
	}
	switch m.Role {
	case "", tables.Participant, tables.Owner:
		return nil
	}
	return fmt.Errorf("member %s: with an encryption public key the recovery role must be Participant or Owner, not %s", m.Name, m.Role)
}

// effectiveConfig returns the configuration with its recovery threshold. The default is all
// participants.
func (g *Genesis) effectiveConfig() (tables.ServiceConfig, error) {
	participants, owners := uint64(0), uint64(0)
	for _, m := range g.Members {
		switch (tables.MemberInfo{RecoveryRole: m.Role}).EffectiveRole(m.EncryptionKey != "") {
		case tables.Participant:
			participants++
		case tables.Owner:
			owners++
		}
	}
	c := g.Config
	maxThreshold := participants
	if participants == 0 && owners > 0 {
		maxThreshold = 1
	}
	if c.RecoveryThreshold > maxThreshold {
		return c, fmt.Errorf("the recovery threshold (%d) cannot be met: the service starts with %d recovery participants and %d recovery owners: lower it, or give more members an encryption public key",
			c.RecoveryThreshold, participants, owners)
	}
	if c.RecoveryThreshold == 0 {
		c.RecoveryThreshold = maxThreshold
	}
	return c, nil
}

func (g *Genesis) writeNode(tx *kv.Tx) error {
	tables.EndorsedCerts.Put(tx, g.NodeID, []byte(g.EndorsedCert))
	return tables.Nodes.Put(tx, g.NodeID, g.Node)
}

// Write adds the trusted code to the tables. Code that is trusted already stays trusted.
func (t *Trust) Write(tx *kv.Tx) error {
	if t.VirtualMeasurement != "" {
		if err := tables.VirtualMeasure.Put(tx, t.VirtualMeasurement,
			tables.AllowedToJoin); err != nil {
			return err
		}
	}
	if t.VirtualHostData != "" {
		tables.VirtualHosts.Put(tx, t.VirtualHostData, tables.Z8)
	}
	if t.CodeID != "" {
		if err := tables.CodeIDs.Put(tx, t.CodeID, tables.AllowedToJoin); err != nil {
			return err
		}
	}
	if t.SNPMeasurement != "" {
		if err := tables.SNPMeasure.Put(tx, t.SNPMeasurement, tables.AllowedToJoin); err != nil {
			return err
		}
	}
	if err := t.writeSNPHost(tx); err != nil {
		return err
	}
	if err := t.writeUVM(tx); err != nil {
		return err
	}
	if err := t.writeTCB(tx); err != nil {
		return err
	}
	for status, with := range t.IntelTCB {
		if err := tables.IntelTCB.Put(tx, status, with); err != nil {
			return err
		}
	}
	return nil
}

func (t *Trust) writeSNPHost(tx *kv.Tx) error {
	if t.SNPHostData == "" {
		return nil
	}
	if digest := sha256.Sum256([]byte(t.SNPPolicy)); t.SNPPolicy != "" &&
		hex.EncodeToString(digest[:]) != t.SNPHostData {
		return errors.New("the security policy is not the one this node's report names as its host data")
	}
	if t.SNPPolicy == "" && tx.Map(tables.NodesSNPHostData).Has([]byte(t.SNPHostData)) {
		return nil // the row may have the policy
	}
	return tables.SNPHosts.Put(tx, t.SNPHostData, t.SNPPolicy)
}

// writeUVM keeps the other feeds of a DID, and the lower of two versions of one feed. A row that
// cannot be read admits no node, and is replaced.
func (t *Trust) writeUVM(tx *kv.Tx) error {
	for did, own := range t.UVM {
		feeds := map[string]tables.UVMFeed{}
		if stored, _, err := tables.SNPUVM.Get(tx, did); err == nil {
			maps.Copy(feeds, stored)
		}
		for name, feed := range own {
			if !feeds[name].Admits(feed.SVN) {
				feeds[name] = feed
			}
		}
		if err := tables.SNPUVM.Put(tx, did, feeds); err != nil {
			return err
		}
	}
	return nil
}

// writeTCB keeps a stored minimum that admits this node. Of another it lowers only the parts that
// this node does not reach.
func (t *Trust) writeTCB(tx *kv.Tx) error {
	for cpuid, own := range t.TCB {
		if least, ok, err := tables.SNPTCB.Get(tx, cpuid); err == nil && ok {
			if least.Admits(own) {
				continue
			}
			own = least.LoweredTo(own)
		}
		if err := tables.SNPTCB.Put(tx, cpuid, own); err != nil {
			return err
		}
	}
	return nil
}
