package main

import (
	"fmt"
	"strings"
	"time"

	"concordat/tests/bench/peers"
)

// situations are services under special conditions.
func situations() []place {
	writes := settled(write(opWrite, many...))
	visits := func(name string) row {
		r := settled(write(name, peers.Connections(16)...))
		r.dial = visitor(false)
		return r
	}
	resume := visits("write, a resumed connection each")
	resume.dial = visitor(true)
	light := visits("write, a new connection each, P-256 key")
	light.dial = lightVisitor
	stale := row{name: "read at a backup", shapes: many, request: reading(""), backup: true}
	backup := settled(write(forwarded, many...))
	backup.backup = true
	small := func(name string, hot int) row {
		return row{name: name, shapes: many, request: bank(hot), settled: true}
	}
	// The client does not wait for the last signature transaction, which may be a second away.
	signed := func(rate int) setting {
		return setting{nodes: 1, adjust: signing(rate)}
	}
	list := []place{
		{oneNode, setting{nodes: 1}, (*service).furnish, []row{
			settled(write(opWrite, peers.Connections(64, 1000)...)),
			{name: opRead, shapes: many, request: reading("")},
			{name: "write, public map", shapes: many, request: writeTo("/app/bench-public/", valueSize, ""), settled: true},
			{name: "write, 64 KiB", shapes: many, request: writeTo("/app/bench/", 64<<10, ""), settled: true},
			{name: byToken, shapes: many, request: writeTo("/app/bench-token/", valueSize, ""), settled: true, dial: withToken},
			visits("write, a new connection each"), light, resume,
			small("Small Bank", 0), small("Small Bank, 1 % on two accounts", 1),
			small("Small Bank, 10 % on two accounts", 10),
			{name: "JavaScript write", shapes: many, request: logTo("/app"), settled: true},
			{name: "JavaScript read", shapes: many, request: readLog("/app")},
		}},
		{crowded, setting{nodes: 1, adjust: crowdable}, (*service).crowd, []row{writes}},
		{signsOften, signed(100), nil, []row{write(opWrite, many...)}},
		{signsSlow, signed(1), nil, []row{write(opWrite, many...)}},
		{threeNodes, setting{nodes: 3}, nil, []row{
			writes, backup, stale, waits(opCommitted, peers.Connections(1, 64)...),
		}},
		{"seven nodes", setting{nodes: 7}, nil, []row{writes, waits(opCommitted, many...)}},
	}
	anyKey := func(name string, keys int, cache string) place {
		return place{name, setting{nodes: 1, adjust: caching(cache)}, filled(keys), []row{
			{name: opRead, shapes: many, request: anywhere(keys, readKey)},
		}}
	}
	list = append(list, anyKey(fewKeys, 10_000, "256MB"), anyKey(manyKeys, 1_000_000, "256MB"),
		anyKey(cachedKeys, 1_000_000, "512MB"))
	for _, ms := range []int{1, 10, 50} { // for a round trip
		list = append(list, place{
			fmt.Sprintf("%d ms between three nodes", ms),
			setting{nodes: 3, distance: time.Duration(ms) * time.Millisecond / 2}, nil,
			[]row{writes, waits(opCommitted, peers.Connections(1, 64)...)},
		})
	}
	return list
}

// situationRatios are the project's goals for them.
func situationRatios() []peers.Ratio {
	of := func(where, what string) [3]string { return [3]string{where, what, "64"} }
	return []peers.Ratio{
		{Name: "a signature every 10 ms / one a second", Over: of(signsOften, opWrite), Under: of(signsSlow, opWrite), Must: "0.85×", Aim: "0.95×"},
		{Name: "JavaScript write / native", Over: of(oneNode, "JavaScript write"), Under: of(oneNode, opWrite), Must: "0.35×", Aim: "0.5×"},
		{Name: "JavaScript read / native", Over: of(oneNode, "JavaScript read"), Under: of(oneNode, opRead), Must: "0.25×", Aim: "0.4×"},
		{Name: "beside 10,000 idle connections / alone", Over: of(crowded, opWrite), Under: of(oneNode, opWrite)},
		{Name: "by token / by certificate", Over: of(oneNode, byToken), Under: of(oneNode, opWrite)},
		{Name: "forwarded / to the primary", Over: of(threeNodes, forwarded), Under: of(threeNodes, opWrite)},
		{Name: "read of a million keys / of ten thousand", Over: of(manyKeys, opRead), Under: of(fewKeys, opRead)},
		{Name: "the same with a cache of 512 MB", Over: of(cachedKeys, opRead), Under: of(fewKeys, opRead)},
		{Name: "Small Bank / single writes", Over: of(oneNode, "Small Bank"), Under: of(oneNode, opWrite)},
	}
}

// bank mixes the transactions of Small Bank like its authors. A share of them, in percent, uses the
// same two customers.
func bank(hot int) func(conn, i int) []byte {
	mix := strings.Fields("balance balance balance deposit deposit deposit save save save amalgamate amalgamate amalgamate cheque cheque cheque cheque cheque pay pay pay")
	return func(n, i int) []byte {
		from, to := peers.Key(n, i), peers.Key(n+1, i)
		if (i*37+n)%100 < hot {
			from, to = 0, 1
		}
		return post(fmt.Sprintf("/app/bank/%d/%d", from, to), mix[(i+n)%len(mix)], "text/plain")
	}
}

// signing makes a node write this many signature transactions a second, however much there is to
// sign.
func signing(rate int) func(config map[string]any) {
	const plenty = 1_000_000
	return func(config map[string]any) {
		config["ledger_signatures"] = map[string]any{
			"rate": rate, "burst": 1, "delay": fmt.Sprintf("%dms", 1000/rate), "tx_count": plenty,
		}
		config["consensus"].(map[string]any)["max_uncommitted_tx_count"] = plenty
	}
}

// The services whose keys are read at random.
const (
	fewKeys    = "keys: ten thousand"
	manyKeys   = "keys: a million"
	cachedKeys = "keys: a million, a cache of 512 MB"
)

// caching gives a node's state a cache of a size.
func caching(size string) func(config map[string]any) {
	return func(config map[string]any) {
		config["ledger"] = map[string]any{"state_cache_size": size}
	}
}

// crowdSize is the number of idle connections.
const crowdSize = 10_000

// crowdable lets a node have them.
func crowdable(config map[string]any) {
	config["idle_connection_timeout"] = "1h"
	roomFor(config, crowdSize+sessions)
}

// crowd opens them. They end with the service, which keeps them: an unreferenced one would be
// closed by the garbage collector.
func (s *service) crowd() (err error) {
	s.idle, err = s.crew(row{request: reading(""), shapes: peers.Connections(crowdSize)})
	return err
}
