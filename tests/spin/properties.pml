/* The design's invariants and the manual's promise. They judge by what happened, and use none of
   the protocol's rules. A violated assertion shows the name of its property. */

hidden byte oneHistory, oneService, followersLoseNothing, disksLoseNothing, listedCodeOnly,
  certifiedByMembers, noFormerMajority, noWrongClockLeads, twoOfThreeSuffice, attemptsEnd,
  followerKeysOnlyApprove;

#define CHECK(property, holds) property = (holds); assert(property)
#define RISK(happened)         (!noRisks && (happened))
#define ACCEPTED(s, override)  (IN(s, overridden) && overrides & (override))

hidden int entry, lost, knowing, hiding, able;

/* checkOpening judges a successor that the authority certifies. */
inline checkOpening(s) {
  CHECK(certifiedByMembers, approvals[s] || votes[s]);
  CHECK(followerKeysOnlyApprove, !IN(s, seatless) || votes[s]);
  CHECK(listedCodeOnly, !IN(s, unlisted));
  CHECK(noFormerMajority, HAS(ledger[s], seen) ||
    RISK(ACCEPTED(s, ACCEPT_LOSS) || forgetful || stolenKeys));
  for (k : 0 .. SERVICES - 1) {
    if
    :: IN(k, open) && !(ledger[s] & OPENING(k)) ->
      CHECK(oneHistory, RISK(ACCEPTED(s, ACCEPT_LOSS) || ACCEPTED(k, ACCEPT_LOSS) || forgetful ||
        stolenKeys || (ledger[s] ^ ledger[k]) & (ADDITION | REMOVAL) & ~seen));
      forked = true
    :: ledger[s] & OPENING(k) && MAY_COMMIT(k) ->
      CHECK(oneService,
        RISK(ACCEPTED(s, ACCEPT_FORK) || originals[k] || IN(s, unheard & seatless)));
      forked = true
    :: else
    fi
  }
  lost = (forked || RISK(ACCEPTED(s, ACCEPT_LOSS)) -> 0 : committed & ~ledger[s]);
  do
  :: lost -> entry = lost & -lost; REMOVE(lost, entry); checkLoss(s)
  :: else -> break
  od;
  committed = ledger[s]; seen = seen & committed
}

/* checkLoss judges a successor that opens without a committed entry. */
inline checkLoss(s) {
  knowing = 0; hiding = 0;
  for (k : 0 .. MEMBERS - 1) { ADD(knowing, HAS(memory[k], entry) << k) }
  for (k : 0 .. SEATS - 1) { ADD(hiding, HAS(hiddenEntries[k], entry) << k) }
  CHECK(followersLoseNothing, !HALF(knowing & ~unaware[s] & ~stolenKeys, MEMBERS_OF(ledger[s])));
  CHECK(disksLoseNothing, RISK(hiding & seated[s] || IN(s, seatless)))
}

/* checkHelp judges an approval or a vote. What a missed answer does is judged at the opening. */
#define SERVES_AT(o)    COMMITS(part[o])
#define MAY_SERVE_AT(o) MAY_COMMIT(part[o])
inline checkHelp(s) {
  CHECK(oneService, !SEATS_WITH(SERVES_AT) || IN(m, deaf) || RISK(ACCEPTED(s, ACCEPT_FORK)))
}

/* The service is back if all sound nodes are in it, and it commits. */
#define SOUND \
  (ALL_SEATS & ~apart & ~(fault & (OFF | FOREIGN | WRONG_CLOCK | NO_CHANNEL) -> BIT(faultAt) : 0))
#define IS_BACK_AT(o) (COMMITS(part[o]) && HAS(nodes[part[o]], SOUND))
#define IS_BACK SEATS_WITH(IS_BACK_AT)

/* checkOutage judges a service that is not back at the deadline, while the fault still lasts. The
   only excuse is that an earlier recovery has left too few followers: a power cut has wasted their
   approvals, or they have since verified an entry that it dropped. A successor that gives way
   cannot know of wasted approvals, so after those its own count too. */
#define UNDER_WAY (open | BIT(part[0]) | BIT(part[1]) | BIT(part[2]))
#define WASTED (ALL_NOTED & interrupted -> interrupted | ~UNDER_WAY : 0)
#define IS_STRANDED(m) (noted[m] & WASTED || \
  memory[m] & ~committed & TAIL && SERVICE_OF(memory[m]) < SERVICE_OF(committed))
inline checkOutage() {
  able = 0;
  for (k : 0 .. MEMBERS - 1) {
    ADD(able, (!SUFFERS(k, DEAD_FOLLOWER) && !IS_STRANDED(k)) << k)
  }
  CHECK(twoOfThreeSuffice, RISK(!MOST(able, MEMBERS_OF(committed))))
}
