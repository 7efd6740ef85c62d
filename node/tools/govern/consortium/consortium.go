// Package consortium builds the proposals by which organisations come and go, for the command line
// and the console. Its checks give early answers. The constitution decides at the deciding vote.
package consortium

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

// Step is an action of a proposal.
type Step struct {
	Name string         `json:"name"`
	Args map[string]any `json:"args"`
}

// Proposal returns the text of a proposal.
func Proposal(steps ...Step) []byte {
	text, _ := json.Marshal(map[string]any{"actions": steps}) // plain values
	return text
}

// Refusal means that the service as it is allows no such proposal.
type Refusal string

func (r Refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// state is what the builders know of a service.
type state struct {
	members   []client.MemberInfo
	list      organisation.List
	threshold int
	// keepsMajority: the constitution's admission and expulsion set the threshold themselves.
	keepsMajority bool
}

// fetchState refuses a service whose constitution lacks an action.
func fetchState(ctx context.Context, c *client.Client, needed string) (*state, error) {
	text, err := c.Constitution(ctx)
	if err != nil {
		return nil, err
	}
	if !constitutions.Load(text).Has(needed) {
		return nil, refuse("the service's constitution lacks %s: %s", needed, constitutions.HowToAdd)
	}
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	threshold, err := FetchThreshold(ctx, c)
	keepsMajority := strings.Contains(text, "followThreshold")
	return &state{members, roster.FromLists(members, nil), threshold, keepsMajority}, err
}

// FetchThreshold returns the number of shares that a recovery needs.
func FetchThreshold(ctx context.Context, c *client.Client) (int, error) {
	var info struct {
		Configuration struct{ RecoveryThreshold int }
	}
	err := c.GetJSON(ctx, "/gov/service/info"+apiVersion, &info)
	return info.Configuration.RecoveryThreshold, err
}

const apiVersion = "?api-version=2024-07-01"

// Terms are those of an admission or an expulsion. Each may be left out.
type Terms struct {
	// Replaces names the organisation whose keys end.
	Replaces string
	// Threshold is the one afterwards. Without it, more than half stays more than half.
	Threshold int
	NoNode    bool
	// AllowRevoked names the former member whose revoked keys the card may have.
	AllowRevoked string
	// KeepsAuthority keeps the certificate authority also if a leaver alone could have its key.
	KeepsAuthority bool
}

// Admit returns the proposal that admits the organisation of a verified card.
func Admit(ctx context.Context, c *client.Client, card *founding.Card, t Terms) ([]byte, error) {
	needed := action.Admission
	if t.NoNode || t.AllowRevoked != "" {
		needed = action.AllowRevoked // the two came with one release
	}
	s, err := fetchState(ctx, c, needed)
	if err != nil {
		return nil, err
	}
	if t.AllowRevoked == "" && slices.Contains(fetchUnrecorded(ctx, c, s.list), card.MemberID()) {
		return nil, refuse("this is the card of a former member, whose keys are revoked: ask for a new one. To let them in all the same, upgrade the service, pass `concordat gov record --former`, and add --allow-revoked")
	}
	steps, err := s.admit(card.Identity, t)
	if err != nil {
		return nil, err
	}
	renewal, err := s.renewAuthority(ctx, c, t.Replaces, t)
	return Proposal(append(steps, renewal...)...), err
}

// Rotate returns the proposal by which a member gives its organisation the keys of a verified card.
func Rotate(ctx context.Context, c *client.Client, memberID string,
	card *founding.Card) ([]byte, error) {
	s, err := fetchState(ctx, c, action.Rotation)
	if err != nil {
		return nil, err
	}
	if s.list.ByMember(card.MemberID()) != nil {
		return nil, refuse("the service has these keys already: run `concordat gov switch-keys`")
	}
	if err := s.checkKeysAreNew(card.Identity); err != nil {
		return nil, err
	}
	args := cardArgs(card.Identity)
	args["member_id"] = memberID
	return Proposal(Step{action.Rotation, args}), nil
}

func cardArgs(card founding.Identity) map[string]any {
	return map[string]any{
		"name": card.Name, "cert": card.MemberCert, "encryption_pub_key": card.RecoveryKey,
		"operator_cert": card.OperatorCert,
	}
}

// Expel returns the proposal that expels an organisation, and what becomes of the access that it
// has arranged.
func Expel(ctx context.Context, c *client.Client, name string, terms Terms,
	t LegacyTerms) ([]byte, *Legacy, error) {
	s, err := fetchState(ctx, c, action.Expulsion)
	if err != nil {
		return nil, nil, err
	}
	steps, err := s.expel(name, terms.Threshold)
	if err != nil {
		return nil, nil, err
	}
	renewal, err := s.renewAuthority(ctx, c, name, terms)
	if err != nil {
		return nil, nil, err
	}
	leaver, _ := s.findLeaver(name) // expel has found it
	legacy := s.findLegacy(ctx, c, leaver, t)
	return Proposal(slices.Concat(steps, renewal, legacy.steps())...), legacy, nil
}

func (s *state) admit(card founding.Identity, t Terms) ([]Step, error) {
	if err := s.checkKeysAreNew(card); err != nil {
		return nil, err
	}
	step := Step{action.Admission, cardArgs(card)}
	if t.NoNode {
		step.Args["no_node"] = true
	}
	leaver := ""
	if t.Replaces != "" {
		o, err := s.findLeaver(t.Replaces)
		if err != nil {
			return nil, err
		}
		leaver, step.Args["replaces"] = o.MemberID, o.MemberID
	}
	if other := s.findLookalike(card.Name, leaver); other != "" {
		return nil, refuse("the name %s is in use, by %s: ask for a card with another name or, for new keys of that organisation, add --replaces", card.Name, action.FormatName(other))
	}
	steps, err := s.withThreshold(step, leaver, t.Threshold)
	if err != nil {
		return nil, err
	}
	if t.AllowRevoked != "" {
		steps = slices.Insert(steps, 0,
			Step{action.AllowRevoked, map[string]any{"organisation": t.AllowRevoked}})
	}
	return steps, nil
}

// renewAuthority returns the step that replaces the certificate authority, if a leaver could have
// read its key without the others: with its own share, or in a virtual node. The name may be "".
func (s *state) renewAuthority(ctx context.Context, c *client.Client, leaver string,
	t Terms) ([]Step, error) {
	if leaver == "" || t.KeepsAuthority {
		return nil, nil
	}
	var network nodeapi.Network
	if err := c.GetJSON(ctx, nodeapi.NetworkPath, &network); err != nil || network.Authority == "" {
		return nil, err
	}
	i, errMember := s.findMember(leaver)
	nodes, errNodes := c.Nodes(ctx)
	if err := cmp.Or(errMember, errNodes); err != nil {
		return nil, err
	}
	isVirtual := func(e *client.Evidence) bool { return e.Format == string(tables.QuoteVirtual) }
	hasOperator := s.list[i].OperatorID != "" || !s.list[i].Recorded
	switch role := tables.RecoveryRole(s.members[i].Role); {
	case role == tables.Owner, role == tables.Participant && s.threshold == 1,
		hasOperator && slices.ContainsFunc(nodes, isVirtual):
		return []Step{{"set_certificate_authority", map[string]any{}}}, nil
	}
	return nil, nil
}

func (s *state) expel(name string, threshold int) ([]Step, error) {
	o, err := s.findLeaver(name)
	if err != nil {
		return nil, err
	}
	step := Step{action.Expulsion, map[string]any{"member_id": o.MemberID}}
	return s.withThreshold(step, o.MemberID, threshold)
}

// nameOf returns the name in a member's data, or else that in its certificate.
func (s *state) nameOf(i int) string {
	if s.list[i].Name != "" {
		return s.list[i].Name
	}
	return client.NameIn(s.members[i].Cert)
}

// findMember returns the index of the one member with a name or a whole id.
func (s *state) findMember(name string) (int, error) {
	var found []int
	var names []string
	for i, m := range s.members {
		names = append(names, action.FormatName(s.nameOf(i)))
		if name != "" && strings.EqualFold(s.nameOf(i), name) || m.ID == name {
			found = append(found, i)
		}
	}
	switch len(found) {
	case 0:
		return 0, refuse("there is no organisation %s: the service has %s", action.FormatName(name),
			strings.Join(names, ", "))
	case 1:
		return found[0], nil
	}
	return 0, refuse("several members are called %s: give the whole id, from `concordat gov members`",
		action.FormatName(name))
}

func (s *state) findLeaver(name string) (*organisation.Organisation, error) {
	i, err := s.findMember(name)
	if err != nil {
		return nil, err
	}
	if !s.list[i].Recorded && !s.keepsMajority { // a newer one sees whether it can have nodes
		return nil, refuse("%s has no record, so its nodes are unknown: run `concordat gov record` first", action.FormatName(name))
	}
	return &s.list[i], nil
}

// findLookalike returns the name of another member that looks like this one, "" if there is none.
func (s *state) findLookalike(name, except string) string {
	for i, m := range s.members {
		if m.ID != except && organisation.Skeleton(s.nameOf(i)) == organisation.Skeleton(name) {
			return s.nameOf(i)
		}
	}
	return ""
}

// checkKeysAreNew also finds a known key in a new certificate, which the constitution cannot.
func (s *state) checkKeysAreNew(card founding.Identity) error {
	own := keyIDs(card.RecoveryKey, card.MemberCert, card.OperatorCert)
	for i, m := range s.members {
		name := action.FormatName(s.nameOf(i))
		if m.ID == card.MemberID() {
			return refuse("this card's member is in already, as %s", name)
		}
		for id := range keyIDs(m.EncryptionKey, m.Cert, s.list[i].OperatorCert) {
			if own[id] {
				return refuse("the card has a key of %s: ask for one that `concordat init member` made in an empty folder", name)
			}
		}
	}
	return nil
}

// keyIDs leaves out what is absent or cannot be read.
func keyIDs(recoveryKey string, certs ...string) map[string]bool {
	ids := map[string]bool{}
	for _, digest := range organisation.KeyDigests(recoveryKey) {
		ids[digest] = true
	}
	for _, text := range certs {
		if cert, err := keys.ParseCertPEM([]byte(text)); err == nil {
			ids[keys.CertKeyID(cert)] = true
		}
	}
	return ids
}

// withThreshold returns the steps of an event, if those who stay can meet the threshold without
// a newcomer, who may never start.
func (s *state) withThreshold(step Step, leaver string, threshold int) ([]Step, error) {
	if threshold < 0 {
		return nil, refuse("the threshold is %d: want 1 or more", threshold)
	}
	steps := []Step{step}
	shares := roster.Count(s.members, s.threshold).Shares
	switch {
	case threshold != 0 && s.keepsMajority:
		step.Args["recovery_threshold"] = threshold
	case threshold != 0 && threshold != s.threshold:
		steps = []Step{
			{"set_recovery_threshold", map[string]any{"recovery_threshold": threshold}}, step,
		}
	case s.keepsMajority && step.Name == action.Expulsion && s.threshold == shares/2+1:
		threshold = (shares-1)/2 + 1
	case leaver != "":
		threshold = s.threshold
	}
	holders := 0
	for i, m := range s.members {
		if m.ID != leaver && s.list[i].Active && m.Role == string(tables.Participant) {
			holders++
		}
	}
	if threshold > max(holders, 1) {
		return nil, refuse("a recovery would need %d shares, and only %s would hold one: give --threshold %d, and raise it when another member has joined",
			threshold, escape.Plural(holders, "member", "members"), max(holders, 1))
	}
	return steps, nil
}
