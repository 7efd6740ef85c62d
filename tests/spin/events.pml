/* What clients, operators, faults and time do. An event may come after any step. */

#define EVENT(budget, guard) STEP(budget && (guard)) budget--; attempts = 0; downtime = 0;

#define CURRENT SERVICE_OF(committed)

inline stop(seat) {
  ADD(interrupted, (deadline && IS_SUCCESSOR(part[seat])) << part[seat]);
  leave(seat); refused[seat] = NONE; ADD(off, BIT(seat))
}

inline restoreDisk(seat) {
  printf("> seat %d gets a disk with ledger %d\n", seat, diskCopy[seat]);
  ADD(hiddenEntries[seat], disk[seat] & ~diskCopy[seat]); disk[seat] = diskCopy[seat]
}

#define CAN_BEGIN (IN(n, waiting) && disk[n])

/* localEvent has the events at organisation n. */
inline localEvent() {
  if
  :: EVENT(stops, OWN != NONE) printf("> node %d stops\n", n); stop(n) END
  :: EVENT(oldDisks, IN(n, off) && disk[n] != diskCopy[n]) restoreDisk(n) END
  :: EVENT(lostDisks, IN(n, off)) printf("> seat %d loses its disk\n", n); disk[n] = 0 END
  :: EVENT(oldFolders, memory[n] != memoryCopy[n] || noted[n])
      printf("> follower %d is restored\n", n);
      memory[n] = memoryCopy[n]; noted[n] = 0; ADD(forgetful, BIT(n))
    END
  :: EVENT(twins, IN(OWN, open))
      printf("> a twin takes the address of node %d\n", n);
      ADD(originals[OWN], BIT(n)); stop(n)
    END
  :: EVENT(partitions, !apart && OWN != NONE)
      printf("> node %d is cut off\n", n); apart = BIT(n)
    END
  :: EVENT(lies, CAN_BEGIN) printf("> answers are forged\n"); begin() END
  :: EVENT(recovers, CAN_BEGIN) printf("> Recover\n"); begin(); ADD(seatless, BIT(OWN)) END
  :: EVENT(rogues, CAN_BEGIN)
      printf("> unlisted code runs\n"); begin();
      ADD(unlisted, BIT(OWN)); ADD(quorate, BIT(OWN))
    END
  fi
}

#define DRAW(kind) :: faults & kind -> fault = kind
inline cutPower() {
  cuts && !forked;
  if
  :: tails && COMMITS(CURRENT) ->
    select (n : 0 .. 2); tails--; ADD(disk[n], IN(n, nodes[CURRENT]) * TAIL); n = 0
  :: true
  fi;
  EVENT(cuts, true)
    for (i : 0 .. SEATS - 1) { stop(i) }
    fault = 0; faultAt = 0
  END;
  if
  :: faults ->
    if
    DRAW(OFF) DRAW(WRONG_CLOCK) DRAW(UNJOINABLE) DRAW(NO_WAY_OUT) DRAW(NO_WAY_IN)
    DRAW(OLD_DISK) DRAW(DEAD_FOLLOWER) DRAW(FOREIGN)
    fi;
    select (faultAt : 0 .. 2)
  :: true
  fi;
  printf("> the power fails; lasting fault %d at %d\n", fault, faultAt);
  if
  :: fault == OLD_DISK -> restoreDisk(faultAt); fault = 0; faultAt = 0
  :: else
  fi
}

/* Time limits are long: a turn passes only when no node and no follower has a step left. */
hidden byte busy, timed;
inline passTime() {
  busy = false; timed = 0;
  for (m : 0 .. MEMBERS - 1) {
    for (o : 0 .. SEATS - 1) { k = part[o]; busy = busy || VERIFIES(k) || APPROVES(k) }
  }
  do
  :: n < SEATS && !busy ->
    decide(); ADD(timed, (action != Stay) << n);
    busy = STARTS || OPENS || action != Stay && turns[n] >= after;
    n++
  :: else -> break
  od;
  n = 0; m = 0;
  if
  :: busy
  :: downtime == deadline -> checkOutage()
  :: else ->
    printf("> a turn passes\n"); downtime++;
    for (i : 0 .. SEATS - 1) { turns[i] = (IN(i, timed) -> turns[i] + 1 : 0) }
  fi
}

proctype events() {
  byte n, m;
end:
  do
  :: atomic {
      stops || oldDisks || lostDisks || oldFolders || twins || lies || recovers || rogues ||
        partitions;
      select (n : 0 .. 2);
      if
      :: localEvent()
      :: else
      fi;
      n = 0
    }
  :: atomic { cutPower() }
  :: EVENT(backups, COMMITS(CURRENT))
      printf("> disks and folders are copied\n");
      for (i : 0 .. SEATS - 1) { diskCopy[i] = disk[i]; memoryCopy[i] = memory[i] }
    END
  :: EVENT(repairs, fault) printf("> the fault ends\n"); fault = 0; faultAt = 0 END
  :: EVENT(repairs, apart)
      printf("> the partition ends\n"); apart = 0;
      for (i : 0 .. SEATS - 1) { disk[i] = (HAS_PRIMARY(part[i]) -> ledger[part[i]] : disk[i]) }
    END
  :: EVENT(retirements, COMMITS(CURRENT))
      printf("> a fourth node is retired\n"); commit(CURRENT, RETIREMENT); retiredRuns = true
    END
  :: EVENT(writes, COMMITS(CURRENT)) printf("> a write is committed\n"); commit(CURRENT, WRITE) END
  :: EVENT(additions, COMMITS(CURRENT))
      printf("> members 3 and 4 are added\n"); commit(CURRENT, ADDITION)
    END
  :: EVENT(removals, !additions && COMMITS(CURRENT))
      printf("> member 0 is removed\n"); commit(CURRENT, REMOVAL); seen = 0
    END
  :: STEP(committed & REMOVAL && memory[0] > FOUNDING)
      printf("> the removed member forgets the ledger\n"); memory[0] = FOUNDING
    END
  :: STEP(seen != CHANGES && COMMITS(CURRENT)) reportSeen() END
  :: STEP(deadline && !IS_BACK) passTime() END
  od
}
