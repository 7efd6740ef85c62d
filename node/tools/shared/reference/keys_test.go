package reference

import (
	"math"
	"slices"
	"strings"
	"testing"

	"concordat/node/host/config"
	"concordat/tests/fixture"
)

func TestEveryKeyIsDescribed(t *testing.T) {
	keys := Keys()
	for _, k := range keys {
		if (k.Meaning == "") == (k.Ignored == "") {
			t.Errorf("%s needs either a line in keys.txt or a reason why it has no effect", k.Path)
		}
	}
	for line := range strings.Lines(descriptions) {
		path, _, _ := strings.Cut(line, " |")
		if !slices.ContainsFunc(keys, func(k Key) bool { return k.Path == path }) {
			t.Errorf("%s in keys.txt is no key of the configuration", path)
		}
	}
}

func TestKeysInATerminal(t *testing.T) {
	var out strings.Builder
	WriteKeys(&out)
	fixture.Contains(t, out.String(),
		"\ncommand.type (required)\n", "\nconsensus.election_timeout (default: 5s)\n",
		"\nnetwork.rpc_interfaces.NAME.max_open_sessions_soft (default: 1000)\n",
		"\ncommand.start.members[].data_json_file\n", "low disk space [docs/OPERATE.md#low-disk-space (",
		"\nworker_threads\n    all processors are used\n")
}

func TestNodesCompareEachKeyThatAffectsTheService(t *testing.T) {
	compared := config.ServiceKeys(math.MaxUint64)
	for _, k := range Keys() {
		if k.Ignored == "" && !slices.Contains([]string{"node", "service", "service, once"}, k.Affects) ||
			(k.Affects == "service") != slices.Contains(compared, k.Path) {
			t.Errorf("%s cannot have the class %q", k.Path, k.Affects)
		}
	}
}
