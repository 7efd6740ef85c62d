package main

import (
	"fmt"
	"slices"

	"concordat/tests/bench/peers"
)

// Rows of the JavaScript app whose endpoints share no interpreter.
const (
	pristineWrite = "JavaScript write, pristine interpreter"
	pristineRead  = "JavaScript read, pristine interpreter"
)

// lightLoad is a rate at which nothing waits for anything else.
var lightLoad = peers.Shape{Connections: 1, Depth: 1, Rate: lightRate}

// singleNodeRows are the measurements at one node.
func singleNodeRows() []benchRow {
	pipes := []peers.Shape{
		{Connections: 8, Depth: 1}, {Connections: 8, Depth: 8}, pipelined, {Connections: 8, Depth: 128},
	}
	curve := peers.Connections(1, 16, 64, 256, 1024)
	rows := []benchRow{
		writeRow(nativeWrite, slices.Concat(curve, pipes)...),
		committedWriteRow(committedWrite, slices.Concat(curve, []peers.Shape{lightLoad})...),
		{name: nativeRead, request: readRequests(""), shapes: manyConns},
		{name: jsWrite, request: logWriteRequests("/app"), shapes: append(peers.Connections(1, 16, 64), pipelined)},
		{name: jsRead, request: logReadRequests("/app"), shapes: peers.Connections(1, 64)},
		{name: pristineWrite, request: logWriteRequests("/app" + pristinePath), shapes: curve[:1]},
		{name: pristineRead, request: logReadRequests("/app" + pristinePath), shapes: curve[:1]},
		{name: nativeRead + " of the past", shapes: manyConns, dial: historicalDialer(postRequest("/app/bench/0", benchValue, "text/plain"), "/app/past/0")},
		{name: jsRead + " of the past", shapes: manyConns, dial: historicalDialer(logWriteRequests("/app")(0, 0), "/app/log/private/historical?id=0")},
	}
	for _, reads := range []int{50, 90, 99} {
		rows = append(rows, benchRow{
			name: fmt.Sprintf("mixed, %d %% reads", reads), request: mixedRequests(reads),
			shapes: manyConns,
		})
	}
	for _, share := range []int{20, 50, 80} {
		name := fmt.Sprintf("at %d %% of the highest rate, p99", share)
		rows = append(rows, benchRow{
			name: "write " + name, figure: measureOpenLoop("", share), unit: "ms",
		}, benchRow{
			name:   committedWrite + " " + name,
			figure: measureOpenLoop(waitHeader, share), unit: "ms",
		})
	}
	rows = append(rows,
		benchRow{
			name: "commit at light load, p50", figure: measureCommitOverhead,
			unit: "× two signatures and an fsync",
		},
		benchRow{
			name: "receipt nobody asked for before, p50", figure: measureColdReceipts, unit: "ms",
		},
		benchRow{name: "node without requests", figure: measureIdleCPU, unit: "% of a core"},
		benchRow{name: "idle connection", figure: measureConnectionMemory, unit: "KB of memory"})
	for _, path := range []string{"", pristinePath} {
		rows = append(rows, benchRow{
			name:   "first call after deploying: logging" + path,
			figure: measureFirstCall(writeTwinApp, "/app"+path+"/log/private?id=0"),
			unit:   "× the second",
		})
	}
	// the node still moves large values afterwards
	for _, size := range []int{20, 4 << 10, 64 << 10} {
		rows = append(rows, benchRow{
			name:    fmt.Sprintf("native write, %d B", size),
			request: writeRequests("/app/bench/", size, ""), shapes: manyConns,
		})
	}
	return rows
}

// defaultScenarios are the services of make bench, beside the bare TLS echo.
func defaultScenarios() []scenario {
	list := []scenario{
		{oneNode, serviceOptions{nodes: 1, app: writeTwinApp}, (*benchService).seedValues, singleNodeRows()},
		{oneNodeIndexed, serviceOptions{nodes: 1, indexed: true}, nil, []benchRow{writeRow(nativeWrite, manyConns...)}},
		{"one node, 7 MB application", serviceOptions{nodes: 1, app: writeLargeApp}, nil, []benchRow{{
			name:   "first call after deploying",
			figure: measureFirstCall(writeLargeApp, "/app/large"), unit: "× the second",
		}}},
		{"one node, a million keys", serviceOptions{nodes: 1}, prefillKeys(1_000_000), []benchRow{
			{name: "p99 of writes beside a snapshot, 16 connections", figure: measureTailDuringSnapshot(16), unit: "× without"},
			{name: "p99 of writes beside a snapshot, 64 connections", figure: measureTailDuringSnapshot(64), unit: "× without"},
		}},
		{threeNodes, serviceOptions{nodes: groupSize}, nil, []benchRow{
			writeRow(nativeWrite, manyConns[0], pipelined),
			committedWriteRow(committedWrite, lightLoad),
			{
				name: "CPU of a backup node", figure: measureBackupCPU(manyConns[0]),
				unit: "× the primary's",
			},
			{
				name: "CPU of a backup node, pipelined", figure: measureBackupCPU(pipelined),
				unit: "× the primary's",
			},
			{name: "rate of catching up", figure: measureCatchUp, unit: "× that of writes"},
			{name: "primary killed, until the first write", figure: measureFailover(""), unit: "election timeouts"},
		}},
	}
	for _, n := range []int{5, 7} {
		list = append(list, scenario{
			fmt.Sprintf("%d nodes", n), serviceOptions{nodes: n}, nil, []benchRow{
				writeRow(nativeWrite, manyConns...),
			},
		})
	}
	return list
}

// mixedRequests sends so many reads in a hundred requests, the rest writes.
func mixedRequests(reads int) func(conn, i int) []byte {
	write, read := writeRequests("/app/bench/", valueSize, ""), readRequests("")
	return func(n, i int) []byte {
		if i%100 < reads {
			return read(n, i)
		}
		return write(n, i)
	}
}

// defaultRatios compare rows of defaultScenarios.
func defaultRatios() []peers.Ratio {
	one := func(op, shape string) [3]string { return [3]string{oneNode, op, shape} }
	three := func(op, shape string) [3]string { return [3]string{threeNodes, op, shape} }
	native, light := one(nativeWrite, "64"), fmt.Sprintf("1, %d a second", lightRate)
	return []peers.Ratio{
		{Name: "native write / echo, 64", Over: native, Under: [3]string{echoName, "echo", "64"}},
		{Name: "native write / echo, 1", Over: one(nativeWrite, "1"), Under: [3]string{echoName, "echo", "1"}},
		{Name: "pipelined / closed loop at 64", Over: one(nativeWrite, pipelined.String()), Under: native},
		{Name: "three nodes' writes / one node's", Over: three(nativeWrite, "64"), Under: native},
		{Name: "three nodes' commits / one node's, light load", Over: three(committedWrite, light), Under: one(committedWrite, light)},
		{Name: "write with an index / without", Over: [3]string{oneNodeIndexed, nativeWrite, "64"}, Under: native},
		{Name: "JavaScript write / native write", Over: one(jsWrite, "64"), Under: native},
		{Name: "JavaScript read / native read", Over: one(jsRead, "64"), Under: one(nativeRead, "64")},
		{Name: "pristine / reused interpreter, write", Over: one(pristineWrite, "1"), Under: one(jsWrite, "1")},
		{Name: "pristine / reused interpreter, read", Over: one(pristineRead, "1"), Under: one(jsRead, "1")},
		{Name: "read of the past / current read, JavaScript", Over: one(jsRead+" of the past", "64"), Under: one(jsRead, "64")},
		{Name: "read of the past / current read, native", Over: one(nativeRead+" of the past", "64"), Under: one(nativeRead, "64")},
	}
}
