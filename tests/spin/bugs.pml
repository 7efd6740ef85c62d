/* Each of these settings takes one safeguard away. A search must find each. */

/* Quorums. */
hidden byte needsMostVoters;
hidden byte needsNoVoters;
hidden byte needsOnlyVoters;

/* Nodes. */
hidden byte joinsBelowFloor;
hidden byte joinsWithoutLedger;
hidden byte joinsUnlisted;
hidden byte seatsUnreached;
hidden byte ignoresClocks;
hidden byte waitsWithoutLimit;
hidden byte asksWithoutLimit;
hidden byte forgetsRefusal;
hidden byte staysForOneApproval;
hidden byte yieldsOnlyToWaiting;
hidden byte ignoresLaterService;
hidden byte heedsUnproven;
hidden byte staysWithoutPrimary;
hidden byte joinsRetired;
hidden byte followerKeysVote;
hidden byte halfOpens;
hidden byte certifiesUnattended;

/* Members and followers. */
hidden byte ignoresMemory;
hidden byte helpsTwice;
hidden byte helpsUnlisted;
hidden byte approvesBesidePrimary;
hidden byte votesBesidePrimary;
hidden byte oneOverrideForAll;
hidden byte heedsRetired;
hidden byte keepsSiblings;
hidden byte verifiesWithoutQuorum;

/* When a change of the members is seen. */
hidden byte countsPresentMembers;
hidden byte countsRemovedMembers;
hidden byte countsLessThanHalf;
hidden byte countsLastChangeOnly;
hidden byte countsDespiteApproval;
