package reference_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/governance"
	"concordat/governance/action"
	"concordat/governance/jwtkeys"
	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/js-apps/erasure"
	"concordat/js-apps/events"
	"concordat/js-apps/jobs"
	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/disclosure"
	"concordat/ledger/keyring"
	"concordat/ledger/padding"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/host/config"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/server"
	"concordat/node/tools/develop/sandbox"
	"concordat/node/tools/proxy"
	"concordat/tests/fixture"
)

// limit is a row of docs/LIMITS.md. Its value must come from the constant that enforces it. A limit
// without a setting is fixed.
type limit struct{ what, value, setting string }

const day = 24 * time.Hour

var limitSections = []struct {
	heading, intro string
	limits         []limit
}{
	{"Requests", "Operators set these keys for each interface of a node, below\n" +
		"`network.rpc_interfaces.NAME` in its [configuration](REFERENCE.md#configuration).", []limit{
		{"the body of a request", size(server.DefaultMaxBody), "`http_configuration.max_body_size`"},
		{"the body of a proposal", config.DefaultMaxProposal, "`http_configuration.max_body_size`"},
		{"a request with an organisation's revocation list", size(orgcert.MaxRequestBytes), ""},
		{"the name or the value of a header", size(server.DefaultMaxHeader), "`http_configuration.max_header_size`"},
		{"headers in a request", count(server.DefaultMaxHeaders), "`http_configuration.max_headers_count`"},
		{"open connections, before a new one evicts an idle one or gets 503", count(config.DefaultSoftCap), "`max_open_sessions_soft`"},
		{"open connections, before a new one is closed at once", count(config.DefaultHardCap), "`max_open_sessions_hard`"},
	}},
	{"Apps", "Members change the limits of a call by voting for `set_js_runtime_options`.\n" +
		"[The specification](spec/javascript.md#limits) says what happens when a call exceeds a limit.", []limit{
		{"the running time of one call", period(api.DefaultLimits.Time), "`max_execution_time_ms`"},
		{"the heap of one call", size(int64(api.DefaultLimits.HeapBytes)), "`max_heap_bytes`"},
		{"the stack of one call", size(int64(api.DefaultLimits.StackBytes)), "`max_stack_bytes`"},
		{"interpreters that a node keeps for reuse", count(api.DefaultCachedInterpreters), "`max_cached_interpreters`"},
		{"all modules of an app together, without source maps", size(bundle.MaxTotalBytes), ""},
		{"modules in an app", count(bundle.MaxModules), ""},
		{"levels of folders below `src`", count(bundle.MaxDepth), ""},
		{"the file `app.json`", size(bundle.MaxMetadataBytes), ""},
		{"tables in one endpoint's `indexed_maps`", count(bundle.MaxIndexedMaps), ""},
		{"tables whose history a node indexes", count(index.MaxMaps), ""},
		{"transactions that one query of that index returns", count(index.MaxSeqnos), ""},
		{"the size to which a confidential app can pad its responses", size(padding.MaxResponse), ""},
		{"the size to which `concordat.paddedJson` can pad a value", size(padding.MaxRowBlock), ""},
	}},
	{"Events and jobs", "[The invoice sample](INVOICES.md) shows how an app emits events and schedules jobs.", []limit{
		{"the value of an event, as JSON", size(events.MaxValueBytes), ""},
		{"the longest time for which an app can have an event kept", period(events.MaxKeep), ""},
		{"the path of a job", size(jobs.MaxPathBytes), ""},
		{"the body of a job", size(jobs.MaxBodyBytes), ""},
	}},
	{"Erasable data", "A *subject* is a person whose data an app [encrypts with one erasable key](ERASE.md). The\n" +
		"*keyring* is the file with all those keys.", []limit{
		{"subjects that have a key at one time", count(erasure.MaxSubjects), ""},
		{"the name of a subject", size(erasure.MaxSubjectSize), ""},
		{"the keyring", size(keyring.MaxFileSize), ""},
		{"the longest grace period, for which followers and backups keep older keyrings", period(tables.MaxGraceSeconds * time.Second), ""},
	}},
	{"Models", "These limits apply to each request to a [machine-learning model](MODELS.md).", []limit{
		{"input tensors, and output tensors", count(protocol.MaxTensors), ""},
		{"dimensions of a tensor", count(tensor.MaxRank), ""},
		{"all outputs together", size(protocol.MaxOutputBytes), ""},
	}},
	{"Governance", "These limits apply to what members [propose](GOVERN.md#propose).", []limit{
		{"characters in a proposal's title", count(action.MaxTitleLength), ""},
		{"characters in a proposal's reason", count(action.MaxReasonLength), ""},
		{"lines in a proposal's reason", count(action.MaxReasonLines), ""},
		{"the trial after an upgrade, in which nodes can go back to the old code", period(tables.DefaultTrialDays * day), "`gov upgrade --trial-days`"},
		{"the time for which a replaced certificate of a user or of the CA can stay valid", period(tables.MaxOverlapDays * day), ""},
		{"the longest validity of the service's CA", period(governance.MaxAuthorityDays * day), ""},
		{"signing keys in a token issuer's key set", count(jwtkeys.MaxKeys), ""},
		{"a token issuer's OpenID document, and its key set", size(jwks.MaxBody), ""},
	}},
	{"Ledger and proofs", "A snapshot holds all tables, so its limit is also that of a service's state.", []limit{
		{"one transaction in the ledger", size(consensus.MaxTxBytes), ""},
		{"the content of a snapshot", size(snapshot.MaxEntry), ""},
		{"a receipt", size(receipt.MaxReceipt), ""},
		{"the file of a proof", size(proof.MaxFile), ""},
		{"the key and the value of a row that an auditor can fetch, together", size(disclosure.MaxRowBytes), ""},
	}},
	{"Tools", "These limits apply to [the proxy](PROXY.md) and to the sandbox of `concordat dev`.", []limit{
		{"the body of a request to the proxy", size(proxy.DefaultMaxBodyBytes), "`proxy --max-body`"},
		{"open requests at the proxy", count(proxy.DefaultMaxRequests), "`proxy --max-requests`"},
		{"nodes in a sandbox", count(sandbox.MaxNodes), ""},
	}},
}

func TestThePageOfLimitsIsCurrent(t *testing.T) {
	p := newPage("Limits")
	p.printf("This page lists the numeric limits that apps, members and operators are most likely to meet. If a\n" +
		"row names a setting, its value is the default. The other limits are fixed. `MB` in a configuration\n" +
		"means MiB. A node with little memory can reject a request below these limits: see\n" +
		"[connection and memory limits](OPERATE.md#connection-and-memory-limits).\n")
	for _, section := range limitSections {
		p.printf("\n## %s\n\n%s\n", section.heading, section.intro)
		p.table("limit on", "value", "setting")
		for _, l := range section.limits {
			p.row(l.what, l.value, l.setting)
		}
	}
	p.compareWith(t, "LIMITS.md")
}

// The specification states exact rules with their numbers, which must be the constants' too.
func TestTheSpecificationStatesTheSameLimits(t *testing.T) {
	for page, rules := range map[string][]string{
		"disclosure.md": {"more than " + size(disclosure.MaxRowBytes) + " together"},
		"erasure.md": {
			"at most **" + count(erasure.MaxSubjects) + "** subjects",
			"A name has 1 to " + count(erasure.MaxSubjectSize) + " bytes",
			"A file may have " + size(keyring.MaxFileSize),
		},
		"events.md": {"A value has at most " + count(events.MaxValueBytes) + " bytes"},
		"governance.md": {
			fmt.Sprintf("at most %d code points and %d lines", action.MaxReasonLength, action.MaxReasonLines),
			fmt.Sprintf("| 1 to %d, or ", governance.MaxAuthorityDays),
		},
		"inference.md": {size(protocol.MaxOutputBytes) + " of outputs"},
		"javascript.md": {
			"1 to " + count(bundle.MaxIndexedMaps) + " tables",
			"indexes at most " + count(index.MaxMaps) + " for",
			"or " + count(index.MaxSeqnos) + " seqnos",
			"a string of 1 to " + count(erasure.MaxSubjectSize) + " bytes",
		},
		"proofs.md":    {"line end, of at most " + size(proof.MaxFile)},
		"snapshots.md": {"The entry has at most " + size(snapshot.MaxEntry)},
		"time.md": {
			"if you like; at most " + size(jobs.MaxPathBytes),
			"as JSON, at most " + size(jobs.MaxBodyBytes),
		},
	} {
		text := string(fixture.File(t, fixture.Root(t), "docs", "spec", page))
		text = strings.Join(strings.Fields(text), " ")
		for _, rule := range rules {
			if !strings.Contains(text, rule) {
				t.Errorf("docs/spec/%s does not say %q", page, rule)
			}
		}
	}
}

// count writes a number with commas between its thousands.
func count(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", count(n/1000), n%1000)
}

// size writes bytes in the largest unit that needs no rounding.
func size(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for len(units) > 1 && n%1024 == 0 {
		n, units = n/1024, units[1:]
	}
	return count(n) + " " + units[0]
}

// period writes a duration in days if that needs no rounding, and otherwise in seconds.
func period(d time.Duration) string {
	if d%day == 0 {
		return count(int64(d/day)) + " days"
	}
	return fmt.Sprint(d.Seconds(), " seconds")
}

func TestLimitsAreNotRounded(t *testing.T) {
	fixture.Equal(t, count(2_005_000), "2,005,000")
	fixture.Equal(t, size(1<<20+1), "1,048,577 bytes")
	fixture.Equal(t, size(1536<<10), "1,536 KiB")
	fixture.Equal(t, size(2<<40), "2,048 GiB")
	fixture.Equal(t, period(7*day), "7 days")
	fixture.Equal(t, period(1500*time.Millisecond), "1.5 seconds")
}
