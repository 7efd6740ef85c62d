package main

import (
	"concordat/tests/bench/peers"
)

// Names of rows, for ratios.
const (
	nativeWrite = "native write, 256 B private"
	nativeRead  = "native read"
	jsWrite     = "JavaScript write, 256 B"
	jsRead      = "JavaScript read"
	committed   = "committed write"

	opWrite      = "write"
	opCommitted  = "write, committed"
	opVerified   = "write, receipt verified"
	opRead       = "read"
	opLinearRead = "linearizable read"
	byToken      = "write, by token"
	forwarded    = "write, forwarded by a backup"
)

// Names of places, for ratios.
const (
	itself     = "Concordat"
	yardstick  = "TLS echo, net/http"
	oneNode    = "one node"
	indexed    = "one node with an index"
	threeNodes = "three nodes"
	crowded    = "10,000 idle connections"
	signsOften = "a signature every 10 ms"
	signsSlow  = "a signature a second"
)

// groupSize is the number of nodes of most services with several.
const groupSize = 3

// Limits for figures other than CPU time: memory, and clock times, which other programs disturb.
const (
	timeLimit   = 1.5
	memoryLimit = 1.2
)

// waiting makes a write wait for its commit.
const waiting = "x-concordat-wait: committed\r\n"

// lightRate is the number of writes a second after which a node still has signatures to spare.
const lightRate = 40

// write is an ordinary write.
func write(name string, shapes ...peers.Shape) row {
	return row{name: name, shapes: shapes, request: writeTo("/app/bench/", valueSize, "")}
}

// waits is a write that is answered when it is committed.
func waits(name string, shapes ...peers.Shape) row {
	return row{name: name, shapes: shapes, request: writeTo("/app/bench/", valueSize, waiting)}
}

// settled makes the clock stop only when everything is committed.
func settled(r row) row {
	r.settled = true
	return r
}

// slowest is the time within which 99 of 100 requests are answered.
func slowest(name string, request func(conn, i int) []byte) row {
	return row{name: name + ", p99", request: request, shapes: many, unit: tail, limit: timeLimit}
}

// gated are the rows that must not cost more than before. Rows whose preparation would change the
// figures of others have places of their own.
func gated() []place {
	one, three := setting{nodes: 1}, setting{nodes: groupSize}
	large := setting{nodes: 1, app: largeApp}
	single := peers.Connections(1)
	timed := func(r row) row {
		r.unit, r.limit = elapsed, timeLimit
		return r
	}
	polls := timed(write("one client that polls for each commit", single...))
	polls.dial = polling
	anyKey := func(name string, keys int) place {
		return place{"", one, filled(keys), []row{{
			name: name, request: anywhere(keys, readKey), shapes: many,
		}}}
	}
	const million = 1_000_000
	return []place{
		{"", one, (*service).values, []row{
			waits(committed, many...), write(nativeWrite, many...),
			write(nativeWrite+", pipelined", piped),
			{name: nativeRead, request: reading(""), shapes: many},
			{name: jsWrite, request: logTo("/app"), shapes: many},
			{name: jsRead, request: readLog("/app"), shapes: many},
			slowest(jsWrite, logTo("/app")), slowest(jsRead, readLog("/app")),
		}},
		{"", three, nil, []row{write("write, three nodes", many...)}},
		{"", one, nil, []row{timed(waits("one client that waits for each commit", single...))}},
		{"", three, nil, []row{timed(waits("one client that waits for each commit, three nodes", single...))}},
		{"", one, nil, []row{polls}},
		{"", one, (*service).furnish, []row{{
			name: "write by token", shapes: many, dial: withToken,
			request: writeTo("/app/bench-token/", valueSize, ""),
		}}},
		{"", three, nil, []row{{
			name: "write forwarded by a backup", shapes: many, backup: true,
			request: writeTo("/app/bench/", valueSize, ""),
		}}},
		{"", one, filled(10_000), []row{{
			name:   "first answer for an old transaction, with the pauses it asks for",
			figure: firstAnswers, unit: elapsed, limit: timeLimit,
		}}},
		{"", one, nil, []row{{name: "ballot after 30 others", figure: ballots}}},
		{"", large, nil, []row{
			{name: "call of a small application", request: calling("small"), shapes: single},
		}},
		{"", large, nil, []row{
			{name: "call of a 7 MB application", request: calling("large"), shapes: single},
		}},
		anyKey("read of any of ten thousand keys", 10_000),
		anyKey("read of any of a million keys", million),
		{"", one, filled(million), []row{{
			name: "memory for a snapshot", figure: snapshotMemory, unit: sizes, limit: memoryLimit,
		}}},
		{"", one, filled(million), []row{{
			name: "memory of a joining node", figure: joinMemory, unit: sizes, limit: memoryLimit,
		}}},
	}
}
