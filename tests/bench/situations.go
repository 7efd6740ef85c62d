package main

import (
	"fmt"
	"strings"
	"time"

	"concordat/tests/bench/peers"
)

// specialScenarios are services under special conditions.
func specialScenarios() []scenario {
	writes := withCommitWait(writeRow(opWrite, manyConns...))
	visits := func(name string) benchRow {
		r := withCommitWait(writeRow(name, peers.Connections(16)...))
		r.dial = reconnectDialer(false)
		return r
	}
	resume := visits("write, a resumed connection each")
	resume.dial = reconnectDialer(true)
	light := visits("write, a new connection each, P-256 key")
	light.dial = dialReconnectingP256
	stale := benchRow{
		name: "read at a backup node", shapes: manyConns, request: readRequests(""), atBackup: true,
	}
	backup := withCommitWait(writeRow(forwardedWrite, manyConns...))
	backup.atBackup = true
	small := func(name string, hot int) benchRow {
		return benchRow{
			name: name, shapes: manyConns, request: smallBankRequests(hot), awaitCommit: true,
		}
	}
	// The client does not wait for the last signature transaction, which may be a second away.
	signed := func(rate int) serviceOptions {
		return serviceOptions{nodes: 1, adjust: withSignatureRate(rate)}
	}
	list := []scenario{
		{oneNode, serviceOptions{nodes: 1}, (*benchService).seedValuesAndUsers, []benchRow{
			withCommitWait(writeRow(opWrite, peers.Connections(64, 1000)...)),
			{name: opRead, shapes: manyConns, request: readRequests("")},
			{name: "write, public map", shapes: manyConns, request: writeRequests("/app/bench-public/", valueSize, ""), awaitCommit: true},
			{name: "write, 64 KiB", shapes: manyConns, request: writeRequests("/app/bench/", 64<<10, ""), awaitCommit: true},
			{name: tokenWrite, shapes: manyConns, request: writeRequests("/app/bench-token/", valueSize, ""), awaitCommit: true, dial: dialWithToken},
			visits("write, a new connection each"), light, resume,
			small("Small Bank", 0), small("Small Bank, 1 % on two accounts", 1),
			small("Small Bank, 10 % on two accounts", 10),
			{name: "JavaScript write", shapes: manyConns, request: logWriteRequests("/app"), awaitCommit: true},
			{name: "JavaScript read", shapes: manyConns, request: logReadRequests("/app")},
		}},
		{withIdleConns, serviceOptions{nodes: 1, adjust: allowIdleConns}, (*benchService).openIdleConns, []benchRow{writes}},
		{signsOften, signed(100), nil, []benchRow{writeRow(opWrite, manyConns...)}},
		{signsSlow, signed(1), nil, []benchRow{writeRow(opWrite, manyConns...)}},
		{threeNodes, serviceOptions{nodes: 3}, nil, []benchRow{
			writes, backup, stale, committedWriteRow(opCommitted, peers.Connections(1, 64)...),
		}},
		{"seven nodes", serviceOptions{nodes: 7}, nil, []benchRow{writes, committedWriteRow(opCommitted, manyConns...)}},
	}
	for _, ms := range []int{1, 10, 50} { // for a round trip
		list = append(list, scenario{
			fmt.Sprintf("%d ms between three nodes", ms),
			serviceOptions{nodes: 3, latency: time.Duration(ms) * time.Millisecond / 2}, nil,
			[]benchRow{writes, committedWriteRow(opCommitted, peers.Connections(1, 64)...)},
		})
	}
	return list
}

// specialRatios compare rows of specialScenarios.
func specialRatios() []peers.Ratio {
	of := func(where, what string) [3]string { return [3]string{where, what, "64"} }
	return []peers.Ratio{
		{Name: "a signature every 10 ms / one a second", Over: of(signsOften, opWrite), Under: of(signsSlow, opWrite)},
		{Name: "JavaScript write / native", Over: of(oneNode, "JavaScript write"), Under: of(oneNode, opWrite)},
		{Name: "JavaScript read / native", Over: of(oneNode, "JavaScript read"), Under: of(oneNode, opRead)},
		{Name: "beside 10,000 idle connections / alone", Over: of(withIdleConns, opWrite), Under: of(oneNode, opWrite)},
		{Name: "by token / by certificate", Over: of(oneNode, tokenWrite), Under: of(oneNode, opWrite)},
		{Name: "forwarded / to the primary", Over: of(threeNodes, forwardedWrite), Under: of(threeNodes, opWrite)},
		{Name: "Small Bank / single writes", Over: of(oneNode, "Small Bank"), Under: of(oneNode, opWrite)},
	}
}

// smallBankRequests mixes the transactions of Small Bank like its authors. A share of them, in
// percent, uses the same two customers.
func smallBankRequests(hot int) func(conn, i int) []byte {
	mix := strings.Fields("balance balance balance deposit deposit deposit save save save amalgamate amalgamate amalgamate cheque cheque cheque cheque cheque pay pay pay")
	return func(n, i int) []byte {
		from, to := peers.Key(n, i), peers.Key(n+1, i)
		if (i*37+n)%100 < hot {
			from, to = 0, 1
		}
		return postRequest(fmt.Sprintf("/app/bank/%d/%d", from, to), mix[(i+n)%len(mix)],
			"text/plain")
	}
}

// withSignatureRate makes a node write this many signature transactions a second, however much
// there is to sign.
func withSignatureRate(rate int) func(config map[string]any) {
	const plenty = 1_000_000
	return func(config map[string]any) {
		config["ledger_signatures"] = map[string]any{
			"rate": rate, "burst": 1, "delay": fmt.Sprintf("%dms", 1000/rate), "tx_count": plenty,
		}
		config["consensus"].(map[string]any)["max_uncommitted_tx_count"] = plenty
	}
}

// withStateCache gives a node's state a cache of a size.
func withStateCache(size string) func(config map[string]any) {
	return func(config map[string]any) {
		config["ledger"] = map[string]any{"state_cache_size": size}
	}
}

// idleConnCount is the number of idle connections.
const idleConnCount = 10_000

// allowIdleConns configures a node to keep idleConnCount idle connections open.
func allowIdleConns(config map[string]any) {
	setMaxSessions(config, idleConnCount+maxSessions)
}

// openIdleConns opens the idle connections. They end with the service, which retains them: an
// unreferenced one would be closed by the garbage collector.
func (s *benchService) openIdleConns() (err error) {
	s.idleConns, err = s.connectCallers(benchRow{
		request: readRequests(""), shapes: peers.Connections(idleConnCount),
	})
	return err
}
