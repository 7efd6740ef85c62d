package governance_test

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// joinCmd writes the rows of nodes that ask an open service to join.
func (s *transcript) joinCmd(d *datadriven.TestData) string {
	for _, a := range d.CmdArgs {
		key := pki.Key(s.t)
		csr := fixture.Must(keys.NodeCSR(rand.Reader, key, "CN="+a.Key, nil))(s.t)
		fixture.Check(s.t, s.commit(func(tx *kv.Tx) error {
			row, _, err := tables.Nodes.Get(tx, strings.Repeat("a", 64))
			if err != nil {
				return err
			}
			row.Status, row.CertificateSigningRequest = tables.NodePending, string(csr)
			return tables.Nodes.Put(tx, key.ID(), row)
		}))
		s.names[key.ID()] = a.Key
	}
	return "ok"
}

// nodesCmd shows each node with the certificate that the service gave it.
func (s *transcript) nodesCmd(*datadriven.TestData) string {
	var lines []string
	s.withNewestState(func(tx *kv.Tx) {
		service := s.serviceCert(tx)
		err := tables.Nodes.Each(tx, func(id string, row tables.NodeInfo) bool {
			line := fmt.Sprintf("%s: %s", s.replaceIDsWithNames(id), row.Status)
			if row.LedgerSecretSeqno != nil {
				line += fmt.Sprintf(", secrets up to that of %d", *row.LedgerSecretSeqno)
			}
			if row.NodeData != nil {
				line += ", data " + string(row.NodeData)
			}
			if pem, ok := tables.EndorsedCerts.PEM(tx, id); ok && pem != "" {
				cert := pki.Parse(s.t, pem)
				if err := cert.CheckSignatureFrom(service); err != nil &&
					row.Status != tables.NodeRetired || keys.CertKeyID(cert) != id {
					s.t.Errorf("%s: the certificate is not the service's for this node: %v",
						line, err)
				}
				line += ", certificate " + validIn(cert)
			}
			lines = append(lines, line)
			return true
		})
		fixture.Check(s.t, err)
	})
	return sorted(lines)
}

func (s *transcript) serviceCert(tx *kv.Tx) *x509.Certificate {
	row := rowOf(s.t, tx, tables.Service.Get)
	return pki.Parse(s.t, row.Cert)
}

// serviceCmd shows changes of the service's certificate. Its key never changes.
func (s *transcript) serviceCmd(*datadriven.TestData) (line string) {
	s.withNewestState(func(tx *kv.Tx) {
		cert := s.serviceCert(tx)
		if keys.CertKeyID(cert) != s.engine.Node.ServiceKey.ID() {
			s.t.Error("the service's certificate is of another key")
		}
		line = "certificate " + validIn(cert)
	})
	return line
}

func validIn(cert *x509.Certificate) string {
	const form = "2006-01-02 15:04:05"
	return cert.NotBefore.UTC().Format(form) + " to " + cert.NotAfter.UTC().Format(form)
}

// TestTrustingANodeDependsOnTheLedgerSecrets: if a rekey is sequenced before the decision to trust
// a node, the node would lack the newest secret.
func TestTrustingANodeDependsOnTheLedgerSecrets(t *testing.T) {
	w := aliceAlone(t)
	s := &transcript{world: w}
	s.joinCmd(&datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "n1"}}})
	// The deciding vote runs on a state from before a rekey by somebody else.
	p := fixture.Must(w.propose("alice", w.clock+1,
		s.expandNames(`{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":$n1.id,"valid_from":"260101000000Z"}}]}`)))(t)
	tx := w.store.Begin()
	defer tx.Release()
	req := fixture.Must(w.signAndAuthenticate(tx, "alice", "ballot", w.clock, p.ID,
		[]byte(`{"ballot":"`+yes+`"}`)))(t)
	fixture.Must(w.engine.Vote(t.Context(), tx, req, p.ID, &w.flags))(t)
	if w.store.Conflicts(tx) {
		t.Fatal("the vote conflicts although nothing happened")
	}
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		return tables.EncryptedSecrets.Put(tx, map[string][]tables.NodeSecret{})
	}))
	if !w.store.Conflicts(tx) {
		t.Error("a node can be trusted with the secrets of a moment that is over")
	}
}
