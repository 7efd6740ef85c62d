// implied.go chooses the code for a request that names none. Virtual nodes may run this program,
// but also concordat-node, an enclave in simulation or an emulated machine.

package upgrade

import (
	"slices"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/node/host/run"
	"concordat/node/tools/operate/nodeline"
)

const (
	ownProgramNote  = "No code was named, so the new code is the file of this very program. If the nodes run another one, such as concordat-node or an enclave, name its new version or its --host-data."
	votedCodeNote   = "No code was named, so the new code is that of the upgrade which members last voted for. To upgrade to other code instead, name its program's file, or its --measurement or --host-data."
	nextUpgradeNote = "All seats run the code that members chose last. For a further upgrade, name the new program, or its --measurement or --host-data."
)

// impliedProgram returns the code of the upgrade in force or of the last one, or else this program.
func (s *State) impliedProgram(r *Request, isVoted bool) (program, error) {
	mayBeOwn := s.format == tables.QuoteVirtual &&
		(r.Folder == "" || !nodeline.Folder(r.Folder).RunsOtherProgram())
	var own program
	if mayBeOwn {
		var err error
		if own, err = measureProgram(""); err != nil {
			return own, err
		}
	}
	isListed := mayBeOwn && slices.Contains(s.policy.Virtual.HostData, own.HostData)
	// A program of the nodes' own version is no upgrade, unless a member proposes it as one.
	wantsNext := s.hasOlderNode() || !r.PlanOnly && (!isVoted || r.TrialDays == nil)
	isLeft := func(n *node) bool { return !s.votedCode().matches(n.code) }
	isUnfinished := isVoted && slices.ContainsFunc(s.trusted, isLeft)
	// Members who have gone back to an earlier release try this one again.
	triesAgain := isListed && s.hasOlderNode() && !r.PlanOnly && !r.EndTrial &&
		r.TrialDays == nil && !s.votedCode().matches(own.Code)
	switch {
	case isUnfinished && !r.EndTrial && !s.votedCode().matches(own.Code):
		return program{Code: s.votedCode(), note: votedCodeNote}, nil
	case isUnfinished || isVoted && (r.EndTrial || isListed && !triesAgain):
		return program{Code: s.votedCode()}, nil
	case isListed && !isVoted:
		return own, nil
	case mayBeOwn && wantsNext: // during a trial, this is a fix that has come out
		own.note = ownProgramNote
		return own, nil
	case isVoted:
		return program{Code: s.votedCode(), note: nextUpgradeNote, isOtherBuild: mayBeOwn}, nil
	case !wantsNext && s.runsOnlyListedCode():
		return program{
			Code: s.trusted[0].code, note: nextUpgradeNote, isOtherBuild: mayBeOwn,
			isOnlyRunning: true,
		}, nil
	}
	return program{}, s.askForCode()
}

// Conclusion returns the last line of a plan whose steps are all done, and whether nothing is left
// of the upgrade that the caller may have meant.
func (s *State) Conclusion() (line string, done bool) {
	const otherBuild = "The nodes do not run this build, and no upgrade to it has begun."
	switch t := s.target; {
	case t.isOnlyRunning && t.isOtherBuild:
		return otherBuild, false
	case t.isOnlyRunning:
		return "No upgrade is under way.", true
	case t.isOtherBuild:
		return "The last upgrade is on trial. " + otherBuild, true
	}
	return "The upgrade is complete.", true
}

func (s *State) askForCode() error {
	if s.format == tables.QuoteVirtual {
		return RequestError("the nodes run another program than this one: name the file of its new version, or for an enclave or a machine image --host-data")
	}
	return RequestError("the nodes run on the platform " + s.platform().name + ", where a file does not tell what members must trust: name --measurement or --host-data, as `concordat attest check` prints them")
}

// runsOnlyListedCode reports whether all nodes run one code, and no other may join.
func (s *State) runsOnlyListedCode() bool {
	if len(s.trusted) == 0 || s.isMixed() {
		return false
	}
	settled := *s
	settled.Code = s.trusted[0].code
	return len(settled.listCode())+len(settled.unlistOtherCode()) == 0
}

// hasOlderNode reports whether a node is of an earlier release than this program.
func (s *State) hasOlderNode() bool {
	return slices.ContainsFunc(s.trusted, func(n *node) bool {
		return features.CompareVersions(n.program.Version, run.Version) < 0
	})
}
