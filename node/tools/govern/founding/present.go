// present.go reads from an audited ledger what the invitation says at the founding.

package founding

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"concordat/governance/features"
	"concordat/governance/organisation"
	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/platform"
	"concordat/node/cluster/membership"
)

// Present is a service as the end of its ledger has it.
type Present struct {
	// ServiceCert and Authority are PEM. There may be no authority.
	ServiceCert, Authority string
	// authorities is what belongs in ca_cert.pem: in an overlap also the former authority.
	authorities   string
	IsOpen        bool
	Organisations organisation.List
	Threshold     uint64
	Constitution  string // its text
	// Code is what a new node should run, and Allow the words with which evidence verifies.
	Code     Code
	Allow    []string
	Warnings []string

	rule        tables.ReplacementRule
	seats       tables.Seats      // taken and vacant ones
	memberCerts map[string]string // by the member's id
	programs    []string          // the listed host data of the virtual platform
}

// NewVerifier returns a verifier of evidence on a ledger that accepts these words of --allow.
type NewVerifier func(allow []string) (attest.Verifier, error)

// ReadPresent reads the tables, and verifies the evidence of each trusted node. It accepts the
// words of allow, and the platforms that members have listed.
func ReadPresent(tx *kv.Tx, allow []string, newVerifier NewVerifier) (*Present, error) {
	service, _, errService := tables.Service.Get(tx)
	authority, _, errAuthority := tables.Authority.Get(tx)
	config, _, errConfig := tables.Config.Get(tx)
	text, _, errText := tables.ConstitutionText.Get(tx)
	rule, _, errRule := tables.ReplacingNodes.Get(tx)
	seats, errSeats := tables.InheritedSeats(tx)
	err := errors.Join(errService, errAuthority, errConfig, errText, errRule, errSeats)
	if err != nil {
		return nil, err
	}
	p := &Present{
		ServiceCert: service.Cert, Authority: authority.Cert,
		authorities:   authority.Trusted(time.Now()),
		IsOpen:        service.Status == tables.ServiceOpen,
		Organisations: tables.ReadOrganisations(tx),
		Threshold:     config.RecoveryThreshold, Constitution: text, rule: rule, seats: seats,
		memberCerts: map[string]string{}, programs: listKeys(tx, tables.VirtualHosts.Name),
	}
	for _, o := range p.Organisations {
		p.memberCerts[o.MemberID], _ = tables.MemberCerts.PEM(tx, o.MemberID)
	}
	p.Code.Flaws = listKeys(tx, tables.IntelTCB.Name)
	p.Allow = slices.Concat(allow, p.Code.Flaws)
	if len(p.programs) > 0 {
		p.Allow = append(p.Allow, "virtual")
	}
	p.Allow = slices.Compact(slices.Sorted(slices.Values(p.Allow)))
	verifier, err := newVerifier(p.Allow)
	if err != nil {
		return nil, err
	}
	return p, p.readCode(tx, verifier)
}

func listKeys(tx *kv.Tx, table string) []string { return tables.Bytes{Name: table}.Keys(tx) }

// readCode takes the code of a trusted node that could still join, or that of an upgrade.
func (p *Present) readCode(tx *kv.Tx, v attest.Verifier) error {
	var listed *attest.Claims
	for _, id := range slices.Sorted(maps.Keys(p.seats)) {
		if !p.seats[id].Voting {
			continue
		}
		label := p.Organisations.NodeLabel(id)
		claims, key, err := verifyNode(tx, v, id)
		if err != nil {
			return refusal("the evidence of %s does not verify (%v): ask the members, or accept it with --allow", label, err)
		}
		if membership.CheckPolicy(tx, claims, key) != nil {
			p.Warnings = append(p.Warnings, label+" has code or firmware that members no longer list")
		} else {
			listed = claims
		}
	}
	if listed == nil {
		return refusal("no node of this service runs code that its members list: ask them")
	}
	p.Code.setFrom(listed)
	next, _, _ := tables.Upgrading.Get(tx) // the audit reports a bad row
	if attest.Format(next.Format) == listed.Format {
		p.Code.Measurement = cmp.Or(next.Measurement, p.Code.Measurement)
		p.Code.HostData = cmp.Or(next.HostData, p.Code.HostData)
	}
	if p.Code.IsSNP() {
		p.Code.Floor = snpfloor.Floor{}
		tables.SNPTCB.EachReadable(tx, func(cpuid string, row tables.TCBVersion) {
			p.Code.Floor[cpuid] = row.Hex()
		})
	}
	if p.Code.Platform != platform.Virtual && len(p.programs) > 0 {
		p.Warnings = append(p.Warnings, "members also list virtual nodes, which protect nothing")
	}
	return nil
}

// verifyNode returns the claims of a trusted node, and its key.
func verifyNode(tx *kv.Tx, v attest.Verifier, id string) (*attest.Claims, []byte, error) {
	row, _, errRow := tables.Nodes.Get(tx, id)
	text, _ := tables.EndorsedCerts.PEM(tx, id)
	cert, errCert := keys.ParseCertPEM([]byte(text))
	if err := cmp.Or(errRow, errCert); err != nil {
		return nil, nil, err
	}
	claims, err := v.Verify(membership.EvidenceOf(&row.QuoteInfo))
	if err == nil && !claims.BoundTo(cert.RawSubjectPublicKeyInfo) {
		err = errors.New("it is about another key")
	}
	return claims, cert.RawSubjectPublicKeyInfo, err
}

// setFrom makes this the code of some claims.
func (c *Code) setFrom(claims *attest.Claims) {
	for kind, rules := range platforms {
		if rules.format == claims.Format {
			c.Platform = kind
		}
	}
	c.Measurement, c.HostData = "", ""
	if platforms[c.Platform].measurementTable != "" {
		c.Measurement = claims.Measurement
	}
	if platforms[c.Platform].hostDataTable != "" {
		c.HostData = claims.HostData
	}
	if claims.FirmwareOnly && !c.allowsFirmwareOnly() {
		c.Flaws = append(slices.Clip(c.Flaws), firmwareOnly)
	}
}

// ListsProgram reports whether virtual nodes may run the program with a digest.
func (p *Present) ListsProgram(digest string) bool { return slices.Contains(p.programs, digest) }

// RanUnsupportedRelease reports whether a trusted node ran a release before features.OldestPeer.
func (p *Present) RanUnsupportedRelease() bool {
	for _, seat := range p.seats {
		if seat.Voting && features.RunsTooOld(seat.Node) {
			return true
		}
	}
	return false
}

// Trusted returns the certificate that clients trust.
func (p *Present) Trusted() []byte { return []byte(cmp.Or(p.Authority, p.ServiceCert)) }

// URLs returns the addresses of all seats.
func (p *Present) URLs() (urls []string) {
	for _, seat := range p.seats {
		if at := addressesOf(seat.Node); at != nil {
			urls = append(urls, "https://"+at.RPC)
		}
	}
	slices.Sort(urls)
	return urls
}

// mainInterface returns the interface that `init` writes, or else the first by name.
func mainInterface[T any](byName map[string]T) T {
	found, ok := byName[MainInterface]
	if !ok && len(byName) > 0 {
		return byName[slices.Min(slices.Collect(maps.Keys(byName)))]
	}
	return found
}

// addressesOf returns nil unless a row has addresses that others can connect to.
func addressesOf(n *tables.NodeInfo) *Addresses {
	raw := mainInterface(n.RPCInterfaces)
	var rpc, peer tables.Interface
	if jsondoc.Unmarshal(raw, &rpc) != nil ||
		jsondoc.Unmarshal(n.NodeToNodeInterface, &peer) != nil {
		return nil
	}
	if _, _, err := splitAddress(rpc.PublishedAddress); err != nil {
		return nil
	}
	return new(Addresses{
		RPC: rpc.PublishedAddress, Peer: cmp.Or(peer.PublishedAddress, peer.BindAddress),
		rpcBind: rpc.BindAddress, peerBind: peer.BindAddress, isBindGiven: true,
	}.WithNames(requestedHosts(n)))
}

// SeatOf returns the addresses of an organisation's seat, nil if it has none.
func (p *Present) SeatOf(id Identity) *Addresses {
	for _, key := range slices.Sorted(maps.Keys(p.seats)) {
		if seat := p.seats[key]; seat.Operator == id.operatorID() {
			return addressesOf(seat.Node)
		}
	}
	return nil
}

// CheckAddresses refuses those of another operator's seat.
func (p *Present) CheckAddresses(id Identity, at *Addresses) error {
	for _, seat := range p.seats {
		other := addressesOf(seat.Node)
		if other != nil && seat.Operator != id.operatorID() &&
			(other.RPC == at.RPC || other.Peer == at.Peer) {
			return fmt.Errorf("%s has its node at %s and %s: name where others reach yours",
				p.Organisations.OperatorLabel(seat.Operator), other.RPC, other.Peer)
		}
	}
	return nil
}

// CheckCard refuses a service that has other keys for a member than its card. It returns a *Waiting
// if the service does not have that member.
func (p *Present) CheckCard(id Identity) error {
	switch o := p.Organisations.ByMember(id.MemberID()); {
	case o == nil:
		return &Waiting{fmt.Sprintf("the members to accept `concordat gov admit %s`", CardFile(id.Name))}
	case o.RecoveryKey != "" && !isSameRecoveryKey(o.RecoveryKey, id.RecoveryKey):
		return refusal("the service has another recovery key for you than your card, so somebody else could get your share: tell the members")
	case o.OperatorID != "" && o.OperatorID != id.operatorID():
		return refusal("the service has another operator for you than your card, so somebody else could take your seat: tell the members")
	}
	return nil
}

func isSameRecoveryKey(a, b string) bool {
	first, errFirst := keys.ParseRecipientPEM([]byte(a))
	second, errSecond := keys.ParseRecipientPEM([]byte(b))
	return errFirst == nil && errSecond == nil && slices.Equal(first.SPKI(), second.SPKI())
}

// IsInRule reports whether an organisation's node gets its seat back without a vote.
func (p *Present) IsInRule(id Identity) bool {
	return slices.Contains(p.rule.Operators, id.operatorID())
}
