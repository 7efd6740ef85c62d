/* The protocol of node/cluster/recovery/DESIGN.md, for Spin. doc.go says how to run it.

   This file has the settings and the state. The actors are in the files that it includes. */

/* Settings. How often each event may happen: */
byte writes;           /* a client's transaction is committed; at most 1 */
byte additions;        /* three members add two more; at most 1 */
byte removals;         /* then they remove member 0, who may forget the ledger; at most 1 */
byte tails;            /* at a power cut one disk has an entry that is not committed; at most 1 */
byte cuts;             /* all nodes lose power, and a lasting fault is drawn */
byte stops;            /* one node loses power */
byte repairs;          /* the lasting fault ends */
byte backups;          /* all disks and folders are copied; the first copy is of the founding */
byte oldDisks;         /* a disk is put back from its copy */
byte lostDisks;
byte oldFolders;       /* a follower's folder is put back from its copy */
byte twins;            /* a copy of a running node takes its address, and the original goes on */
byte silences;         /* a node misses an answer in one poll */
byte misses;           /* a member or follower misses the answers of a running service */
byte partitions;       /* a running node is cut off from the others, until a repair */
byte retirements;      /* the write retires a fourth node, which goes on naming a primary */
byte lies;             /* forged answers make a node begin a successor */
byte rogues;           /* unlisted code begins a successor, and makes its other nodes up */
byte recovers;         /* an operator starts a node with command.type Recover */

hidden byte byHand;     /* members run `recover approve` */
hidden byte overrides;  /* ... with this set of overrides, where it refuses */
hidden byte stolenKeys; /* the set of members whose followers' keys a thief has */
hidden byte unattended; /* members have voted for unattended_recovery */
hidden byte faults;     /* the set of lasting faults to draw from */
hidden byte deadline;   /* the service is back after so many turns of 15 s; 0: no time passes */
hidden byte noRisks;    /* no risk that the design names excuses a violation */
hidden byte groups;     /* search quorums.pml instead */

#define ACCEPT_LOSS 1
#define ACCEPT_FORK 2

/* Lasting faults. Each is at one organisation. */
#define OFF           1
#define WRONG_CLOCK   2   /* others refuse the certificates that it issues */
#define UNJOINABLE    4   /* it asks and answers, but has no channel to any node */
#define NO_WAY_OUT    8   /* it answers, but reaches no node */
#define NO_WAY_IN     16  /* it asks, but no node reaches it */
#define OLD_DISK      32
#define DEAD_FOLLOWER 64
#define FOREIGN       128 /* its node is off, and a stranger there claims a later service */
#define NO_CHANNEL    (UNJOINABLE | NO_WAY_OUT | NO_WAY_IN)
#define ANY_FAULT     255

/* Sets of seats, members, services and entries are bits. */
#define BIT(i)            (1 << (i))
#define IN(i, set)        ((set) >> (i) & 1)
#define HAS(set, part)    (((part) & ~(set)) == 0)
#define ADD(set, part)    set = set | (part)
#define REMOVE(set, part) set = set & ~(part)
#define COUNT(set)        size[set]
#define MOST(part, set)   (2 * COUNT((part) & (set)) > COUNT(set))
#define HALF(part, set)   (2 * COUNT((part) & (set)) >= COUNT(set))
hidden byte size[32];

#define SEATS     3
#define ALL_SEATS 7
#define MEMBERS   5
#define SERVICES  5
#define NONE      SERVICES  /* an index whose service stays unused */
#define SEATS_WITH(is)    (is(0) | is(1) << 1 | is(2) << 2)

/* A ledger is a set of entries. A successor has a higher index than the service that it continues,
   so the greater number is the better position. 0 is no ledger. */
#define WRITE             1
#define RETIREMENT        WRITE
#define ADDITION          2
#define REMOVAL           4
#define TAIL              8
#define OPENING(s)        (16 << 2 * (s))
#define THIRD_VOTER(s)    (32 << 2 * (s))
#define FOUNDING          OPENING(0)
#define SERVICE_OF(l)     newest[(l) >> 4]
#define VOTERS_OF(l)      ((l) & THIRD_VOTER(SERVICE_OF(l)) -> ALL_SEATS : seated[SERVICE_OF(l)])
#define MEMBERS_OF(l)     (((l) & ADDITION -> 31 : 7) & ~((l) & REMOVAL -> 1 : 0))
hidden byte newest[1024];

/* Services. An unused one has no ledger. */
short ledger[SERVICES + 1];
byte seated[SERVICES + 1];     /* the seats that were taken before it opened */
byte nodes[SERVICES + 1];      /* the seats whose nodes run in it */
byte originals[SERVICES + 1];  /* the same for nodes that have lost their address to a twin */
byte approvals[SERVICES + 1];  /* members */
byte votes[SERVICES + 1];
byte open, openedByApprovals, unlisted;
byte misdated;                 /* a wrong clock has dated its certificate */
byte quorate;                  /* it has a quorum of seats */
byte seatless;                 /* Recover began it */

#define VOTERS(s)       (ledger[s] & THIRD_VOTER(s) -> ALL_SEATS : seated[s])
#define CAN_AGREE(set, s) \
  (MOST((set) & ~apart, VOTERS(s)) || VOTERS(s) == ((set) & apart) && apart)
#define HAS_PRIMARY(s)  (CAN_AGREE(nodes[s], s) || IN(s, unlisted))
#define SERVES(s)       (IN(s, open) && HAS_PRIMARY(s))
#define COMMITS(s)      (IN(s, open) && CAN_AGREE(nodes[s] | originals[s], s))
/* ... or would without the partition: */
#define MAY_COMMIT(s)   (IN(s, open) && MOST(nodes[s] | originals[s], VOTERS(s)))
#define IS_SUCCESSOR(s) (ledger[s] && !IN(s, open))

/* Seats. A node is off, waits, asks a service in vain, or is part of one. */
short disk[SEATS], diskCopy[SEATS] = FOUNDING;
byte part[SEATS];
byte off, waiting;
byte apart;                  /* the seat that a partition has cut off */
byte asks[SEATS] = NONE;
byte refused[SEATS] = NONE;  /* the successor that it has failed to join */
byte turns[SEATS];           /* how long its time limit has run */

/* Members. Each has one memory, for its follower and for its own votes. */
short memory[MEMBERS], memoryCopy[SEATS] = FOUNDING;
byte noted[MEMBERS];  /* the successors of which it has a voted checkpoint */
byte deaf;            /* to these, all other services seem silent until their next help */
byte seen;            /* the changes of the members, once `status` has called all of them seen */
#define ALL_NOTED (noted[0] | noted[1] | noted[2] | noted[3] | noted[4])

/* The retired node has no seat, and survives each power cut. Whoever lacks its retirement believes
   it, until it has been without a primary for a turn. */
bool retiredRuns;
#define BELIEVES_RETIRED(l, bug) (retiredRuns && (bug || !((l) & RETIREMENT) && !downtime))

byte fault, faultAt;
#define SUFFERS(n, kinds) (fault & (kinds) && faultAt == (n))

/* What happened. No actor reads this. */
short committed;
short hiddenEntries[SEATS];  /* what a seat had, on a disk that it no longer presents */
byte unaware[SERVICES + 1];  /* members who helped it, and then knew of nothing that it lacks */
byte forgetful;              /* members whose folders were put back */
byte overridden;             /* successors for which a member used an override */
byte unheard;                /* successors that got help beside a service which showed no primary */
byte interrupted;            /* successors that lost a node to a power cut */
byte attempts, downtime;     /* successors and turns since the last event */
bool forked;                 /* there are two histories, which ends the search */

hidden int i, k, found;  /* scratch, within one step */

/* A step is indivisible, and can be taken whenever its guard holds. */
#define STEP(guard) d_step { !forked && (guard) ->
#define END         ; skip }

#include "bugs.pml"
#include "settings.pml"  /* the test writes it */
#include "properties.pml"
#include "quorums.pml"
#include "nodes.pml"
#include "members.pml"
#include "events.pml"

init {
  atomic {
    d_step {
      configure();
      for (i : 1 .. 31) { size[i] = size[i / 2] + i % 2 }
      for (i : 4 .. 1023) { newest[i] = newest[i / 4] + 1 }
      for (i : 0 .. SEATS - 1) { disk[i] = FOUNDING; memory[i] = FOUNDING }
      ledger[0] = FOUNDING; committed = FOUNDING;
      seated[0] = ALL_SEATS; nodes[0] = ALL_SEATS; open = BIT(0)
    }
    run node(0); run node(1); run node(2);
    run member(0); run member(1); run member(2);
    if
    :: additions -> run member(3); run member(4)
    :: else
    fi;
    if
    :: groups -> run quorums()
    :: else -> run events()
    fi
  }
}
