package config

import (
	"errors"
	"fmt"
	"strings"
)

// legacyKeys has the keys of files from before CCF 2.0, which people still copy, with their
// replacements. Keys that CCF 2 to 6 had and 7 does not are members of Node.
var legacyKeys = map[string]string{
	"node_address":                   "network.node_to_node_interface.bind_address",
	"rpc_address":                    "bind_address",
	"public_rpc_address":             "published_address",
	"published_rpc_address":          "published_address",
	"network_certificate_file":       "command.service_certificate_file",
	"node_certificate_file":          "output_files.node_certificate_file",
	"node_pid_file":                  "output_files.pid_file",
	"node_address_file":              "output_files.node_to_node_address_file",
	"rpc_addresses_file":             "output_files.rpc_addresses_file",
	"intervals":                      "ledger_signatures, with tx_count and delay",
	"interval_size":                  "tx_count",
	"timer_ms":                       `retry_timeout, as "1000ms"`,
	"timeout_ms":                     `message_timeout, as "100ms"`,
	"election_timeout_ms":            `election_timeout, as "5000ms"`,
	"key_refresh_interval_s":         `key_refresh_interval, as "1800s"`,
	"node_client_connection_timeout": "nothing: it has no effect",
	"client_connection_timeout_ms":   "nothing: it has no effect",
	"tick_period_ms":                 "nothing: it has no effect",
	"io_logging_threshold_ns":        "nothing: it has no effect",
}

// maxUnknownKeys bounds the unknown keys in one error.
const maxUnknownKeys = 20

// unknownKeysError returns one error for all unknown keys, so that a file can be corrected at once.
func (b *structBinder) unknownKeysError() error {
	list := b.unknown[:min(len(b.unknown), maxUnknownKeys)]
	text := strings.Join(list, "; ")
	if more := len(b.unknown) - len(list); more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return errors.New(text)
}

// suggestKey returns the replacement for an unknown key: its newer name, or the most similar known
// key.
func suggestKey(path, key string, known map[string]bool) string {
	if now, ok := legacyKeys[key]; ok && now != joinKey(path, key) {
		return fmt.Sprintf(" (of an early CCF 2: write %s)", now)
	}
	best, length := "", 3
	for k := range known {
		n := 0
		for n < len(k) && n < len(key) && k[n] == key[n] {
			n++
		}
		if n > length || n == length && k < best {
			best, length = k, n
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %s?)", best)
}
