package audit

import (
	"encoding/json"
	"slices"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// nodeState is a node, as the ledger describes it so far.
type nodeState struct {
	status      string
	removed     bool
	legacyCert  string   // certificate in nodes.info, only in the oldest ledgers
	certs       []string // endorsed certificates, oldest first
	everTrusted bool     // was Trusted at some time
}

// States of a node.
const (
	statusPending = "Pending"
	statusTrusted = "Trusted"
	statusRetired = "Retired"
)

type nodeInfo struct {
	Status string `json:"status"`
	Cert   string `json:"cert"`
}

func (n *nodeState) hasCert(text string) bool {
	text = trimPEM(text)
	return n.legacyCert == text || slices.Contains(n.certs, text)
}

func (n *nodeState) newestCert() string {
	if len(n.certs) > 0 {
		return n.certs[len(n.certs)-1]
	}
	return n.legacyCert
}

// applyNodeTables applies changes of nodes and of their endorsed certificates.
func (c *checker) applyNodeTables(ws ledger.WriteSet) {
	if m, ok := ws.Map(nodesInfoTable); ok {
		for _, w := range m.Writes {
			c.applyNodeInfo(string(w.Key), w.Value)
		}
		for _, key := range m.Removes {
			c.applyNodeRemoval(string(key))
		}
	}
	if m, ok := ws.Map(endorsedCertsTable); ok {
		for _, w := range m.Writes {
			c.applyNodeCert(string(w.Key), trimPEM(string(w.Value)))
		}
	}
}

func (c *checker) ensureNode(id string) *nodeState {
	n := c.nodes[id]
	if n == nil {
		n = &nodeState{}
		c.nodes[id] = n
	}
	return n
}

func (c *checker) applyNodeInfo(id string, row []byte) {
	var info nodeInfo
	if err := json.Unmarshal(row, &info); err != nil {
		c.reportInvalid(Form, "%s of node %.64q is not the JSON it should be", nodesInfoTable, id)
		return
	}
	n := c.ensureNode(id)
	switch info.Status {
	case statusPending, statusTrusted, statusRetired:
	default:
		c.reportInvalid(Form, "node %.64s has status %.40q", id, info.Status)
	}
	if n.status == statusRetired && info.Status != statusRetired && !n.removed {
		c.reportOdd(Contradiction, "node %.64s was retired and is %.40s again", id, info.Status)
	}
	n.status, n.removed = info.Status, false
	n.everTrusted = n.everTrusted || info.Status == statusTrusted
	if info.Status == statusTrusted {
		c.report.notePlatform(row)
	}
	if info.Cert != "" {
		n.legacyCert = trimPEM(info.Cert)
	}
}

func (c *checker) applyNodeRemoval(id string) {
	// Since 7.0.13, a recovery by CCF removes the old nodes without retiring them.
	recovers := c.service.startsAt(c.id.Seqno) && c.service.status == statusRecovering
	n := c.nodes[id]
	if n == nil || n.removed {
		if !recovers {
			c.reportOdd(Contradiction, "removes node %.64q, which is not there", id)
		}
		return
	}
	if n.status == statusTrusted && !recovers {
		c.reportInvalid(Contradiction, "removes node %.64s, which is still trusted", id)
	}
	n.removed = true
}

// applyNodeCert checks that the service endorsed the node's certificate, and that it is for the
// node's key.
func (c *checker) applyNodeCert(id, text string) {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		c.reportInvalid(Form, "the endorsed certificate of node %.64q: %v", id, err)
		return
	}
	if got := keys.CertKeyID(cert); got != id {
		c.reportInvalid(Form, "the endorsed certificate of node %.64q is of node %s", id, got)
		return
	}
	if c.service.cert == nil {
		if !c.partial {
			c.reportInvalid(Contradiction, "a node certificate before the ledger names its service")
		} else if c.trusted == nil || cert.CheckSignatureFrom(c.trusted) != nil {
			c.reportOddOnce(Signer,
				"a node certificate of a service whose certificate is not at hand")
		}
	} else if err := cert.CheckSignatureFrom(c.service.cert); err != nil {
		c.reportInvalid(Contradiction,
			"the certificate of node %s is not signed by the service: %v",
			id, err)
		return
	}
	n := c.ensureNode(id)
	if len(n.certs) == maxCertsPerNode {
		n.certs = slices.Delete(n.certs, 0, 1) // a node signs with its newest
	}
	n.certs = append(n.certs, text)
}

// Tables about members and what they signed.
const (
	memberCertsTable = "public:ccf.gov.members.certs"
	memberAcksTable  = "public:ccf.gov.members.acks"
	signedGovTable   = "public:ccf.gov.cose_history"
	proposalsTable   = "public:ccf.gov.proposals"
)

// applyMemberTables checks everything that the ledger records as signed by a member: proposals,
// ballots, withdrawals and acknowledgements.
func (c *checker) applyMemberTables(ws ledger.WriteSet) {
	if m, ok := ws.Map(memberCertsTable); ok {
		for _, w := range m.Writes {
			c.applyMemberCert(string(w.Key), trimPEM(string(w.Value)))
		}
	}
	if m, ok := ws.Map(signedGovTable); ok {
		for _, w := range m.Writes {
			var message string
			if err := json.Unmarshal(w.Value, &message); err != nil {
				c.reportInvalid(Request, "the signed request of member %.64q is not a JSON string",
					w.Key)
				continue
			}
			r := c.verifyMemberRequest(string(w.Key), message, ws.Only(proposalsTable))
			if r != nil {
				c.checkRecordedProposal(ws, r)
			}
		}
	}
	if m, ok := ws.Map(memberAcksTable); ok {
		for _, w := range m.Writes {
			var ack struct {
				Request string `json:"cose_sign1_req"`
			}
			if err := json.Unmarshal(w.Value, &ack); err != nil {
				c.reportInvalid(Form,
					"the acknowledgement of member %.64q is not the JSON it should be",
					w.Key)
			} else if ack.Request != "" {
				c.verifyMemberRequest(string(w.Key), ack.Request, nil)
			}
		}
	}
}

// applyMemberCert records the key of a member. Certificates of members are pinned, so only the id
// is checked.
func (c *checker) applyMemberCert(id, text string) {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		c.reportInvalid(Form, "the certificate of member %.64q: %v", id, err)
		return
	}
	if got := keys.CertID(cert.Raw); got != id {
		c.reportInvalid(Form, "the certificate under member %.64q is that of %s", id, got)
		return
	}
	pub, err := keys.CertKey(cert)
	if err != nil {
		c.reportOdd(Form, "member %s can sign nothing that is checked here: %v", id, err)
		return
	}
	c.members[id] = pub
}

// verifyMemberRequest checks one COSE message of a member. proposal is the one recorded beside it.
func (c *checker) verifyMemberRequest(member, text string, proposal []byte) *cose.Request {
	message, err := strictBase64.DecodeString(text)
	if err != nil {
		c.reportInvalid(Request, "the signed request of member %.64q is not base64", member)
		return nil
	}
	r, err := cose.ParseRecorded(message, proposal)
	if err != nil {
		c.reportInvalid(Request, "the signed request of member %.64q: %v", member, err)
		return nil
	}
	key := c.members[member]
	switch {
	case r.Kid != member:
		c.reportInvalid(Request, "the signed request of member %.64q is by %.64q", member, r.Kid)
	case key == nil && c.partial:
		c.reportOddOnce(Signer,
			"a member's request that cannot be checked: the member's certificate is in the part that is missing")
	case key == nil:
		c.reportInvalid(Signer,
			"a signed request of member %.64q, whose certificate the ledger does not have",
			member)
	case r.Verify(key) != nil:
		c.reportInvalid(Request, "the signature of member %s over a %.20q does not verify",
			member, r.Type)
	default:
		c.report.Requests++
		return r
	}
	return nil
}

// checkRecordedProposal checks that the proposal recorded beside a signed request is the signed
// one.
func (c *checker) checkRecordedProposal(ws ledger.WriteSet, r *cose.Request) {
	m, ok := ws.Map(proposalsTable)
	if r.Type != cose.TypeProposal || !ok || len(m.Writes) == 0 {
		return
	}
	same := func(w ledger.Write) bool { return string(w.Value) == string(r.Payload) }
	if !slices.ContainsFunc(m.Writes, same) {
		c.reportInvalid(Request, "the proposal recorded is not the one member %s signed", r.Kid)
	}
}
