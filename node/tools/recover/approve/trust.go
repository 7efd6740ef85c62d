// trust.go has what a member knows from before a recovery. Nothing in it comes from the network.

package approve

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/cluster/membership"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
)

// memberTrust is the certificates, the pin and the followers of a member.
type memberTrust struct {
	certFile   string
	certs      []*x509.Certificate // of services and authorities
	verifyNode func(id string, row *tables.NodeInfo, at time.Time) (*attest.Claims, error)
	verifyPin  func(*client.Evidence) error // nil without a pin
	newCode    []string
	followers  []*followerMemory
}

// followerMemory is what one follower has verified.
type followerMemory struct {
	*memdir.Memory
	root *witness.Root
	// tables are those of its copy at the root, nil until they are needed.
	tables *history.Reader
}

func loadTrust(ctx context.Context, o *Options) (*memberTrust, error) {
	certs, err := keys.ParseCertsPEM(o.Trusted.ServiceCert())
	if err != nil {
		return nil, err
	}
	t := &memberTrust{
		certFile: o.CertFile, certs: certs, verifyNode: o.VerifyNode, verifyPin: o.VerifyPin,
		newCode: o.NewCode,
	}
	g, err := o.NewGuard(o.Trusted)
	if err != nil {
		return nil, err
	}
	g.HasBackup, g.Notify = o.HasBackup, func(string) {} // the review tells it
	memories, err := g.FetchMemories(ctx)
	if errors.Is(err, memdir.ErrSilent) {
		return nil, mark(ErrNotReady, err)
	} else if err != nil {
		return nil, fmt.Errorf("%w: --memory none decides without it", err)
	}
	for _, m := range memories {
		roots, err := memdir.ReadRoots(m.File()) // one, with its checkpoints
		if err != nil {
			return nil, fmt.Errorf("the memory of your follower: %w: --memory none decides without it", err)
		}
		t.followers = append(t.followers, &followerMemory{Memory: m, root: roots[0]})
	}
	return t, nil
}

// covers reports whether --service-cert has a service's key, or an authority that endorsed it.
func (t *memberTrust) covers(service *x509.Certificate, endorsement string) bool {
	return slices.ContainsFunc(t.certs, func(cert *x509.Certificate) bool {
		if keys.IsAuthority(cert) {
			cert = keys.CertifiedService([]byte(endorsement), cert)
		}
		return cert != nil && keys.CertKeyID(cert) == keys.CertKeyID(service)
	})
}

// trusts is like covers, and also takes the service that a follower is at.
func (t *memberTrust) trusts(service *x509.Certificate, endorsement string) bool {
	return t.covers(service, endorsement) ||
		slices.ContainsFunc(t.followers, func(f *followerMemory) bool {
			return f.root.Service == keys.CertKeyID(service)
		})
}

// knowsOpen is like trusts, and also takes a service that the member has helped to open.
func (t *memberTrust) knowsOpen(service *x509.Certificate, endorsement string) bool {
	return t.trusts(service, endorsement) ||
		slices.ContainsFunc(t.followers, func(f *followerMemory) bool {
			return slices.ContainsFunc(f.root.Checkpoints(), func(c witness.Checkpoint) bool {
				return c.Voted && c.Service == keys.CertKeyID(service)
			})
		})
}

// checkPrevious returns an error unless the member brought the certificate of a successor, or
// trusts the service that it continues.
func (t *memberTrust) checkPrevious(n *contact) error {
	previous, err := keys.ParseCertPEM([]byte(n.previous.Cert))
	switch {
	case err != nil:
		return errorf(ErrUnknownPrevious, "the service names no previous one: %w", err)
	case t.covers(n.service, "") || t.trusts(previous, n.previous.Endorsement):
		return nil
	}
	return errorf(ErrUnknownPrevious, "this recovery continues service %.8s, and neither %s nor a follower of yours knows that one. Nothing was sent: check the address, or bring the certificate of the service that was lost as --service-cert",
		keys.CertKeyID(previous), t.certFile)
}

// knownCode returns the check for the nodes of a successor, and its source in words. The check is
// nil only if the member brought that successor's certificate.
func (t *memberTrust) knownCode(ctx context.Context,
	successor *x509.Certificate) (func(*client.Evidence) error, string, error) {
	const advice = "Nothing was sent. Bring one of these: the new service's certificate from its operator (--service-cert), " +
		"the file that `concordat attest verify --pin` wrote before (--pin), or your follower's folder (--memory)"
	switch {
	case t.verifyPin != nil:
		return t.verifyPin, "the code of your pin", nil
	case t.covers(successor, "") && len(t.newCode) == 0:
		return nil, "", nil
	case len(t.listCopies()) == 0:
		return nil, "", errorf(ErrNoKnownCode, "nothing shows that this recovered service is yours: %s does not certify it, and you name no code that it must run. %s", t.certFile, advice)
	}
	for _, f := range t.listCopies() {
		if err := f.readTables(ctx); err != nil {
			return nil, "", errorf(ErrNoKnownCode, "%s does not tell which code members had listed: %w. %s", f.File(), err, advice)
		}
	}
	source := "code that members had listed in your follower's copy"
	if len(t.newCode) > 0 {
		source += ", or the NEW code that you name"
	}
	return t.verifyListed, source, nil
}

// listCopies returns the followers whose copies of the ledger can be read.
func (t *memberTrust) listCopies() []*followerMemory {
	return slices.DeleteFunc(slices.Clone(t.followers), (*followerMemory).IsSilent)
}

// readTables reads the follower's copy up to the remembered root, which proves it.
func (f *followerMemory) readTables(ctx context.Context) error {
	if f.tables != nil {
		return nil
	}
	h, errAtRoot := history.New(nil), errors.New("at the root")
	err := f.Walk()(1, func(e *ledger.Entry) error {
		if e.Seqno == f.root.ID.Seqno {
			return errAtRoot
		}
		if _, err := h.Entry(ctx, e); err != nil {
			return err
		}
		return ctx.Err()
	})
	switch {
	case err != nil && !errors.Is(err, errAtRoot):
		return err
	case h.Root() != f.root.Digest:
		return errors.New("the follower's copy does not lead to its root")
	}
	f.tables = h
	return nil
}

// verifyListed accepts a node that could have joined the service as each follower has verified it,
// if members had also listed the new code.
func (t *memberTrust) verifyListed(e *client.Evidence) error {
	row := &tables.NodeInfo{QuoteInfo: tables.QuoteInfo{
		Format: tables.QuoteFormat(e.Format), Quote: e.Quote, Endorsements: e.Endorsements,
		UVMEndorsements: e.UVMEndorsements,
	}}
	claims, err := t.verifyNode(e.NodeID, row, time.Time{})
	for _, f := range t.listCopies() {
		if err != nil {
			break
		}
		tx := f.tables.Begin()
		err = cmp.Or(founding.ListNamedCode(tx, claims, t.newCode),
			membership.CheckPolicy(tx, claims, e.Key))
		tx.Release()
	}
	return err
}
