// present.go describes a service as it is today.

package founding

import (
	"context"
	"fmt"
	"io"
	"slices"

	"concordat/governance/constitution"
	"concordat/governance/organisation"
	"concordat/node/attest"
	"concordat/node/tools/govern/founding"
)

// presentView is what `join URL` prints as JSON.
type presentView struct {
	Fingerprint  string            `json:"fingerprint"`
	Members      map[string]string `json:"members"` // names by id
	Threshold    uint64            `json:"threshold"`
	Constitution string            `json:"constitution_sha256"`
	Code         founding.Code     `json:"code"`
	URLs         []string          `json:"urls"`
}

func newPresentView(p *founding.Present) presentView {
	v := presentView{
		Fingerprint: founding.KeyFingerprint(p.Trusted()), Members: map[string]string{},
		Threshold: p.Threshold, Constitution: founding.DigestOf(p.Constitution), Code: p.Code,
		URLs: p.URLs(),
	}
	for _, o := range p.Organisations {
		v.Members[o.MemberID] = o.Name
	}
	return v
}

func writePresent(w io.Writer, p *founding.Present, own string) {
	for _, o := range p.Organisations {
		name := p.Organisations.MemberLabel(o.MemberID)
		if o.MemberID == own {
			name += " (you)"
		}
		writeLine(w, "member", "%.8s  %s", o.MemberID, name)
	}
	writeLine(w, "threshold", "%d of their shares open the private ledger", p.Threshold)
	writeLine(w, "constitution", "%s", constitution.Identify(p.Constitution))
	writeCode(w, &p.Code)
	writeLine(w, "fingerprint", "%s", founding.KeyFingerprint(p.Trusted()))
}

const otherProgramWarning = "members have chosen another program than this one: run your node with that"

func presentWarnings(p *founding.Present, id founding.Identity) []string {
	list := slices.Concat(codeWarnings(&p.Code), p.Warnings)
	if p.Threshold == 1 && len(p.Organisations) > 1 {
		list = append(list, thresholdWarning)
	}
	if p.Code.IsOtherProgram() {
		list = append(list, otherProgramWarning)
	}
	o := p.Organisations.ByMember(id.MemberID())
	if o.RecoveryKey == "" {
		list = append(list, "the service has no recovery key of yours, so you get no share")
	}
	if !p.RunsNoNode(id) && (!p.IsInRule(id) || !o.Reserved && p.SeatOf(id) == nil) {
		list = append(list, "the service keeps no seat for you: once your node runs, members have to accept node/join_proposal.json")
	}
	n := organisation.Numbers{Members: len(p.Organisations), Threshold: int(p.Threshold)}
	for _, other := range p.Organisations {
		if other.RecoveryKey != "" {
			n.Shares++
		}
	}
	return withLostKeyCost(list, n)
}

// adviseCode returns the code for a node that joins by an invitation. After the opening, members
// may have voted for other code.
func (a app) adviseCode(ctx context.Context, folder *founding.Folder, invited *founding.Code,
	v attest.Verifier) *founding.Code {
	if !folder.IsComplete() {
		if invited.IsOtherProgram() {
			a.Warn("this program is not the one of the invitation: run your node with the founder's, or the service refuses it")
		}
		return invited
	}
	return a.adviseRunningCode(invited, folder.FetchRunningCode(ctx, v))
}

func (a app) adviseRunningCode(invited *founding.Code, running []founding.Code) *founding.Code {
	if len(running) == 0 {
		a.Warn("no node tells which code the service runs now, and members may have replaced that of the invitation")
		return &founding.Code{Platform: invited.Platform}
	}
	own := slices.IndexFunc(running, func(c founding.Code) bool { return !c.IsOtherProgram() })
	code := &running[max(own, 0)]
	if code.Measurement != invited.Measurement || code.HostData != invited.HostData {
		fmt.Fprintln(a.Err, "members have changed the code since the invitation, to:")
		writeCode(a.Err, code)
	}
	if own < 0 {
		a.Warn(otherProgramWarning)
	}
	return code
}
