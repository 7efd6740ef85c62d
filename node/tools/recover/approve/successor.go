// successor.go finds a recovered service and authenticates it. Its certificate comes from a
// stranger, and counts only if the member has brought it, or if this chain holds:
//
//	the certificate    ends each connection at a node with evidence for that connection's key
//	that node          runs known code, which is in a recovery and lists all holders of its secrets
//	each holder        runs known code, as did the node that began the recovery (client.Holders)
//	that code          names the service whose key signed the ledger, which the member trusts

package approve

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
)

// stagePublic is the state of a node of a successor that lacks the old secrets.
const stagePublic = "PartOfPublicNetwork"

var errReadsPrivate = waitError("it needs no more shares, and reads its private ledger")

// contact is a node of an authenticated service, for one step.
type contact struct {
	*client.Client
	nodeapi.Network
	service *x509.Certificate
	// The rest is set only for a successor.
	info     *client.ServiceInfo
	previous previousView
	// verifyCode is nil if the member brought the certificate and named no pin.
	verifyCode func(*client.Evidence) error
	codeSource string // in words
}

// previousView is the response of GET /node/service/previous_identity.
type previousView struct {
	Cert        string `json:"previous_service_identity"`
	Endorsement string `json:"ca_endorsement"`
	Unsealed    bool   `json:"unsealed"`
}

// findNode returns the first node that passes all checks, or the error that tells most.
func (r *Approval) findNode(ctx context.Context) (_ *contact, err error) {
	for _, address := range r.o.URLs {
		found, failed := r.contactNode(ctx, address)
		if failed == nil {
			return found, nil
		}
		if err == nil || rankError(failed) > rankError(err) {
			err = failed
		}
	}
	return nil, err
}

// rankError orders the errors of several nodes by how much they tell.
func rankError(err error) int {
	switch {
	case errors.As(err, new(waitError)):
		return 2 // of a node that may be the right one
	case !isPassing(err):
		return 1
	}
	return 0
}

func (r *Approval) contactNode(ctx context.Context, address string) (*contact, error) {
	text, err := client.ServiceOf(ctx, address)
	if err != nil {
		return nil, errorf(ErrNotReady, "%s shows no service yet: %w", address, err)
	}
	n := &contact{}
	if n.service, err = keys.ParseCertPEM(text); err != nil || keys.IsAuthority(n.service) {
		return nil, errorf(ErrNoService, "%s shows no certificate of a service: check the address", address)
	}
	if err := n.connect(ctx, address); err != nil {
		return nil, err
	}
	if err := r.authenticate(ctx, n, address); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// connect makes a new client, which trusts one certificate however many the node has sent.
func (n *contact) connect(ctx context.Context, address string) (err error) {
	if n.Client != nil {
		n.Close()
	}
	c, err := client.New(client.Options{
		URL: address, ServiceCert: keys.CertPEM(n.service.Raw), Demand: n.verifyCode,
	})
	if err != nil {
		return err
	}
	n.Client, n.Network = c, nodeapi.Network{}
	if err := c.GetJSON(ctx, nodeapi.NetworkPath, &n.Network); err != nil {
		c.Close()
		return explainEvidenceError(err)
	}
	return nil
}

func (r *Approval) authenticate(ctx context.Context, n *contact, address string) (err error) {
	key, kept := keys.CertKeyID(n.service), r.report.Kept
	switch {
	case n.Primary == "":
		return errorf(ErrNotReady, "%s knows no primary", address)
	case kept != nil && kept.Service != key:
		return errorf(ErrOtherSuccessor, "%s has gone on to another service than the one that you approved: run the command again to look at that one", address)
	case n.Status == statusOpening:
		return fmt.Errorf("%w: the service is new, and was never open", ErrNothingToApprove)
	case n.Status == statusOpen:
		if kept != nil || r.trust.knowsOpen(n.service, n.Endorsements()) {
			return nil
		}
		return fmt.Errorf("%w: %s shows an open service, which %s does not certify. A recovered service has a new certificate: get it from your follower's folder, or from a member who approved", ErrNothingToApprove, address, r.o.CertFile)
	}
	if n.verifyCode, n.codeSource, err = r.trust.knownCode(ctx, n.service); err != nil {
		return err
	}
	if err := n.connect(ctx, address); err != nil {
		return err
	}
	if err := n.readSuccessor(ctx); err != nil || kept != nil {
		return err
	}
	if err := n.checkHolders(ctx); err != nil {
		return err
	}
	if err := r.trust.checkPrevious(n); err != nil {
		return err
	}
	return n.checkSeats(ctx)
}

// readSuccessor fetches what a node says about its recovery. A node lists the holders of secrets
// completely only while it is in one itself, whatever its tables say.
func (n *contact) readSuccessor(ctx context.Context) (err error) {
	var node struct{ State string }
	if err := n.GetJSON(ctx, "/node/state", &node); err != nil {
		return err
	}
	if n.info, err = n.ServiceInfo(ctx); err != nil {
		return err
	}
	next, err := keys.ParseCertPEM([]byte(n.info.Certificate))
	switch {
	case n.info.Status == statusOpen || n.info.Status == statusWaiting && node.State != stagePublic:
		return errReadsPrivate
	case err != nil || keys.CertKeyID(next) != keys.CertKeyID(n.service) ||
		node.State != stagePublic:
		return waitingf("a node reads the public ledger")
	}
	n.Status = tables.ServiceStatus(n.info.Status)
	return n.GetJSON(ctx, "/node/service/previous_identity", &n.previous)
}

// checkHolders checks the code of every node that has the secrets of the recovery.
func (n *contact) checkHolders(ctx context.Context) error {
	if n.verifyCode == nil {
		return nil
	}
	holders, err := n.Holders(ctx)
	if err != nil {
		return explainEvidenceError(err)
	}
	nodes, err := n.Machines(ctx)
	if err != nil {
		return explainEvidenceError(err)
	}
	nodeKeys := map[string][]byte{}
	for _, node := range nodes {
		if cert, err := keys.ParseCertPEM([]byte(node.Cert)); err == nil {
			nodeKeys[keys.CertKeyID(cert)] = cert.RawSubjectPublicKeyInfo
		}
	}
	for _, e := range holders {
		e.Key = nodeKeys[e.NodeID]
		if err := n.verifyCode(e); err != nil {
			return explainEvidenceError(fmt.Errorf("%w: node %.8s…: %w", client.ErrEvidence,
				e.NodeID, err))
		}
	}
	return nil
}

// explainEvidenceError makes a refusal of bad evidence, but not of a connection that broke.
func explainEvidenceError(err error) error {
	if !errors.Is(err, client.ErrEvidence) || isBroken(err) {
		return err
	}
	return errorf(ErrUnknownCode, "other code than you know could read the secrets of this recovery, so it gets no help: %w. Have the operator recover with known code; or, if members have agreed on newer code, add --new-code with the digest of your own build of it; or bring the new service's certificate as --service-cert, without --pin, if you trust that operator", err)
}

func isBroken(err error) bool {
	return errors.As(err, new(*net.OpError)) || errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF)
}
