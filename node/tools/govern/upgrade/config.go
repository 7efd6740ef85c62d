package upgrade

import (
	"cmp"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"concordat/node/host/config"
)

// UnattendedConfig returns a node's configuration with what a recovery without people needs, and
// the keys that it has set. platform is needed if the configuration names none.
func UnattendedConfig(text []byte, platform string) (next []byte, changed []string, err error) {
	n, _, err := config.Read(text)
	if err != nil {
		return nil, nil, err
	}
	doc, _ := config.ReadDocument(text) // Read did the same
	setDefault := func(key string, value any) {
		section, name := findSection(doc, key)
		if section[name] == nil || section[name] == "" {
			section[name], changed = value, append(changed, key)
		}
	}
	if n.Command.Type != "Auto" {
		command, name := findSection(doc, "command.type")
		command[name], changed = "Auto", []string{"command.type"}
	}
	// By default, a service would come back with certificates for one day.
	setDefault("command.recover.initial_service_certificate_validity_days", certificateDays)
	setDefault("node_certificate.initial_validity_days", certificateDays)
	changed = append(changed, serveFollowers(doc)...)
	beside := path.Dir(path.Clean(n.Ledger.Directory))
	switch strings.ToLower(cmp.Or(string(n.Attestation.Platform), platform)) {
	case "virtual":
		setDefault("attestation.virtual_sealing_key_file", path.Join(beside, "virtual_sealing.key"))
		fallthrough
	case "sgx", "snp":
		if !n.Attestation.AllowFirmwareOnly {
			setDefault("output_files.sealed_ledger_secret_location", path.Join(beside, "sealed"))
		}
	case "tdx", "azure-snp", "azuresnp": // these cannot seal
	default:
		return nil, nil, RequestError("the configuration names no platform: add --platform virtual, snp, azure-snp, sgx or tdx")
	}
	next, err = json.MarshalIndent(doc, "", "  ")
	_, _, invalid := config.Read(next)
	return append(next, '\n'), changed, errors.Join(err, invalid)
}

// serveFollowers lets the interfaces that serve snapshots serve the ledger too, unless one does
// already. It returns the keys that it has set.
func serveFollowers(doc args) (changed []string) {
	const key, snapshots, chunks = "enabled_operator_features", "SnapshotRead", "LedgerChunkRead"
	interfaces, _ := findSection(doc, "network.rpc_interfaces.")
	next := map[string][]any{}
	for name, value := range interfaces {
		settings, isObject := value.(args)
		features, isGiven := settings[key].([]any)
		if isObject && !isGiven {
			features = []any{snapshots}
		}
		if slices.Contains(features, chunks) {
			return nil
		}
		if slices.Contains(features, snapshots) {
			next[name] = append(features, chunks)
		}
	}
	for name, features := range next {
		interfaces[name].(args)[key] = features
		changed = append(changed, "network.rpc_interfaces."+name+"."+key)
	}
	slices.Sort(changed)
	return changed
}

// findSection returns the object that holds a key, which it makes if needed, and the name there.
func findSection(doc args, key string) (section args, name string) {
	first, rest, isNested := strings.Cut(key, ".")
	if !isNested {
		return doc, key
	}
	section, _ = doc[first].(args)
	if section == nil {
		section = args{}
		doc[first] = section
	}
	return findSection(section, rest)
}
