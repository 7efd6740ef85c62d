// ignored.go finds the keys of a file that have no effect on this node, so that none is accepted in
// silence. A key whose neglect would harm the operator is refused instead, in validate.go.

package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// IgnoredKey is a key that is present but has no effect.
type IgnoredKey struct{ Key, Why string }

const whyOtherCommand = "only a node with command.type "

// IsForOtherCommand reports whether the key only waits for another command.type. That is usual,
// since one file serves to found a service, to join it and to recover it.
func (k IgnoredKey) IsForOtherCommand() bool { return strings.HasPrefix(k.Why, whyOtherCommand) }

// givenKey is a key that the file or an override has. It comes before the keys inside it.
type givenKey struct {
	path string
	keyTag
	// isEmpty: its value is "", [] or {}, which CCF's scripts write for keys that they do not use.
	isEmpty bool
}

// listIgnored names a section in the place of the keys inside it.
func (n *Node) listIgnored() (list []IgnoredKey) {
	idle := n.findIdleValues()
	for _, k := range n.given {
		why := idle[k.path]
		switch {
		case k.idle:
			why = k.why
		case k.isEmpty && why != whyNoRedirections:
			continue
		case len(k.commands) > 0 && !slices.Contains(k.commands, n.Command.Type):
			why = whyOtherCommand + strings.Join(k.commands, " or ") + " reads it"
		case why == "" && n.Attestation.Platform != "":
			why = k.whyNotOn(n.Attestation.Platform)
		}
		isSection := func(i IgnoredKey) bool {
			return strings.HasPrefix(k.path, i.Key+".") || strings.HasPrefix(k.path, i.Key+"[")
		}
		if why != "" && !slices.ContainsFunc(list, isSection) {
			list = append(list, IgnoredKey{k.path, why})
		}
	}
	return list
}

func (k *givenKey) whyNotOn(platform string) string {
	if k.isEmpty || len(k.platforms) == 0 || slices.Contains(k.platforms, platform) {
		return ""
	}
	return fmt.Sprintf("it is for the platform %s, and this node's is %s",
		strings.Join(k.platforms, " or "), platform)
}

// IgnoredOnDetected returns the keys for other platforms, if the file leaves the platform to be
// detected. It calls detect only for a file with such keys. That returns "" if it cannot tell.
func (n *Node) IgnoredOnDetected(detect func() string) (list []IgnoredKey) {
	dependsOnPlatform := func(k givenKey) bool { return len(k.platforms) > 0 && !k.isEmpty }
	if n.Attestation.Platform != "" || !slices.ContainsFunc(n.given, dependsOnPlatform) {
		return nil
	}
	platform := detect()
	for _, k := range n.given {
		if why := k.whyNotOn(platform); why != "" && platform != "" {
			list = append(list, IgnoredKey{k.path, why})
		}
	}
	return list
}

// idleValues says, by key, why that key would have no effect if the file had it.
type idleValues map[string]string

func (v idleValues) add(isIdle bool, why string, keys ...string) {
	for _, key := range keys {
		if isIdle {
			v[key] = why
		}
	}
}

// findIdleValues has the keys whose effect depends on their value, or on another key.
func (n *Node) findIdleValues() idleValues {
	const start = "command.start"
	v, c := idleValues{}, &n.Cleanup
	v.add(!n.Logging.OmitsRequests(), "see the option --log-level", "logging.host_level")
	v.add(n.Command.Type == "Auto" && len(n.Command.Start.Members) == 0,
		"a node without command.start.members founds no service", start)
	v.add(n.Command.Start.Service.Reconfiguration != "OneTransaction",
		"it is kept on the ledger, but nodes always change the group in one transaction",
		start+".service_configuration.reconfiguration_type")
	v.add(n.Sealing.protocol() == nil, "only recovery_decision_protocol needs it",
		"sealing_recovery.location")
	v.add(n.Output.Sealed == "" && n.Command.Recover.PreviousSealed == "",
		"the node seals nothing without output_files.sealed_ledger_secret_location",
		"attestation.virtual_sealing_key_file")
	v.add(n.Ledger.ScrubInterval.Duration == 0, "ledger.scrub_interval is 0",
		"ledger.scrub_percent")
	const fetch = "snapshots.backup_fetch."
	v.add(!n.Snapshots.Backup.Enabled && n.Ledger.ScrubInterval.Duration == 0,
		"without "+fetch+"enabled or ledger.scrub_interval, a running node fetches no snapshot",
		fetch+"max_attempts", fetch+"retry_interval", fetch+"max_size")
	v.add(n.Snapshots.Interval.Duration == 0, "no snapshots are made by snapshots.time_interval",
		"snapshots.min_tx_count")
	v.add(c.Interval.Duration == 0, "files_cleanup.interval is 0",
		"files_cleanup.max_snapshots", "files_cleanup.max_committed_ledger_chunks")
	v.add(c.Interval.Duration > 0 && !c.Enabled(),
		"files_cleanup has neither max_snapshots nor max_committed_ledger_chunks",
		"files_cleanup.interval")
	for _, name := range slices.Sorted(maps.Keys(n.Network.RPC)) {
		i := n.Network.RPC[name]
		v.addInterface("network.rpc_interfaces."+name+".", &i)
	}
	return v
}

const whyNoRedirections = "it is empty, so the node forwards requests: name to_primary"

func (v idleValues) addInterface(at string, i *Interface) {
	const whyZero = "0 stands for the default"
	http := at + "http_configuration."
	v.add(i.HTTP.MaxHeaders == 0, whyZero, http+"max_headers_count")
	v.add(i.HTTP.MaxStreams == 0, whyZero, http+"max_concurrent_streams_count")
	v.add(i.HTTP.MaxTarget.Bytes > maxTarget, "it cannot raise the limit above 1MB",
		http+"max_request_target_size")
	v.add(i.CORS != nil && i.CORS.MaxAge.Duration == 0, whyZero, at+"cors.max_age")
	v.add(i.AppProtocol != "HTTP2", "it is for app_protocol HTTP2",
		http+"max_concurrent_streams_count", http+"initial_window_size", http+"max_frame_size")
	v.add(i.Endorsement.Authority == "ACME",
		"an interface with ACME accepts no connection: write Service, and put a proxy in front of the node",
		at+"endorsement.authority")
	v.add(i.Endorsement.Authority == "Unsecured", "the interface has no TLS",
		at+"hybrid_key_exchange")
	v.add(len(i.Redirections) == 0, whyNoRedirections, at+"redirections")
	v.add(len(i.Redirections) > 0, "an interface with redirections forwards no requests",
		at+"forwarding_timeout_ms")
	for where, r := range i.Redirections {
		target := at + "redirections." + where + ".target."
		v.add(r.Kind == "StaticAddress", "it is for the kind NodeByRole",
			target+"role", target+"interface")
		v.add(r.Kind == "NodeByRole", "it is for the kind StaticAddress", target+"address")
	}
}

// maxTarget is the server's own limit for path and query, in bytes.
const maxTarget = 1 << 20
