//go:build integration

package spin

// All events at once would be too many states, so each search has a few.
const (
	allGroups     = "groups=1"
	powerCuts     = "writes=1; cuts=2"
	restores      = "writes=1; backups=1; cuts=1; oldDisks=2; oldFolders=1"
	twoSuccessors = "cuts=2; oldDisks=2"
	forgeries     = "writes=1; stops=3; lostDisks=1; lies=1"
	unlistedCode  = "cuts=1; rogues=1; byHand=1; unattended=1"
	twins         = "writes=1; twins=3"
	besidePrimary = "writes=1; stops=1; recovers=1; byHand=1"
	votes         = "writes=1; stops=2; recovers=1; byHand=1"
	acceptedLoss  = besidePrimary + "; overrides=ACCEPT_LOSS"
	acceptedFork  = besidePrimary + "; overrides=ACCEPT_FORK"
	addition      = "additions=1; cuts=1; oldDisks=2"
	removal       = "removals=1; cuts=1; oldDisks=2"
	twoMembers    = "removals=1; cuts=1; recovers=1; byHand=1"
	twoChanges    = "additions=1; removals=1; twins=2"
	wrongClock    = "cuts=1; faults=WRONG_CLOCK"
	missedAnswers = besidePrimary + "; misses=2"
	partition     = "writes=1; partitions=1; stops=3; repairs=1"
	partedRecover = "partitions=1; stops=1; recovers=1; byHand=1; repairs=1"
	oneStolenKey  = "stolenKeys=1; writes=1; cuts=1; oldDisks=2"
	allStolenKeys = "stolenKeys=7; writes=1; stops=2; recovers=1"

	// In these, time passes.
	anyFault     = "deadline=3; writes=1; tails=1; cuts=1; faults=ANY_FAULT"
	lastingClock = "deadline=3; cuts=1; faults=WRONG_CLOCK"
	lateNode     = "deadline=3; cuts=2; faults=OFF"
	oldDisk      = "deadline=3; writes=1; stops=1; cuts=1; faults=OLD_DISK"
	twoFaults    = "deadline=3; tails=1; cuts=2; faults=ANY_FAULT"
	endingFault  = "deadline=3; tails=1; cuts=1; faults=ANY_FAULT; repairs=1"
	race         = "silences=1; " + oldDisk
	threeCuts    = "deadline=3; cuts=3; faults=DEAD_FOLLOWER"
	singleStops  = "deadline=3; stops=3"
	lostDisk     = "deadline=3; cuts=2; lostDisks=1"
	cutOffNode   = "deadline=3; writes=1; partitions=1; stops=1; repairs=1"
	retiredNode  = "deadline=3; retirements=1; cuts=1; faults=OFF"
)

// proofs have no counterexample.
var proofs = []string{
	powerCuts, allGroups, restores, twoSuccessors, forgeries, unlistedCode, twins, votes,
	acceptedLoss, acceptedFork, addition, removal, twoChanges, wrongClock, anyFault, lastingClock,
	lateNode, oldDisk, twoFaults, endingFault, singleStops, race, threeCuts, twoMembers,
	besidePrimary, missedAnswers, partition, partedRecover, oneStolenKey, allStolenKeys, lostDisk,
	cutOffNode, retiredNode,
}

// findings put back the rules of 859a509f with which real processes have failed.
var findings = []mutation{
	// `recover approve` opens a second service beside the running one.
	{"votesBesidePrimary", besidePrimary, "oneService"},
	// Two of five members open an older copy, although three followers have seen the change.
	{"countsPresentMembers", addition, "noFormerMajority"},
	// One wrong clock keeps the service down.
	{"ignoresClocks waitsWithoutLimit asksWithoutLimit", lastingClock, "twoOfThreeSuffice"},
	// Two of three nodes are too few after one has missed a recovery.
	{"needsMostVoters", lateNode, "twoOfThreeSuffice"},
	// One stale approval holds an older copy in place.
	{"staysForOneApproval", oldDisk, "twoOfThreeSuffice"},
}

var mutations = []mutation{
	{"needsNoVoters", allGroups, "quorumHasEachCommit"},
	{"needsOnlyVoters", allGroups, "quorumsIntersect"},
	{"joinsBelowFloor", forgeries, "disksLoseNothing"},
	{"joinsWithoutLedger", forgeries, "disksLoseNothing"},
	{"joinsUnlisted", unlistedCode, "listedCodeOnly"},
	{"seatsUnreached", anyFault, "attemptsEnd"},
	{"ignoresClocks", wrongClock, "noWrongClockLeads"},
	{"waitsWithoutLimit", anyFault, "twoOfThreeSuffice"},
	{"asksWithoutLimit", anyFault, "twoOfThreeSuffice"},
	{"forgetsRefusal", anyFault, "twoOfThreeSuffice"},
	{"yieldsOnlyToWaiting", race, "twoOfThreeSuffice"},
	{"ignoresLaterService", twoFaults, "twoOfThreeSuffice"},
	{"heedsUnproven", anyFault, "twoOfThreeSuffice"},
	{"staysWithoutPrimary", singleStops, "twoOfThreeSuffice"},
	{"joinsRetired", retiredNode, "twoOfThreeSuffice"},
	{"heedsRetired", retiredNode, "twoOfThreeSuffice"},
	{"followerKeysVote", allStolenKeys, "followerKeysOnlyApprove"},
	{"halfOpens", twoMembers, "oneHistory"},
	{"certifiesUnattended", unlistedCode, "certifiedByMembers"},
	{"ignoresMemory", restores, "followersLoseNothing"},
	{"helpsTwice", twoSuccessors, "oneHistory"},
	{"helpsUnlisted", unlistedCode, "listedCodeOnly"},
	{"approvesBesidePrimary", twins, "oneService"},
	{"oneOverrideForAll", acceptedLoss, "oneService"},
	{"keepsSiblings", threeCuts, "twoOfThreeSuffice"},
	{"verifiesWithoutQuorum", anyFault, "twoOfThreeSuffice"},
	{"countsRemovedMembers", removal, "noFormerMajority"},
	{"countsLessThanHalf", addition, "noFormerMajority"},
	{"countsLastChangeOnly", twoChanges, "noFormerMajority"},
	{"countsDespiteApproval", twoChanges, "noFormerMajority"},
}

// risks are what the design says remains possible. The model reaches each.
var risks = []search{
	{"an old disk loses what followers have not seen", "noRisks=1; " + restores, "disksLoseNothing"},
	{"an unseen change is lost", "noRisks=1; " + addition, "disksLoseNothing"},
	{"twins open beside the originals", "noRisks=1; " + twins, "oneService"},
	{"a restored follower approves twice", "noRisks=1; oldFolders=1; " + twoSuccessors, "oneHistory"},
	{"members miss the answers of a running service", "noRisks=1; " + missedAnswers, "oneService"},
	{"a partition hides a quorum from members", "noRisks=1; " + partedRecover, "oneService"},
	{"a stolen key approves twice", "noRisks=1; stolenKeys=1; " + twoSuccessors, "oneHistory"},
	{"a power cut wastes approvals", "noRisks=1; " + lateNode, "twoOfThreeSuffice"},
}
