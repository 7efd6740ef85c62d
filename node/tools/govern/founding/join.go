// join.go has what an organisation does with an invitation: it makes one, joins by it, and
// completes the founding.

package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/operate/seeds"
)

// Found signs a charter as its founder, and writes the invitation and the first node's folder. It
// fills in the founder, the address and the constitution.
func (f *Folder) Found(ctx context.Context, c Charter, constitution string, at Addresses,
	by *client.Member) (*Invitation, error) {
	c.Founder, c.Address, c.Constitution = f.Card.Name, at.RPC, DigestOf(constitution)
	c.Cards = slices.SortedFunc(slices.Values(c.Cards), func(a, b Card) int {
		return cmp.Compare(a.Name, b.Name)
	})
	if !c.has(f.Card.Identity) {
		return nil, fmt.Errorf("your own card is missing: name %s too", CardFile(f.Card.Name))
	}
	if err := c.validateConstitution(constitution); err != nil {
		return nil, err
	}
	f.addFloor(&c)
	inv, err := signCharter(ctx, c, by)
	if err != nil {
		return nil, err
	}
	if err := f.CheckInvitation(inv); err != nil {
		return nil, err
	}
	if f.IsComplete() {
		return nil, errors.New("this service is open already: `concordat status` shows it")
	}
	if err := f.writeNode(founderFiles(&c, at, constitution)); err != nil {
		return nil, err
	}
	f.Profile.URLs = nil
	if err := f.saveInvitation(inv); err != nil {
		return nil, err
	}
	return inv, f.replaceFile(InvitationFile, inv.Marshal())
}

// CheckInvitation refuses an invitation that is not for this organisation, or is for another
// service than the one that it has joined.
func (f *Folder) CheckInvitation(inv *Invitation) error {
	if !inv.has(f.Card.Identity) {
		return fmt.Errorf("the invitation does not have your card, %s, unchanged: before the opening, send it to the founder for another one; afterwards run `concordat join URL`, for which a member first runs `concordat gov admit` if you are new", CardFile(f.Card.Name))
	}
	if !f.exists(serviceCertFile) && !f.IsComplete() {
		return nil
	}
	if !f.HasAccepted(inv) {
		return fmt.Errorf("this folder has joined by another invitation: use a new folder for each service; if that one never opened, remove %s/ and %s", NodeDir, serviceCertFile)
	}
	return nil
}

// HasAccepted reports whether the organisation has made this invitation, or has joined by it.
func (f *Folder) HasAccepted(inv *Invitation) bool {
	own, err := f.ReadInvitation()
	return err == nil && own.Fingerprint() == inv.Fingerprint()
}

// Join verifies the service of an invitation, pins it and activates the member. It writes the
// node's folder, unless at is nil. It gives up when the service has sent nothing new for a
// timeout, unless that is zero.
func (f *Folder) Join(ctx context.Context, inv *Invitation, at *Addresses, a Actor,
	timeout time.Duration) error {
	if err := f.CheckInvitation(inv); err != nil {
		return err
	}
	if f.IsComplete() {
		return f.restoreNode(ctx, inv, at, a)
	}
	if own, err := f.NodeAddresses(); err == nil && at != nil && IsExported(f.dir) &&
		own.RPC == at.RPC && own.Peer == at.Peer {
		at = nil // the command is repeated, and the export has changed the node's files
	}
	if at != nil {
		if err := f.UnlockOperatorKey(); err != nil {
			return err
		}
	}
	s, err := f.newSession(inv, a)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.poll(ctx, timeout, s.recordAttempt); err != nil {
		return err
	}
	if !f.HasAccepted(inv) {
		f.Profile.URLs = nil // of an invitation that this organisation made, and gave up
	}
	if at != nil {
		trusted := cmp.Or(s.authority, s.serviceCert)
		if err := f.writeNode(joinerFiles(&inv.Charter, *at, inv.Address, trusted)); err != nil {
			return err
		}
		f.addURL("https://" + at.RPC)
	}
	if err := f.saveInvitation(inv); err != nil {
		return err
	}
	if err := f.pin(ctx, s); err != nil {
		return err
	}
	if err := s.poll(ctx, timeout, f.enterStep(s)); err != nil || !s.isOpen() {
		return err
	}
	return f.finish(s)
}

// restoreNode writes the folder of a node whose disk was lost after the opening. The founder's node
// joins then as all others do.
func (f *Folder) restoreNode(ctx context.Context, inv *Invitation, at *Addresses, a Actor) error {
	if at == nil || f.HasNode() {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(f.Profile.URLs), func(url string) bool {
		return url == "https://"+at.RPC
	})
	if len(others) == 0 {
		return errors.New("the service has no other node to join: see `concordat recover start`")
	}
	trusted, err := readFile(f.Profile.ServiceCert)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(others, func(url string) bool { return isOpenAt(ctx, url, trusted) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	target := strings.TrimPrefix(others[max(i, 0)], "https://")
	if i < 0 { // a recovery by hand needs the folder too
		a.Say("no node of the open service answers, so yours will wait for " + target +
			": for another one, change command.join.target_rpc_address in " + NodeConfigFile)
	}
	return f.writeNode(joinerFiles(&inv.Charter, *at, target, string(trusted)))
}

// probeTimeout bounds the silence of a machine that is off, and so does not even refuse.
const probeTimeout = 5 * time.Second

// isOpenAt reports whether a node is part of the trusted service, and that is open.
func isOpenAt(ctx context.Context, url string, trusted []byte) bool {
	c, err := client.New(client.Options{URL: url, ServiceCert: trusted})
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, timer := silence.WithTimeout(ctx, probeTimeout)
	defer timer.Stop()
	info, err := c.ServiceInfo(ctx)
	return err == nil && info.Status == "Open" && !seeds.IsRemoved(ctx, c)
}

// Complete does the member's part until the service is open, and then makes the profile trust the
// service's certificate authority. It votes for the charter's opening proposal, and nothing else.
// It may be interrupted and called again at any time, also after a recovery.
func (f *Folder) Complete(ctx context.Context, inv *Invitation, a Actor) error {
	if err := f.CheckInvitation(inv); err != nil || f.IsComplete() {
		return err
	}
	s, err := f.newSession(inv, a)
	if err != nil {
		return err
	}
	defer s.close()
	enterOnce := f.enterStep(s)
	if err := s.poll(ctx, 0, func(ctx context.Context) error {
		if err := enterOnce(ctx); err != nil {
			return err
		}
		return s.open(ctx)
	}); err != nil {
		return err
	}
	s.withdrawLateProposal(ctx)
	return f.finish(s)
}

// AwaitOpening is Complete for a member who acts elsewhere. It sends no request.
func (f *Folder) AwaitOpening(ctx context.Context, inv *Invitation, a Actor) error {
	if err := f.CheckInvitation(inv); err != nil || f.IsComplete() {
		return err
	}
	s, err := f.newSession(inv, a)
	if err != nil {
		return err
	}
	defer s.close()
	pin := func(ctx context.Context) error { return f.pin(ctx, s) }
	if err := s.poll(ctx, 0, pin); err != nil {
		return err
	}
	if err := s.poll(ctx, 0, s.checkOpen); err != nil {
		return err
	}
	return f.finish(s)
}

// enterStep returns the step that pins a service, activates the member, and gives its follower a
// key of its own. It does so once in each attempt of the founder.
func (f *Folder) enterStep(s *session) func(context.Context) error {
	entered := ""
	return func(ctx context.Context) (err error) {
		if entered == s.pinned {
			return nil
		}
		if err = f.pin(ctx, s); err == nil {
			err = s.activate(ctx)
		}
		if err == nil && s.charter.Rules.FollowerKeys {
			err = f.NameFollowerKey(ctx, s.client, s.Member, s.Say)
		}
		if err == nil {
			entered = s.pinned
		}
		return err
	}
}

// EnsureFollowerKey gives the member's follower a key at a verified service, if that allows one and
// the member has named none. It returns a *Waiting if another attempt may succeed.
func (f *Folder) EnsureFollowerKey(ctx context.Context, p *Present, url string, m *client.Member,
	say func(string)) error {
	c, err := client.New(client.Options{URL: url, ServiceCert: []byte(p.ServiceCert)})
	if err != nil {
		return err
	}
	defer c.Close()
	return f.NameFollowerKey(ctx, c, m, say)
}

// NameFollowerKey is EnsureFollowerKey over a connection. It only tells of a failure that will not
// pass, since the follower can use the member's key.
func (f *Folder) NameFollowerKey(ctx context.Context, c *client.Client, m *client.Member,
	say func(string)) error {
	file := followerkeys.FileOf(f.FollowerDir())
	err := followerkeys.Ensure(ctx, c, m, file, say)
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if waiting, ok := errors.AsType[*Waiting](classifyRequestError(err)); ok {
		return waiting
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrInvalid) {
		return &Waiting{"a majority of the nodes"}
	}
	say(fmt.Sprintf("your follower has no key of its own, until `concordat gov follower-key` names one: %v", err))
	return nil
}

func (f *Folder) newSession(inv *Invitation, a Actor) (*session, error) {
	if a.Member.ID != f.Card.MemberID() {
		return nil, fmt.Errorf("the member who signs is not the one of %s", CardFile(f.Card.Name))
	}
	pinned, err := f.readPin()
	if err != nil {
		return nil, err
	}
	var known []string
	if pinned != "" {
		known = f.Profile.URLs
	}
	s := &session{
		Actor: a, reader: newReader(&inv.Charter, a, pinned), known: known,
		folder: f, invitation: inv.Fingerprint(), isPinStored: pinned != "",
	}
	if f.mustHandOver(inv) {
		s.instructedDir = f.path(NodeDir)
	}
	return s, nil
}

// finish writes the profile last, so that an interruption leaves the founding to be completed.
func (f *Folder) finish(s *session) error {
	if err := f.replaceFile(AuthorityFile, []byte(s.authority)); err != nil {
		return err
	}
	for _, url := range s.urls() {
		f.addURL(url)
	}
	f.Profile.ServiceCert, f.Profile.Invitation = f.path(AuthorityFile), ""
	if err := f.saveProfile(); err != nil {
		return err
	}
	s.Say("the service is open, as the invitation describes it. Clients trust " + AuthorityFile)
	if !s.active[s.Member.ID] {
		s.Say("it opened without you: `concordat gov activate` makes you an active member")
	}
	return nil
}
