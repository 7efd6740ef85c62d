package founding

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
)

// MaxInvitationBytes bounds the file of an invitation.
const MaxInvitationBytes = 256 << 10

// maxMembers is the largest number of nodes, since each founding member runs one.
const maxMembers = 7

// Charter is all that the organisations agree on.
type Charter struct {
	// Founder is the name of the member who signs the charter, and runs the first node at Address.
	Founder string `json:"founder"`
	Address string `json:"address"`
	// Threshold is the number of recovery shares that open the private ledger.
	Threshold int `json:"threshold"`
	// Constitution is the SHA-256 of its text, in hex.
	Constitution string `json:"constitution_sha256"`
	Code         Code   `json:"code"`
	Rules        Rules  `json:"rules"`
	Cards        []Card `json:"cards"`
	// Builtin names the built-in application that the service opens with, "" for none.
	Builtin string `json:"builtin,omitempty"`
	// IsBuiltinConfidential gives that application the setting confidential.
	IsBuiltinConfidential bool `json:"builtin_confidential,omitempty"`
	// IsLikeCCF: the founder has asked for CCF's behaviour, so the service is not closed.
	IsLikeCCF bool `json:"ccf,omitempty"`
	// Curve is that of the keys of the service and its nodes: CurveP256, or "" for P-384.
	Curve string `json:"curve,omitempty"`
}

// CurveP256 is the curve that a charter can name.
const CurveP256 = "secp256r1"

// Rules are the settings of the proposal that opens the service.
type Rules struct {
	// A node that is silent for SilentSeconds is replaced without a vote, Replacements times.
	SilentSeconds int `json:"silent_seconds"`
	Replacements  int `json:"replacements"`
	// Certificates last for CertificateDays, and are renewed RenewalDays before their end.
	CertificateDays int `json:"certificate_days"`
	RenewalDays     int `json:"renewal_days"`
	AuthorityDays   int `json:"authority_days"`
	// FollowerKeys: members name keys for their followers, so that their own can stay offline.
	FollowerKeys bool `json:"follower_keys,omitempty"`
	// Closed: files, metrics and governance need the key of a member, follower, operator or voted
	// reader.
	Closed bool `json:"closed,omitempty"`
}

// DefaultRules returns the rules for production. Each restart of a node is a replacement.
func DefaultRules() Rules {
	return Rules{
		SilentSeconds: 60, Replacements: 1000, CertificateDays: 90, RenewalDays: 30,
		AuthorityDays: 3650,
	}
}

// Invitation is a charter that its founder signed. It has nothing secret.
type Invitation struct {
	Charter   `json:"charter"`
	Signature []byte `json:"signature"`
}

// DigestOf returns the digest by which a charter names a constitution.
func DigestOf(constitution string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(constitution)))
}

// signCharter validates a charter first, so that a vault is not asked in vain.
func signCharter(ctx context.Context, c Charter, by *client.Member) (*Invitation, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	signature, err := sign(ctx, by, typeCharter, c)
	return &Invitation{c, signature}, err
}

// ParseInvitation reads an invitation and verifies it. Anybody who has the cards can sign one, so
// only its fingerprint shows that it is the one that the organisations agreed on.
func ParseInvitation(text []byte) (*Invitation, error) {
	inv := &Invitation{}
	if err := decodeStrictly(text, MaxInvitationBytes, inv); err != nil {
		return nil, fmt.Errorf("this is no invitation of `concordat init service`: %w",
			MalformedError{err})
	}
	err := inv.validate()
	if err == nil {
		err = verifySignature(inv.Signature, inv.founder().MemberCert, typeCharter, inv.Charter)
	}
	if err != nil {
		return nil, fmt.Errorf("the invitation: %w: ask the founder for it again", err)
	}
	return inv, nil
}

// Marshal returns the content of an invitation's file.
func (inv *Invitation) Marshal() []byte { return encodeFile(inv) }

// Fingerprint names the charter in a form that people compare.
func (c *Charter) Fingerprint() string { return fingerprint(c) }

var (
	sha256Hex   = regexp.MustCompile(`^[0-9a-f]{64}$`)
	builtinName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,63}$`)
)

func (c *Charter) validate() error {
	n := len(c.Cards)
	if n > maxMembers {
		return fmt.Errorf("there are %d cards, and a service has at most %d nodes: found it with fewer, and vote the other members in", n, maxMembers)
	}
	if err := verifyCards(c.Cards); err != nil {
		return err
	}
	switch {
	case c.founder() == nil:
		return fmt.Errorf("the card of the founder, %.50q, is missing", c.Founder)
	case c.Threshold < 1 || c.Threshold > n:
		return fmt.Errorf("the threshold is %d: want 1 to %d, the number of cards", c.Threshold, n)
	case !sha256Hex.MatchString(c.Constitution):
		return errors.New("the digest of the constitution is no SHA-256")
	case c.Curve != "" && c.Curve != CurveP256:
		return fmt.Errorf("%.30q is no curve that a genesis configuration can name", c.Curve)
	case c.Builtin != "" && !builtinName.MatchString(c.Builtin):
		return fmt.Errorf("%.70q is no name of a built-in application", c.Builtin)
	}
	if _, _, err := splitAddress(c.Address); err != nil {
		return err
	}
	return errors.Join(c.Code.validate(), c.Rules.validate())
}

// validate has the bounds of the default constitution.
func (r Rules) validate() error {
	const day, year = 86400, 365
	within := func(n, most int) bool { return n >= 1 && n <= most }
	if !within(r.SilentSeconds, day) || !within(r.Replacements, 1000) ||
		!within(r.CertificateDays, year) || !within(r.RenewalDays, r.CertificateDays/2) ||
		!within(r.AuthorityDays, 100*year) {
		return fmt.Errorf("the rules are out of range: %+v", r)
	}
	return nil
}

// findCard returns nil if no card matches.
func (c *Charter) findCard(matches func(Card) bool) *Card {
	if i := slices.IndexFunc(c.Cards, matches); i >= 0 {
		return &c.Cards[i]
	}
	return nil
}

func (c *Charter) founder() *Card {
	return c.findCard(func(card Card) bool { return card.Name == c.Founder })
}

// IsPostQuantum reports whether the service begins under the rule set_post_quantum.
func (c *Charter) IsPostQuantum() bool {
	return c.findCard(func(card Card) bool { return !card.IsHybrid() }) == nil
}

// has reports whether an identity is in the charter, unchanged.
func (c *Charter) has(id Identity) bool {
	return c.findCard(func(card Card) bool { return card.Identity == id }) != nil
}

func (c *Charter) operatorIDs() (ids []string) {
	for _, card := range c.Cards {
		ids = append(ids, card.operatorID())
	}
	return ids
}

type action struct {
	Name string         `json:"name"`
	Args map[string]any `json:"args"`
}

func (c *Charter) openingActions(serviceCert string) []action {
	r := c.Rules
	list := []action{
		{"set_node_replacement", map[string]any{
			"operators": c.operatorIDs(), "silent_seconds": r.SilentSeconds, "uses": r.Replacements,
			"certificate_days": r.CertificateDays,
		}},
		{"set_certificate_renewal", map[string]any{
			"days_left": r.RenewalDays, "node_days": r.CertificateDays,
			"service_days": r.CertificateDays,
		}},
		{"set_recovery_approval", map[string]any{}},
		{"set_certificate_authority", map[string]any{"validity_days": r.AuthorityDays}},
	}
	if r.FollowerKeys {
		list = append(list, action{"set_follower_keys", map[string]any{}})
	}
	if r.Closed {
		list = append(list, action{"set_closed_service", map[string]any{}})
	}
	if c.Builtin != "" {
		args := map[string]any{"name": c.Builtin}
		if c.IsBuiltinConfidential {
			args["settings"] = map[string]any{"confidential": true}
		}
		list = append(list, action{"set_builtin_app", args})
	}
	return append(list,
		action{"transition_service_to_open", map[string]any{"next_service_identity": serviceCert}})
}

// openingProposal returns the only text that members vote for by this charter. They find each
// other's proposals by these bytes, so other bytes need another form of charter.
func (c *Charter) openingProposal(serviceCert string) []byte {
	text, _ := json.Marshal(map[string]any{"actions": c.openingActions(serviceCert)}) // plain values
	return text
}

// validateConstitution refuses a constitution under which the service could not open.
func (c *Charter) validateConstitution(text string) error {
	loaded := constitutions.Load(text)
	if loaded.Fault != nil {
		return loaded.Fault
	}
	for _, a := range c.openingActions("") {
		if !loaded.Has(a.Name) {
			return fmt.Errorf("the constitution lacks the action %s, which the opening needs: take it from the text of `concordat gov constitution`", a.Name)
		}
	}
	return nil
}
