package membership

import (
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/attest"
)

// Service has everything that a node of a service can give to another one.
type Service struct {
	Key     *keys.PrivateKey
	Secrets *secret.Chain
	COSE    *COSESignatures // nil when nothing was configured
	// Startup is the seqno of the snapshot from which this node started. It cannot help a node that
	// starts before that.
	Startup ledger.Seqno
	// PublicOnly and LastRecovered describe a recovery whose private part is still sealed.
	PublicOnly    bool
	LastRecovered ledger.Seqno
	// Committed was read before the transaction of the request began, see IsRowCommitted.
	Committed ledger.Seqno
	// CaughtUp reports whether a node has enough of the ledger to vote at once. Nil: every node
	// has.
	CaughtUp func(nodeID string) bool
}

// JoinHandler decides on requests to join. It is safe for concurrent use.
type JoinHandler struct {
	Evidence attest.Verifier
	Rand     io.Reader
	// OnPending, unless nil, is called for each request of a node that has to wait for the members'
	// vote.
	OnPending func(nodeID string)
	// IsRunning, unless nil, reports whether a node of the tables is connected, or asked to join a
	// moment ago. If it did not, another node may take its address: a machine that starts again
	// runs a new node there.
	IsRunning func(nodeID string) bool
	// Reach, unless nil, reports whether this node has opened a channel to a joiner at an address.
	// It may dial, so it is called only for a node whose evidence is verified.
	Reach func(nodeID, address string) bool
	// DialError, unless nil, returns why a node was not reached, "" if no dial has failed.
	DialError func(nodeID string) string
}

// Caller is the node that asks, and the role of the node that got its request.
type Caller struct {
	Cert *x509.Certificate // of the TLS client; its key is the node's
	// Primary: this node can add rows.
	Primary bool
}

// Join carries out a request (docs/spec/http.md, Joining). The error is a *Refusal, or a defect. If
// this transaction adds the node, a response with secrets must not be sent before the transaction
// is committed.
func (j *JoinHandler) Join(tx *kv.Tx, s *Service, req *Request, by Caller) (*Response, error) {
	// Only Concordat's nodes offer a key, and CCF's declare nothing. The reason is that for code
	// which members do not list, so that an older node reports it to `concordat status`.
	if features.DeclaresTooOld(&req.Info) || req.offer != nil && features.RunsTooOld(&req.Info) {
		return nil, newRefusal(BadQuote, "%v.", features.TooOldError{Subject: "The joining node"})
	}
	if req.Startup != nil && *req.Startup < s.Startup {
		return nil, newRefusal(StartupOld,
			"Node requested to join from seqno %d which is older than this node startup seqno %d. A snapshot at least as recent as %d must be used instead.",
			*req.Startup, s.Startup, s.Startup)
	}
	service, ok, err := tables.Service.Get(tx)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, newRefusal(NoService, "No service is available to accept new node.")
	}
	if _, err := keys.CertKey(by.Cert); err != nil {
		return nil, newRefusal(BadKey, "%v", err)
	}
	if err := req.checkPostQuantum(tx); err != nil {
		return nil, err
	}
	c := &joinAttempt{
		JoinHandler: j, tx: tx, service: service, local: s, req: req, cert: by.Cert,
		id: keys.CertKeyID(by.Cert),
	}
	response, err := c.respondIfKnown()
	if response == nil && err == nil {
		if !by.Primary {
			return nil, newRefusal(NotPrimary, "Node is not primary; cannot handle write")
		}
		response, err = c.addNode()
	}
	if err != nil || response.Status != tables.NodePending {
		return response, err
	}
	if j.OnPending != nil {
		j.OnPending(c.id)
	}
	if by.Primary && j.DialError != nil {
		response.DialError = j.DialError(c.id)
	}
	return response, nil
}

// joinAttempt is one request that is being decided. The node's row moves through these states:
//
//	none -> Pending             it needs a vote, has to fetch a long ledger, or is not reached
//	none, Pending -> Trusted    here if none of these holds, else by members or their rule
//	Trusted -> Retired          here only for the node's next process, which takes its seat back
//
// Invariant: the secrets go only to a node whose Trusted row is committed. If this request writes
// that row, the caller of Join waits for the commit.
type joinAttempt struct {
	*JoinHandler
	tx      *kv.Tx
	service tables.ServiceInfo
	local   *Service
	req     *Request
	cert    *x509.Certificate
	id      string
	// staleRows are nodes that asked to join at the same address. contender is one of them that
	// still runs.
	staleRows []string
	contender string
}

// trustsWithoutVote reports whether nodes are trusted without a vote. That is so before members
// open the service, and during a recovery, when no data of others is at risk.
func (c *joinAttempt) trustsWithoutVote() bool {
	return c.service.Status == tables.ServiceOpening || c.service.Status == tables.ServiceRecovering
}

// mustWait reports whether a node must first be Pending. It then waits for the members' vote or, if
// it needs no vote, until it has fetched a long ledger. A node that lacks a seat needs a vote.
func (c *joinAttempt) mustWait(row *tables.NodeInfo) bool {
	return !c.trustsWithoutVote() || c.local.CaughtUp != nil && !c.local.CaughtUp(c.id) ||
		c.lacksSeat(row) || features.SeatRefusal(c.tx, row) != ""
}

// respondIfKnown answers a node that has a row. It returns nil for one that has to be added.
func (c *joinAttempt) respondIfKnown() (*Response, error) {
	row, ok, err := tables.Nodes.Get(c.tx, c.id)
	if err != nil || !ok {
		return nil, err
	}
	switch {
	case row.Status == tables.NodeTrusted && !IsRowCommitted(c.tx, c.id, c.local.Committed):
		// An election may still undo the trust, and the service's key cannot be taken back.
		return &Response{Status: tables.NodePending, NodeID: c.id}, nil
	case row.Status == tables.NodeTrusted:
		a := &Response{Status: tables.NodeTrusted}
		if !c.trustsWithoutVote() {
			a.NodeID = c.id
		}
		pem, _ := tables.EndorsedCerts.PEM(c.tx, c.id)
		a.Network, err = c.buildNetwork(row.LedgerSecretSeqno, pem)
		return a, err
	case row.Status == tables.NodePending && c.mustWait(&row):
		return &Response{Status: tables.NodePending, NodeID: c.id}, nil
	case row.Status == tables.NodePending:
		return nil, nil // it may be ready now, or is known from before the disaster: starts over
	}
	return nil, newRefusal(BadState, "Joining node is not in expected state (%s).",
		strings.ToUpper(string(row.Status)))
}

// buildNetwork returns what a trusted node gets. The last secret is the one that was in force when
// members trusted the node. Later ones reach it through the ledger.
func (c *joinAttempt) buildNetwork(upTo *ledger.Seqno, endorsed string) (*Network, error) {
	n := &Network{
		COSE: c.local.COSE, Endorsed: endorsed, ServiceCert: c.service.Cert,
		ServiceKey:    c.local.Key,
		LastRecovered: c.local.LastRecovered, Secrets: c.local.Secrets.Links(),
		PublicOnly: c.local.PublicOnly, ServiceStatus: c.service.Status,
	}
	if upTo == nil {
		return n, nil
	}
	for i, link := range n.Secrets {
		if link.Start == *upTo {
			n.Secrets = n.Secrets[:i+1]
			return n, nil
		}
	}
	return nil, fmt.Errorf("this node has no ledger secret that starts at seqno %d, up to which node %s was trusted with them", *upTo, c.id)
}

// addNode checks an unknown node and writes its row.
func (c *joinAttempt) addNode() (*Response, error) {
	if err := c.checkUnique(); err != nil {
		return nil, err
	}
	row, err := c.verifyRow()
	// Anybody can claim an address, and so does a machine's copy. It belongs to the node that
	// answers there.
	if c.contender != "" && (err != nil || c.Reach == nil || !c.Reach(c.id, AddressOf(&row))) {
		address := comparableAddress(c.req.Info.NodeToNodeInterface)
		return nil, c.makeRetryable(addressTakenError(address, c.contender))
	}
	if err != nil {
		return nil, err
	}
	for _, id := range c.staleRows {
		tables.Nodes.Delete(c.tx, id)
	}
	if c.mustWait(&row) {
		return c.addPending(row)
	}
	reached := c.Reach == nil || c.Reach(c.id, AddressOf(&row))
	if !reached {
		return c.addPending(row)
	}
	return c.addTrusted(row)
}

// verifyRow returns the Pending row of a node whose evidence, certificate request and warrant hold.
func (c *joinAttempt) verifyRow() (row tables.NodeInfo, err error) {
	claims, err := c.Evidence.Verify(&c.req.Evidence)
	if errors.Is(err, attest.ErrUVM) {
		return row, newRefusal(BadQuote, textUVM)
	}
	if err != nil {
		// only the joining node should know why, and it can check that itself
		return row, newRefusal(BadQuote, textUnverified)
	}
	if err := CheckPolicy(c.tx, claims, c.cert.RawSubjectPublicKeyInfo); err != nil {
		return row, err
	}
	if err := c.checkCSR(); err != nil {
		return row, err
	}
	row = c.pendingRow(claims)
	row.Operator, err = c.verifyWarrant()
	return row, err
}

// addPending writes the row only once, however often a node asks that is not reached.
func (c *joinAttempt) addPending(row tables.NodeInfo) (*Response, error) {
	response := &Response{Status: row.Status, NodeID: c.id}
	if _, known, err := tables.Nodes.Get(c.tx, c.id); err != nil || known {
		return response, err
	}
	return response, tables.Nodes.Put(c.tx, c.id, row)
}

// pendingRow returns the row of a new node in nodes.info, as CCF's native code writes it.
func (c *joinAttempt) pendingRow(claims *attest.Claims) tables.NodeInfo {
	row := c.req.Info
	row.CodeDigest = CodeDigest(claims)
	row.PublicKey = string(keys.PublicPEM(c.cert.RawSubjectPublicKeyInfo))
	row.Status = tables.NodePending
	return row
}

// CodeDigest returns the measurement as the row has it: hex, also for virtual evidence. On Azure's
// virtual machines it is the host data, because the measurement says nothing of the program.
func CodeDigest(c *attest.Claims) string {
	switch c.Format {
	case attest.FormatVirtual:
		return hex.EncodeToString([]byte(c.Measurement))
	case attest.FormatAzureSNP:
		return c.HostData
	}
	return c.Measurement
}

// addTrusted adds a node as Trusted at once. Its certificate gets the validity of its self-signed
// one.
func (c *joinAttempt) addTrusted(row tables.NodeInfo) (*Response, error) {
	latest, ok := c.local.Secrets.Latest()
	if !ok {
		return nil, fmt.Errorf("node %s asks to join, but this node has no ledger secret to give",
			c.id)
	}
	c.tx.Map(tables.EncryptedSecretsTable).Has(tables.Z8) // a rekey meanwhile is a conflict
	row.Status, row.LedgerSecretSeqno = tables.NodeTrusted, &latest.Start
	endorsed, err := c.endorseCSR(row.CertificateSigningRequest)
	if err != nil {
		return nil, err
	}
	if err := c.takeSeat(&row); err != nil {
		return nil, err
	}
	if err := tables.Nodes.Put(c.tx, c.id, row); err != nil {
		return nil, err
	}
	if endorsed != "" {
		tables.EndorsedCerts.Put(c.tx, c.id, []byte(endorsed))
	}
	network, err := c.buildNetwork(nil, endorsed)
	return &Response{Status: row.Status, NodeID: c.id, Network: network}, err
}

func (c *joinAttempt) endorseCSR(csr string) (string, error) {
	if csr == "" {
		return "", nil
	}
	cert, err := keys.ParseCertPEM([]byte(c.service.Cert))
	if err != nil {
		return "", fmt.Errorf("the service's certificate: %w", err)
	}
	pem, err := keys.EndorseNode(c.Rand, []byte(csr), keys.Issuer{Key: c.local.Key, Cert: cert},
		keys.CertValidity(c.cert))
	if err != nil {
		return "", newRefusal(BadCSR, "%v", err)
	}
	return string(pem), nil
}

// checkCSR refuses a certificate request for another key, and one that cannot be read. It would
// otherwise fail later, after members have trusted the node.
func (c *joinAttempt) checkCSR() error {
	if c.req.Info.CertificateSigningRequest == "" {
		return nil
	}
	csr, err := keys.ParseCSR([]byte(c.req.Info.CertificateSigningRequest))
	if err != nil {
		return newRefusal(BadCSR, "%v", err)
	}
	if !keys.CSRIsFor(csr, c.cert.RawSubjectPublicKeyInfo) {
		return newRefusal(BadCSR, "Public key in CSR does not match TLS client identity.")
	}
	return nil
}

// checkUnique refuses an address that another node has, and a Raft identity that is taken or cannot
// be used. Such an identity takes luck, or 2^64 tries on average. A restart helps, because it makes
// another key.
func (c *joinAttempt) checkUnique() error {
	raft, ok := RaftID(c.id)
	if !ok {
		return newRefusal(AlreadyExists,
			"Node %s has an id that consensus reserves: restart it, so that it makes another key.",
			c.id)
	}
	address := comparableAddress(c.req.Info.NodeToNodeInterface)
	bySeat := tables.JoinsBySeat(c.tx)
	var clash error
	tables.Bytes{Name: tables.NodesInfo}.Each(c.tx, func(id string, value []byte) bool {
		var row tables.NodeInfo
		other, _ := RaftID(id)
		switch {
		case id == c.id:
		case other == raft:
			clash = newRefusal(AlreadyExists,
				"Node n[%s] has the same consensus identity as n[%s]: restart it, so that it makes another key.", c.id, id)
		case jsondoc.Unmarshal(value, &row) != nil || row.Status == tables.NodeRetired:
		case comparableAddress(row.NodeToNodeInterface) != address &&
			!(bySeat && row.Address() == c.req.Info.Address()): // as seats compare it
		case row.Status == tables.NodePending:
			if c.staleRows = append(c.staleRows, id); c.runs(id) {
				c.contender = id
			}
		case c.runs(id):
			clash = addressTakenError(address, id)
		}
		return clash == nil
	})
	return c.makeRetryable(clash)
}

func (c *joinAttempt) runs(id string) bool { return c.IsRunning == nil || c.IsRunning(id) }

func addressTakenError(address, id string) error {
	return newRefusal(AlreadyExists,
		"A node with the same published node address %s already exists (node id: n[%s]).",
		address, id)
}

// makeRetryable lets a node ask again whose seat another one has, if seats are given without a
// vote: the other one may be dead, and the service does not know it yet.
func (c *joinAttempt) makeRetryable(clash error) error {
	if r, ok := clash.(*Refusal); ok && (tables.JoinsBySeat(c.tx) ||
		tables.Bytes(tables.ReplacingNodes).Has(c.tx, string(tables.Z8))) {
		r.Reason = NotYet
	}
	return clash
}

// comparableAddress returns only the published address, as CCF compares it. If a node publishes
// none, it is the address that it binds to.
func comparableAddress(raw jsondoc.Opaque) string {
	var i tables.Interface
	if jsondoc.Unmarshal(raw, &i) != nil {
		return ""
	}
	if i.PublishedAddress != "" {
		return i.PublishedAddress
	}
	return "bound to " + i.BindAddress
}
