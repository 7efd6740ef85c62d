/* Members and their followers, as ledger/witness decides. m is the member. Neither has to take a
   step before the next event, so a follower may be behind by any amount. */

#define FOLLOWER_RUNS (!SUFFERS(m, DEAD_FOLLOWER))
#define IS_ASKED(s)   (IS_READY(s) && IN(m, MEMBERS_OF(ledger[s])))

/* One decision for an approval and a vote. A share asks it once more, which adds no state. */
#define CONTINUES(s) \
  ((HAS(ledger[s], memory[m]) || ignoresMemory) && (HAS(BIT(s), noted[m]) || helpsTwice))
#define MAY_HELP(s, accepted) ((!IN(s, unlisted) || helpsUnlisted) && \
  (CONTINUES(s) || (accepted) & ACCEPT_LOSS) && \
  (!SEES_PRIMARY || (accepted) & ACCEPT_FORK))
#define SEES_PRIMARY \
  (!IN(m, deaf) && (SEATS_WITH(SERVES_AT) || BELIEVES_RETIRED(memory[m], heedsRetired)))

#define VERIFIES(s) (ledger[s] > memory[m] && HAS(ledger[s], memory[m]) && FOLLOWER_RUNS && \
  IN(m, MEMBERS_OF(ledger[s] & ~REMOVAL)) && (IN(s, open | quorate) || verifiesWithoutQuorum))
#define APPROVES(s) (IS_ASKED(s) && !IN(m, approvals[s]) && FOLLOWER_RUNS && !IN(s, seatless) && \
  HAS(memory[m], ledger[s]) && MAY_HELP(s, approvesBesidePrimary * ACCEPT_FORK))
#define VOTES(s) (byHand && IS_ASKED(s) && !IN(m, votes[s]) && \
  MAY_HELP(s, overrides | (votesBesidePrimary || overrides && oneOverrideForAll) * ACCEPT_FORK))

/* A thief makes none of the follower's checks. Only those of the service are left. */
#define THIEF_HELPS(s) (IS_ASKED(s) && !IN(m, approvals[s]) && !IN(s, unlisted) && \
  (!IN(s, seatless) || followerKeysVote))

/* A checkpoint stands until the member has verified that service's opening, or a sibling's. */
#define IS_SIBLING(a, b) (SERVICE_OF(ledger[a] & (OPENING(a) - 1)) == \
  SERVICE_OF(ledger[b] & (OPENING(b) - 1)))
inline verify(s) {
  printf("> follower %d verifies ledger %d\n", m, ledger[s]);
  memory[m] = ledger[s];
  for (k : 1 .. SERVICES - 1) {
    if
    :: noted[m] && memory[m] & OPENING(k) ->
      for (i : 1 .. SERVICES - 1) {
        REMOVE(noted[m],
          (i == k || IS_SIBLING(i, k) && IN(k, openedByApprovals) && !keepsSiblings) << i)
      }
    :: else
    fi
  }
}

inline help(s) {
  checkHelp(s); ADD(unheard, ((IN(m, deaf) || apart) && SEATS_WITH(MAY_SERVE_AT)) << s);
  REMOVE(deaf, BIT(m));
  ADD(noted[m], BIT(s)); ADD(unaware[s], HAS(ledger[s], memory[m]) << m)
}

/* consider has all that a member does about the service at one seat. */
#define IS_FIRST_AT(seat) ((nodes[part[seat]] & (BIT(seat + 1) - 1)) == BIT(seat))
inline consider(seat) {
  if
  :: STEP(IS_FIRST_AT(seat) && VERIFIES(part[seat])) verify(part[seat]) END
  :: STEP(IS_FIRST_AT(seat) && APPROVES(part[seat]))
      k = part[seat]; printf("> follower %d approves service %d\n", m, k);
      help(k); ADD(approvals[k], BIT(m)); noteGain(k)
    END
  :: STEP(IS_FIRST_AT(seat) && VOTES(part[seat]))
      k = part[seat]; printf("> member %d votes for service %d\n", m, k);
      ADD(overridden, !MAY_HELP(k, 0) << k);
      help(k); ADD(votes[k], BIT(m))
    END
  :: STEP(IN(m, stolenKeys) && IS_FIRST_AT(seat) && THIEF_HELPS(part[seat]))
      k = part[seat]; printf("> a thief signs for service %d as follower %d\n", k, m);
      ADD(approvals[k], BIT(m)); noteGain(k)
    END
  fi
}

proctype member(byte m) {
end:
  do
  :: consider(0)
  :: consider(1)
  :: consider(2)
  :: STEP(misses) printf("> member %d will miss an answer\n", m); misses--; ADD(deaf, BIT(m)) END
  :: STEP(originals[0] && VERIFIES(0)) verify(0) END  /* it reaches an original for a moment */
  od
}

/* reportSeen is `status`, as governance/electorate decides. Checking in adds no state, since a
   follower that remembers a change goes on remembering it. */
hidden byte former;
inline countChange(change) {
  former = MEMBERS_OF((countsPresentMembers -> committed : committed & (change - 1)));
  knowing = 0;
  for (k : 0 .. MEMBERS - 1) {
    ADD(knowing, ((memory[k] & change && (!noted[k] || countsDespiteApproval) ||
      IN(k, stolenKeys)) &&
      (IN(k, MEMBERS_OF(committed)) || countsRemovedMembers)) << k)
  }
  ADD(found, (2 * COUNT(knowing & former) + countsLessThanHalf >= COUNT(former) -> change : 0))
}

#define CHANGES (committed & (ADDITION | REMOVAL))
inline reportSeen() {
  found = 0; countChange(ADDITION); countChange(REMOVAL);
  if
  :: HAS(found, CHANGES) || found & REMOVAL && countsLastChangeOnly ->
    printf("> status calls the changes of the members seen\n"); seen = CHANGES
  :: else
  fi
}
