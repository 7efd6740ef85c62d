// Package consortium builds the proposals by which organisations come and go, for the command line
// and the console. Its checks give early answers. The constitution decides at the deciding vote.
package consortium

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/founding"
	"concordat/node/tools/roster"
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
}

// fetchState refuses a service whose constitution lacks an action.
func fetchState(ctx context.Context, c *client.Client, needed string) (*state, error) {
	text, err := c.Constitution(ctx)
	if err != nil {
		return nil, err
	}
	if !strings.Contains(text, strconv.Quote(needed)) {
		return nil, refuse("the service's constitution lacks %s: `concordat upgrade plan` says how it gets it", needed)
	}
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	var info struct {
		Configuration struct{ RecoveryThreshold int }
	}
	err = c.GetJSON(ctx, "/gov/service/info"+apiVersion, &info)
	list := roster.FromLists(members, nil)
	return &state{members, list, info.Configuration.RecoveryThreshold}, err
}

const apiVersion = "?api-version=2024-07-01"

// Admit returns the proposal that admits the organisation of a verified card. If replaces is a
// name, all keys of that organisation end. A threshold of 0 stays as it is.
func Admit(ctx context.Context, c *client.Client, card *founding.Card, replaces string,
	threshold int) ([]byte, error) {
	s, err := fetchState(ctx, c, action.Admission)
	if err != nil {
		return nil, err
	}
	return s.admit(card.Identity, replaces, threshold)
}

// Expel returns the proposal that expels an organisation. A threshold of 0 stays as it is.
func Expel(ctx context.Context, c *client.Client, name string, threshold int) ([]byte, error) {
	s, err := fetchState(ctx, c, action.Expulsion)
	if err != nil {
		return nil, err
	}
	return s.expel(name, threshold)
}

func (s *state) admit(card founding.Identity, replaces string, threshold int) ([]byte, error) {
	if err := s.checkKeysAreNew(card); err != nil {
		return nil, err
	}
	step := Step{action.Admission, map[string]any{
		"name": card.Name, "cert": card.MemberCert, "encryption_pub_key": card.RecoveryKey,
		"operator_cert": card.OperatorCert,
	}}
	leaver := ""
	if replaces != "" {
		o, err := s.findLeaver(replaces)
		if err != nil {
			return nil, err
		}
		leaver, step.Args["replaces"] = o.MemberID, o.MemberID
	}
	if other := s.findLookalike(card.Name, leaver); other != "" {
		return nil, refuse("the name %s is in use, by %s: ask for a card with another name or, for new keys of that organisation, add --replaces", card.Name, action.FormatName(other))
	}
	return s.withThreshold(step, leaver, threshold)
}

func (s *state) expel(name string, threshold int) ([]byte, error) {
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
	if !s.list[i].Recorded {
		return nil, refuse("%s has no record, so its nodes are unknown: run `concordat gov record` first", action.FormatName(name))
	}
	return &s.list[i], nil
}

// skeleton is the same for names that are easily confused, as in organisations.js.
func skeleton(name string) string {
	plain := strings.NewReplacer(".", "", "_", "", "-", "", "0", "o", "1", "l", "i", "l")
	return strings.ReplaceAll(plain.Replace(strings.ToLower(name)), "rn", "m")
}

// findLookalike returns the name of another member that looks like this one, "" if there is none.
func (s *state) findLookalike(name, except string) string {
	for i, m := range s.members {
		if m.ID != except && skeleton(s.nameOf(i)) == skeleton(name) {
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
	if key, err := keys.ParseEncryptionPublicPEM([]byte(recoveryKey)); err == nil {
		ids[string(key.N.Bytes())] = true
	}
	for _, text := range certs {
		if cert, err := keys.ParseCertPEM([]byte(text)); err == nil {
			ids[keys.CertKeyID(cert)] = true
		}
	}
	return ids
}

// withThreshold returns the proposal of a step, if those who stay can meet the threshold without
// a newcomer, who may never start.
func (s *state) withThreshold(step Step, leaver string, threshold int) ([]byte, error) {
	if threshold < 0 {
		return nil, refuse("the threshold is %d: want 1 or more", threshold)
	}
	steps := []Step{step}
	if threshold != 0 && threshold != s.threshold {
		steps = []Step{
			{"set_recovery_threshold", map[string]any{"recovery_threshold": threshold}}, step,
		}
	} else if leaver != "" {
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
	return Proposal(steps...), nil
}
