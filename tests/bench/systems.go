package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"concordat/tests/bench/hardware"
	"concordat/tests/bench/peers"
	"concordat/tests/bench/plot"
)

// concordatScenario is this system as it is measured beside others.
func concordatScenario() scenario {
	return scenario{concordatName, serviceOptions{}, (*benchService).seedValues, []benchRow{
		withCommitWait(writeRow(opWrite, manyConns[0], pipelined)),
		committedWriteRow(opCommitted, peers.Connections(64, 1024, 1)...),
		{
			name: opVerified, shapes: manyConns, dial: dialVerifying,
			request: writeRequests("/app/bench/", valueSize,
				"x-concordat-wait: committed+receipt; format=cose\r\n"),
		},
		{name: opRead, shapes: manyConns, request: readRequests("")},
		{name: opLinearRead, shapes: manyConns, request: readRequests("x-concordat-read: linearizable\r\n")},
	}}
}

// scriptedScenario has the same writes and reads by the logging app.
func scriptedScenario() scenario {
	write := logWriteRequests("/app")
	return scenario{scriptedName, serviceOptions{}, (*benchService).seedValues, []benchRow{
		withCommitWait(benchRow{name: opWrite, shapes: manyConns, request: write}),
		{name: opCommitted, shapes: peers.Connections(64, 1), request: func(conn, i int) []byte {
			return withWaitHeader(write(conn, i))
		}},
		{name: opRead, shapes: manyConns, request: logReadRequests("/app")},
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

// systemsPrinter measures all systems with so many nodes, and draws their rates into a file.
func systemsPrinter(nodes int, plotFile string) func(sectionRun, io.Writer) error {
	return func(r sectionRun, w io.Writer) error {
		if err := buildPeers(); err != nil {
			return err
		}
		run := hardware.Describe()
		report, err := r.runPeers(r.selectPeers(comparedSystems()), nodes)
		if report != nil {
			report.Print(w)
		}
		if err != nil || r.plots == "" {
			return err
		}
		title := "Answers a second, " + map[int]string{1: oneNode, groupSize: threeNodes}[nodes]
		caption := fmt.Sprintf("Revision %s, %d cores (%s). Each name ends with its connections.",
			run.Revision, run.Cores, run.Model)
		svg := plot.Draw(caption, plot.Panel{Title: title, Bars: report.Bars()})
		return os.WriteFile(filepath.Join(r.plots, plotFile), []byte(svg), 0o644)
	}
}

func (r sectionRun) selectPeers(list []peers.Peer) []peers.Peer {
	return slices.DeleteFunc(list, func(p peers.Peer) bool { return !r.selects(p.Name) })
}

func (r sectionRun) runPeers(list []peers.Peer, nodes int) (*peers.Report, error) {
	return peers.Run(list, peers.Options{Nodes: nodes, Rounds: r.rounds, Length: r.length})
}
