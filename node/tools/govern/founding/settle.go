// settle.go writes an organisation's folder from the ledger, after the founding.

package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/client"
)

// Settle writes what the folder lacks for a verified service, and the profile last. It writes no
// node if at is nil. seeds are addresses of the service beside those on its ledger.
func (f *Folder) Settle(p *Present, at *Addresses, seeds []string) error {
	wasComplete := f.IsComplete()
	for _, url := range slices.Concat(seeds, p.URLs()) {
		f.addURL(url)
	}
	if at != nil {
		if err := f.settleNode(p, *at, slices.Concat(seeds, p.URLs())); err != nil {
			return err
		}
		f.addURL("https://" + at.RPC)
	}
	switch {
	case wasComplete && f.TrustedCert() != nil: // it may be newer than a backup
	case p.Authority == "": // the follower keeps this one current
		f.Profile.ServiceCert = f.path(path.Join(followerDir, serviceCertFile))
	default:
		text := cmp.Or(p.authorities, p.Authority)
		if err := f.replaceFile(AuthorityFile, []byte(text)); err != nil {
			return err
		}
		f.Profile.ServiceCert = f.path(AuthorityFile)
	}
	f.Profile.Invitation, f.Profile.Allow = "", p.Allow
	return f.saveProfile()
}

// TrustedCert returns the certificate of the service that the folder has verified, or of its
// authority, with any others in the same file. It is nil if there is none.
func (f *Folder) TrustedCert() (bundle []byte) {
	text, _ := readFile(f.Profile.ServiceCert)
	for _, one := range keys.SplitCertsPEM(text) {
		bundle = append(bundle, firstCert(string(one))...)
	}
	return bundle
}

// otherAddresses returns the addresses of URLs, without a node's own.
func otherAddresses(urls []string, own string) (others []string) {
	for _, url := range urls {
		address := strings.TrimPrefix(url, "https://")
		if _, _, err := splitAddress(address); err == nil && address != own &&
			!slices.Contains(others, address) {
			others = append(others, address)
		}
	}
	return others
}

func encodeHints(addresses []string) []byte { return []byte(strings.Join(addresses, "\n") + "\n") }

// settleNode tells the node all addresses, since any one of them may be down at its first start.
func (f *Folder) settleNode(p *Present, at Addresses, urls []string) error {
	others := otherAddresses(urls, at.RPC)
	if err := f.replaceFile(SeatHintsFile, encodeHints(others)); err != nil {
		return err
	}
	if f.HasNode() {
		return nil
	}
	days := cmp.Or(int(p.rule.CertificateDays), DefaultRules().CertificateDays)
	c := &Charter{Code: p.Code, Rules: Rules{CertificateDays: days}, Curve: curveOf(p.ServiceCert)}
	target := at.RPC // of a service's only node
	if len(others) > 0 {
		target = others[0]
	}
	return f.writeNode(joinerFiles(c, at, target, cmp.Or(p.authorities, string(p.Trusted()))))
}

// NodeAddresses returns the addresses in the node's configuration.
func (f *Folder) NodeAddresses() (*Addresses, error) {
	c, _, err := f.ReadNodeConfig()
	if err != nil {
		return nil, err
	}
	rpc, peer := mainInterface(c.Network.RPC), c.Network.NodeToNode
	if rpc.Bind == "" {
		return nil, fmt.Errorf("%s has no %s: move it away, and this command writes another", NodeConfigFile, MainInterface)
	}
	return new(Addresses{
		RPC: cmp.Or(rpc.Published, rpc.Bind), Peer: cmp.Or(peer.Published, peer.Bind),
		rpcBind: rpc.Bind, peerBind: peer.Bind,
	}.WithNames(configuredHosts(c.NodeCertificate.SANs))), nil
}

// IsSame reports whether a node has the same addresses with both.
func (a Addresses) IsSame(b Addresses) bool {
	return a.RPC == b.RPC && a.Peer == b.Peer &&
		(!a.isBindGiven || a.rpcBind == b.rpcBind && a.peerBind == b.peerBind)
}

// FindOpenNode returns an address at which the folder's service answers as an open one, or "".
func (f *Folder) FindOpenNode(ctx context.Context) string {
	for _, url := range f.Profile.URLs {
		if isOpenAt(ctx, url, f.TrustedCert()) {
			return url
		}
	}
	return ""
}

// FetchRunningCode returns the code of each trusted node of the folder's service, none if that does
// not answer. It is for advice.
func (f *Folder) FetchRunningCode(ctx context.Context, v attest.Verifier) (list []Code) {
	url := f.FindOpenNode(ctx)
	if url == "" {
		return nil
	}
	c, err := client.New(client.Options{URL: url, ServiceCert: f.TrustedCert()})
	if err != nil {
		return nil
	}
	defer c.Close()
	nodes, _ := c.Nodes(ctx)
	for _, e := range nodes {
		if claims, err := pin.Verify(v, e); err == nil {
			var code Code
			code.setFrom(claims)
			list = append(list, code)
		}
	}
	return list
}

// Activate makes a member active at a verified service. It returns a *Waiting if another attempt
// may succeed.
func Activate(ctx context.Context, p *Present, url string, m *client.Member) error {
	c, err := client.New(client.Options{URL: url, ServiceCert: []byte(p.ServiceCert)})
	if err != nil {
		return err
	}
	defer c.Close()
	id, err := c.Activate(ctx, m)
	if err != nil {
		err = classifyRequestError(err)
		if errors.Is(err, errActed) {
			return &Waiting{"a new state digest"}
		}
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := c.WaitCommitted(ctx, id); err != nil {
		return &Waiting{fmt.Sprintf("a majority of the nodes (%v)", innermost(err))}
	}
	return nil
}
