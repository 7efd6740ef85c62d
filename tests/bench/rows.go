package main

import (
	"slices"

	"concordat/tests/bench/peers"
)

// Names of rows, for ratios.
const (
	nativeWrite    = "native write, 256 B private"
	nativeRead     = "native read"
	jsWrite        = "JavaScript write, 256 B"
	jsRead         = "JavaScript read"
	committedWrite = "committed write"

	opWrite        = "write"
	opCommitted    = "write, committed"
	opVerified     = "write, receipt verified"
	opRead         = "read"
	opLinearRead   = "linearizable read"
	tokenWrite     = "write, by token"
	forwardedWrite = "write, forwarded by a backup node"
)

// Names of scenarios, for ratios.
const (
	concordatName  = "Concordat"
	scriptedName   = "Concordat with JavaScript"
	echoName       = "TLS echo, net/http"
	oneNode        = "one node"
	oneNodeIndexed = "one node with an index"
	threeNodes     = "three nodes"
	withIdleConns  = "10,000 idle connections"
	signsOften     = "a signature every 10 ms"
	signsSlow      = "a signature a second"
)

// groupSize is the number of nodes of most services with several.
const groupSize = 3

// Limits for figures other than CPU time: memory, and clock times, which other programs disturb.
const (
	maxTimeRatio   = 1.5
	maxMemoryRatio = 1.2
)

// waitHeader is the header that makes a write wait for its commit.
const waitHeader = "x-concordat-wait: committed\r\n"

// lightRate is the number of writes a second after which a node still has signatures to spare.
const lightRate = 40

// writeRow is an ordinary write.
func writeRow(name string, shapes ...peers.Shape) benchRow {
	return benchRow{name: name, shapes: shapes, request: writeRequests("/app/bench/", valueSize,
		"")}
}

// committedWriteRow is a write that is answered when it is committed.
func committedWriteRow(name string, shapes ...peers.Shape) benchRow {
	return benchRow{name: name, shapes: shapes, request: writeRequests("/app/bench/", valueSize,
		waitHeader)}
}

// withCommitWait makes the clock stop only when everything is committed.
func withCommitWait(r benchRow) benchRow {
	r.awaitCommit = true
	return r
}

// tailLatencyRow measures the time within which 99 of 100 requests are answered.
func tailLatencyRow(name string, request func(conn, i int) []byte) benchRow {
	return benchRow{name: name +
		", p99", request: request, shapes: manyConns, unit: unitP99, maxRatio: maxTimeRatio}
}

// gatedScenarios are the rows that must not cost more than before. Rows whose preparation would
// change the figures of others have scenarios of their own.
func gatedScenarios() []scenario {
	one, three := serviceOptions{nodes: 1}, serviceOptions{nodes: groupSize}
	single := peers.Connections(1)
	anyKey := func(name string, keys int) scenario {
		return scenario{"", one, prefillKeys(keys), []benchRow{{
			name: name, request: scatteredRequests(keys, readKeyRequest), shapes: manyConns,
		}}}
	}
	const million = 1_000_000
	return slices.Concat([]scenario{
		{"", one, (*benchService).seedValues, []benchRow{
			committedWriteRow(committedWrite, manyConns...), writeRow(nativeWrite, manyConns...),
			writeRow(nativeWrite+", pipelined", pipelined),
			{name: nativeRead, request: readRequests(""), shapes: manyConns},
			shortCallRow(jsWrite, logWriteRequests("/app"), manyConns),
			shortCallRow(jsRead, logReadRequests("/app"), manyConns),
			tailLatencyRow(jsWrite, logWriteRequests("/app")),
			tailLatencyRow(jsRead, logReadRequests("/app")),
		}},
		{"", three, nil, []benchRow{writeRow("write, three nodes", manyConns...)}},
		{"", one, nil, []benchRow{withElapsedTime(committedWriteRow("one client that waits for each commit", single...))}},
		{"", three, nil, []benchRow{withElapsedTime(committedWriteRow("one client that waits for each commit, three nodes", single...))}},
	}, everydayScenarios(), []scenario{
		anyKey("read of any of ten thousand keys", 10_000),
		anyKey("read of any of a million keys", million),
		{"", one, prefillKeys(million), []benchRow{{
			name: "memory for a snapshot", figure: measureSnapshotMemory, unit: unitSnapshotSize,
			maxRatio: maxMemoryRatio,
		}}},
		{"", one, prefillKeys(million), []benchRow{{
			name: "memory of a joining node", figure: measureJoinMemory, unit: unitSnapshotSize,
			maxRatio: maxMemoryRatio,
		}}},
	})
}

// shortCallRow is a request that runs a short script.
func shortCallRow(name string, request func(conn, i int) []byte, shapes []peers.Shape) benchRow {
	return benchRow{name: name, request: request, shapes: shapes, maxRatio: maxShortCallRatio}
}

// withElapsedTime measures a row by the clock.
func withElapsedTime(r benchRow) benchRow {
	r.unit, r.maxRatio = unitElapsed, maxTimeRatio
	return r
}

// everydayScenarios are in the gate and in RESULTS.md.
func everydayScenarios() []scenario {
	one, three := serviceOptions{nodes: 1}, serviceOptions{nodes: groupSize}
	large := serviceOptions{nodes: 1, app: writeLargeApp}
	single := peers.Connections(1)
	polls := withElapsedTime(writeRow("one client that polls for each commit", single...))
	polls.dial = dialPolling
	return []scenario{
		{"", one, nil, []benchRow{polls}},
		{"", one, (*benchService).seedValuesAndUsers, []benchRow{{
			name: "write by token", shapes: manyConns, dial: dialWithToken,
			request: writeRequests("/app/bench-token/", valueSize, ""),
		}}},
		{"", three, nil, []benchRow{{
			name: "write forwarded by a backup node", shapes: manyConns, atBackup: true,
			request: writeRequests("/app/bench/", valueSize, ""),
		}}},
		{"", one, prefillKeys(10_000), []benchRow{{
			name:   "first answer for an old transaction, with the pauses it asks for",
			figure: measureFirstResponse, unit: unitElapsed, maxRatio: maxTimeRatio,
		}}},
		{"", one, nil, []benchRow{{name: "ballot after 30 others", figure: measureBallotCPU}}},
		{"", large, nil, []benchRow{
			shortCallRow("call of a small application", callRequests("small"), single),
		}},
		{"", large, nil, []benchRow{
			shortCallRow("call of a 7 MB application", callRequests("large"), single),
		}},
	}
}
