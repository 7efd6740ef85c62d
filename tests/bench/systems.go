package main

import (
	"fmt"

	"concordat/tests/bench/peers"
)

// concordatScenario is this system as it is measured beside others.
func concordatScenario() scenario {
	done := peers.Promise{
		Means: "a majority has it on disk and a signature covers it", Disk: "yes",
		Replicated: "yes", Verifiable: "with a receipt, on request",
	}
	sequenced := withCommitWait(writeRow(opWrite, peers.Shape{Connections: 64, Depth: 1},
		pipelined))
	sequenced.promise = peers.Promise{Means: "it is sequenced; all were committed before the clock stopped", Disk: "soon", Replicated: "soon", Verifiable: "after commit"}
	whole := committedWriteRow(opCommitted, peers.Connections(64, 1024, 1)...)
	whole.promise = done
	return scenario{concordatName, serviceOptions{}, (*benchService).seedValues, []benchRow{
		sequenced, whole,
		{
			name: opVerified, shapes: manyConns, dial: dialVerifying,
			request: writeRequests("/app/bench/", valueSize,
				"x-concordat-wait: committed+receipt; format=cose\r\n"),
			promise: peers.Promise{
				Means: done.Means + "; the client has verified the receipt that came with it",
				Disk:  "yes", Replicated: "yes", Verifiable: "yes, also offline",
			},
		},
		{name: opRead, shapes: manyConns, request: readRequests(""), promise: peers.Promise{Means: "the primary has it so", Disk: "–", Replicated: "–", Verifiable: "no"}},
		{name: opLinearRead, shapes: manyConns, request: readRequests("x-concordat-read: linearizable\r\n"), promise: peers.LinearizablePromise},
	}}
}

// scriptedScenario has the same writes by the logging app.
func scriptedScenario() scenario {
	write := logWriteRequests("/app")
	return scenario{scriptedName, serviceOptions{}, nil, []benchRow{
		withCommitWait(benchRow{name: opWrite, shapes: manyConns, request: write}),
		{name: opCommitted, shapes: peers.Connections(64, 1), request: func(conn, i int) []byte {
			return withWaitHeader(write(conn, i))
		}},
	}}
}

// committedWriters returns this system and etcd, each with one operation: committed writes on 64
// connections.
func committedWriters() []peers.Peer {
	return []peers.Peer{
		concordatScenario().asPeer().Only(opCommitted, manyConns),
		peers.Etcd().Only("put", manyConns),
	}
}

// comparedSystems returns this system and the others.
func comparedSystems() []peers.Peer {
	return []peers.Peer{
		echoPeer(manyConns...), concordatScenario().asPeer(), scriptedScenario().asPeer(),
		peers.Etcd(), peers.Immudb(), peers.CometBFT(), peers.Rqlite(), peers.Tessera(),
	}
}

// systemRatios are the project's goals.
func systemRatios(nodes int) []peers.Ratio {
	own := func(op, shape string) [3]string { return [3]string{concordatName, op, shape} }
	etcd := func(op, shape string) [3]string { return [3]string{peers.Etcd().Name, op, shape} }
	immudb := [3]string{peers.Immudb().Name, "VerifiedSet", "64"}
	list := []peers.Ratio{
		{Name: "sequenced writes / etcd puts, 64", Over: own(opWrite, "64"), Under: etcd("put", "64"), Must: "6×", Aim: "10×"},
		{Name: "committed writes / etcd puts, 64", Over: own(opCommitted, "64"), Under: etcd("put", "64"), Must: "1.5×", Aim: "3.5×"},
		{Name: "committed writes / etcd puts, 1024", Over: own(opCommitted, "1024"), Under: etcd("put", "1024"), Must: "4×", Aim: "8×"},
		{Name: "writes with verified receipt / immudb VerifiedSet, 64", Over: own(opVerified, "64"), Under: immudb, Must: "5×", Aim: "15×"},
		{Name: "reads / etcd linearizable gets, 64", Over: own(opRead, "64"), Under: etcd("linearizable get", "64"), Must: "5×", Aim: "9×"},
		{Name: "linearizable reads / etcd's, 64", Over: own(opLinearRead, "64"), Under: etcd("linearizable get", "64"), Must: "2×", Aim: "4×"},
	}
	if nodes > 1 {
		comet := [3]string{peers.CometBFT().Name, "broadcast_tx_commit", "256"}
		list[1].Must, list[1].Aim, list[2].Must, list[2].Aim = "1.6×", "2.5×", "3×", "6×"
		return append(list, peers.Ratio{Name: "committed writes, 1024 / CometBFT, 256", Over: own(opCommitted, "1024"), Under: comet, Must: "10×", Aim: "30×"})
	}
	tessera := func(shape string) [3]string {
		return [3]string{peers.Tessera().Name, "add, await checkpoint", shape}
	}
	return append(list,
		peers.Ratio{Name: "sequenced write / TLS echo, 64", Over: own(opWrite, "64"), Under: [3]string{echoName, "echo", "64"}, Must: "CPU 1.3×", Aim: "CPU 0.9×"},
		peers.Ratio{Name: "pipelined / closed loop at 64", Over: own(opWrite, fmt.Sprint(pipelined)), Under: own(opWrite, "64"), Must: "2×", Aim: "3×"},
		peers.Ratio{Name: "committed writes / Tessera, 64", Over: own(opCommitted, "64"), Under: tessera("64"), Must: "8×", Aim: "25×"},
		peers.Ratio{Name: "committed writes / Tessera, 1024", Over: own(opCommitted, "1024"), Under: tessera("1024"), Must: "2×", Aim: "5×"})
}
