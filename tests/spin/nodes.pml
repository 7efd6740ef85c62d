/* Nodes, as node/cluster/boot and governance/approval decide. n is the node, and o another seat. */

#define OWN         part[n]
#define POSITION(o) (IN(o, waiting) -> disk[o] : ledger[part[o]])
#define IS_QUORUM(taken, l) IS_QUORUM_OF(taken, ALL_SEATS, VOTERS_OF(l))
#define IS_STANDING(s) (IS_SUCCESSOR(s) && IN(s, quorate) && HAS_PRIMARY(s))

#define REACHES(from, to) (!IN(to, off) && !(apart & (BIT(from) | BIT(to))) && \
  !SUFFERS(from, NO_WAY_OUT) && !SUFFERS(to, NO_WAY_IN))
#define CONNECTS(o) (!SUFFERS(n, NO_CHANNEL) && !SUFFERS(o, NO_CHANNEL) && !IN(part[o], misdated))
#define SAME_CLOCK(o) (ignoresClocks || !SUFFERS(n, WRONG_CLOCK) && !SUFFERS(o, WRONG_CLOCK))

#define MAY_JOIN(s) (HAS_PRIMARY(s) && !IN(s, seatless) && (!IN(s, unlisted) || joinsUnlisted) && \
  (IN(s, open) -> s >= SERVICE_OF(disk[n]) : \
    (disk[n] || joinsWithoutLedger) && (ledger[s] >= disk[n] || joinsBelowFloor)))

/* What a node sees in one poll, as sets of the other seats. */
hidden byte answering, present, hearing, later, serving, standing, ahead, better, willing, offering;
hidden byte unproven;  /* a waiting node has no certificate, and a stranger none that counts */
byte silent;
hidden int o, own, mine, theirs;

inline poll() {
  answering = 0; present = 0; hearing = 0; later = 0; serving = 0;
  standing = 0; ahead = 0; better = 0; willing = 0; offering = 0;
  own = OWN; mine = (own == NONE -> disk[n] : ledger[own]);
  for (o : 0 .. SEATS - 1) {
    if
    :: o != n && REACHES(n, o) && !IN(o, silent) ->
      k = part[o]; theirs = POSITION(o);
      ADD(answering, BIT(o));
      ADD(present, (SAME_CLOCK(o) && (k == NONE || k != refused[n] || IN(k, quorate))) << o);
      ADD(hearing, REACHES(o, n) << o);
      ADD(later, (SERVICE_OF(theirs) > SERVICE_OF(mine) && !ignoresLaterService) << o);
      ADD(serving, (SERVES(k) && k == SERVICE_OF(mine)) << o);
      ADD(willing, (IN(o, waiting) && theirs && theirs <= mine) << o);
      ADD(offering, MAY_JOIN(k) << o);
      if
      :: theirs && !IN(k, open) && SERVICE_OF(theirs) == SERVICE_OF(mine) ->
        ADD(standing, (IS_STANDING(k) && (own == NONE || theirs >= mine)) << o);
        ADD(ahead, (theirs > mine || theirs == mine && (k != NONE || o < n)) << o);
        ADD(better, (theirs > mine ||
          theirs == mine && !IN(own, quorate) && (IN(k, quorate) || k < own)) << o)
      :: else
      fi
    :: SUFFERS(o, FOREIGN) ->
      ADD(answering, BIT(o)); ADD(present, BIT(o)); ADD(hearing, BIT(o)); ADD(later, BIT(o))
    :: else
    fi
  }
  unproven = (heedsUnproven -> 0 : later & (waiting | off));
  REMOVE(later, unproven); ADD(ahead, unproven); ADD(better, unproven);
  ahead = ahead & present; willing = willing & present; offering = offering & present;
  better = better & present & hearing & (yieldsOnlyToWaiting && IN(own, quorate) -> waiting : 7)
}

/* decide says what a node does, and after how many turns. */
mtype = { Stay, Join, Begin, GiveUp, PassOver };
hidden byte action, after;
#define DO(what, delay) action = what; after = delay
#define QUORUM_WITH(others) IS_QUORUM(BIT(n) | (others), mine)

inline decide() {
  poll(); DO(Stay, 0);
  if  /* within a step, the first option that holds is taken */
  :: IN(n, off) || IN(own, seatless | unlisted)
  :: IN(n, waiting) -> decideWaiting()
  :: asks[n] != NONE -> decideAsking()
  :: else -> decideRunning()
  fi
}

inline decideWaiting() {
  if
  :: BELIEVES_RETIRED(mine, joinsRetired)  /* it asks there in vain */
  :: offering -> DO(Join, 0)
  :: !mine || later || serving || standing || ahead && waitsWithoutLimit
  :: QUORUM_WITH(willing) && willing & hearing -> DO(Begin, COUNT(ahead))
  :: refused[n] != NONE -> DO(GiveUp, 2)  /* it asks there again */
  :: else
  fi
}

inline decideAsking() {
  k = asks[n];
  if
  :: !HAS_PRIMARY(k) || !fault -> DO(GiveUp, 0)
  :: !IN(k, open | quorate) && QUORUM_WITH(present & ~nodes[k]) && !asksWithoutLimit ->
    DO(PassOver, 1)
  :: else
  fi
}

#define IS_HEADLESS (!HAS_PRIMARY(own) && !staysWithoutPrimary)
#define CANNOT_OPEN (later || !IN(own, quorate) && \
  (serving || standing || better && !QUORUM_WITH(present & ~better)))
#define IS_REPLACEABLE \
  (staysForOneApproval -> !approvals[own] : MOST(~approvals[own], MEMBERS_OF(mine)))

inline decideRunning() {
  if
  :: !IN(own, open) && CANNOT_OPEN -> DO(GiveUp, 0)
  :: IS_HEADLESS && HALF(answering & ~nodes[own], VOTERS(own)) -> DO(GiveUp, 0)
  :: !IN(own, open) && better && IS_REPLACEABLE -> DO(GiveUp, 2)
  :: IS_HEADLESS && QUORUM_WITH(answering & waiting) -> DO(GiveUp, 2)
  :: else
  fi
}

/* commit is all of Raft: each node of the service stores the entry. A node that lags is one that
   stopped earlier, or is cut off. */
inline commit(s, entries) {
  ADD(ledger[s], entries); ADD(committed, entries);
  for (i : 0 .. SEATS - 1) {
    if
    :: IN(i, nodes[s]) && (!IN(i, apart) || VOTERS(s) == apart) -> disk[i] = ledger[s]
    :: IN(i, originals[s] & ~nodes[s]) -> ADD(hiddenEntries[i], entries)
    :: else
    fi
  }
}

/* A new seat or approval starts a successor's time limits anew. */
inline noteGain(s) { for (i : 0 .. SEATS - 1) { turns[i] = (IN(i, nodes[s]) -> 0 : turns[i]) } }

inline addVoter(s) {
  if
  :: IN(s, open) -> found = (IN(n, VOTERS(s)) -> 0 : THIRD_VOTER(s)); commit(s, found)
  :: else -> ADD(seated[s], BIT(n)); ADD(quorate, IS_QUORUM(seated[s], ledger[s]) << s)
  fi
}

inline takeSeat(s) {
  /* Any voter may lead. Where time passes, the search goes on to show what that bug does. */
  CHECK(noWrongClockLeads, !SUFFERS(n, WRONG_CLOCK) || deadline && ignoresClocks);
  part[n] = s; disk[n] = ledger[s];
  ADD(nodes[s], BIT(n)); REMOVE(originals[s], BIT(n)); REMOVE(waiting, BIT(n));
  noteGain(s); addVoter(s)
}

/* join asks the best service on offer. A node that is not reached stays Pending. */
#define RANK(s) (IN(s, open) << 20 | IN(s, quorate) << 19 | ledger[s] << 3 | NONE - s)
inline join() {
  k = NONE;
  for (i : 0 .. SEATS - 1) {
    if
    :: IN(i, offering) && RANK(part[i]) > RANK(k) -> o = i; k = part[i]
    :: else
    fi
  }
  CHECK(listedCodeOnly, !IN(k, unlisted));
  if
  :: CONNECTS(o) -> printf("> node %d joins service %d\n", n, k); takeSeat(k)
  :: else ->
    printf("> node %d asks service %d in vain\n", n, k);
    asks[n] = k; turns[n] = 0; REMOVE(waiting, BIT(n));
    if
    :: seatsUnreached -> addVoter(k)
    :: else
    fi
  fi
}

hidden byte withinBounds;
inline begin() {
  k = SERVICE_OF(disk[n]);
  do
  :: ledger[k] -> k++
  :: else -> break
  od;
  CHECK(withinBounds, k != NONE);
  printf("> node %d begins service %d with ledger %d\n", n, k, disk[n]);
  ledger[k] = disk[n]; ADD(misdated, SUFFERS(n, WRONG_CLOCK) << k); takeSeat(k)
}

/* leave ends a node's keys. */
inline leave(seat) {
  k = part[seat]; part[seat] = NONE; asks[seat] = NONE; turns[seat] = 0;
  REMOVE(nodes[k], BIT(seat)); REMOVE(waiting, BIT(seat));
  if
  :: !nodes[k] && IS_SUCCESSOR(k) -> endSuccessor(k)
  :: else
  fi
}

/* endSuccessor frees an index, unless a member has a checkpoint of that successor. */
inline endSuccessor(s) {
  seated[s] = 0; approvals[s] = 0; votes[s] = 0; unaware[s] = 0;
  REMOVE(quorate, BIT(s)); REMOVE(unlisted, BIT(s)); REMOVE(misdated, BIT(s));
  REMOVE(seatless, BIT(s)); REMOVE(overridden, BIT(s)); REMOVE(unheard, BIT(s));
  for (o : 0 .. SEATS - 1) {
    refused[o] = (refused[o] == s -> NONE : refused[o]);
    if
    :: asks[o] == s -> asks[o] = NONE; turns[o] = 0; ADD(waiting, BIT(o))
    :: else
    fi
  }
  if
  :: IN(s, ALL_NOTED)
  :: else -> ledger[s] = 0; REMOVE(interrupted, BIT(s))
  fi
}

inline carryOut() {
  if
  :: action == Stay -> turns[n] = 0
  :: turns[n] < after
  :: action == Join -> join()
  :: action == Begin ->
    attempts = attempts + (deadline > 0); CHECK(attemptsEnd, attempts <= 6);
    begin()
  :: else ->
    printf("> node %d gives up\n", n);
    refused[n] = (action == PassOver && !forgetsRefusal -> asks[n] : NONE);
    leave(n); ADD(waiting, BIT(n))
  fi
}

#define IS_READY(s) (IS_SUCCESSOR(s) && HAS_PRIMARY(s) && IN(s, quorate | seatless))
#define CARRIES(yes) (2 * COUNT(yes) + halfOpens > COUNT(MEMBERS_OF(ledger[OWN])))
#define LEADS ((nodes[OWN] & (BIT(n) - 1)) == 0)
#define STARTS (IN(n, off) && !SUFFERS(n, OFF | FOREIGN))
#define OPENS (LEADS && IS_READY(OWN) && \
  (CARRIES(approvals[OWN]) || CARRIES(votes[OWN]) || unattended && certifiesUnattended))

proctype node(byte n) {
end:
  do
  :: STEP(STARTS)
      printf("> node %d starts with ledger %d\n", n, disk[n]);
      REMOVE(off, BIT(n)); ADD(waiting, BIT(n))
    END
  :: atomic {
      !forked && !IN(n, off) && !SERVES(OWN);
      if
      :: true
      :: silences -> silent = BIT((n + 1) % SEATS)
      :: silences -> silent = BIT((n + 2) % SEATS)
      fi;
      d_step {
        if
        :: silent -> printf("> node %d misses an answer\n", n); silences--; downtime = 0
        :: else
        fi;
        decide(); carryOut(); silent = 0
      }
    }
  :: STEP(OPENS)
      own = OWN; printf("> service %d opens\n", own);
      checkOpening(own);
      ADD(open, BIT(own)); ADD(openedByApprovals, CARRIES(approvals[own]) << own);
      interrupted = 0; approvals[own] = 0; votes[own] = 0; unaware[own] = 0;
      noteGain(own); commit(own, OPENING(own))
    END
  od
}
