package lint

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// rooms lists the top-level folders, and what each must never import. Nothing may import tests.
var rooms = []struct {
	room  string
	never []string
}{
	{"ledger", []string{"consensus", "governance", "js-apps", "node", "tests"}},
	{"consensus", []string{"governance", "js-apps", "node", "tests"}},
	{"js-apps", []string{"consensus", "governance", "node", "tests"}},
	{"governance", []string{"consensus", "node", "tests"}},
	{"node", []string{"tests"}},
	{"node/client", []string{"consensus", "governance", "js-apps", "ledger/store", "ledger/kv", "node/serve/http/server", "node/serve/http/frontend"}},
	{"node/app", []string{"consensus", "governance", "node/serve/http/server", "node/serve/endpoints/operator", "node/serve/endpoints/gov"}},
	{"node/serve/endpoints/native", []string{"consensus", "governance", "js-apps/bundle", "js-apps/runtime", "node/serve/http/server", "node/serve/endpoints/operator", "node/serve/endpoints/gov", "node/tools/cli"}},
	{"node/cluster", []string{"node/serve/http/server", "node/serve/http/frontend", "node/serve/endpoints", "node/serve/auth", "node/cluster/recovery", "node/host/config", "node/tools/cli"}},
	{"governance/certs", []string{"consensus", "js-apps", "node"}},
	{"node/serve/historical/index", []string{"consensus", "js-apps", "governance", "node/serve/http/server", "node/serve/http/frontend", "node/serve/endpoints/operator"}},
	{"node/cluster/recovery/private", []string{"governance", "js-apps", "node/serve/http/server", "node/serve/http/frontend", "node/serve/endpoints/operator"}},
	{"node/serve/auth/jwks", []string{"consensus", "node/serve/http/server", "node/serve/endpoints/gov", "node/serve/endpoints/operator"}},
	{"node/custom", []string{"consensus", "node/serve/http/server", "node/serve/endpoints/gov", "node/serve/endpoints/operator"}},
	{"node/tools/recover/recoveryplan", []string{"js-apps", "node/serve/http/server", "node/serve/http/frontend", "node/serve/endpoints/operator", "node/serve/endpoints/gov", "node/tools/cli"}},
	{"node/tools/recover/backup", []string{"consensus", "governance", "js-apps", "node/serve/http/server", "node/serve/http/frontend", "node/serve/endpoints/operator", "node/tools/cli"}},
	{"node/tools/follow", []string{"consensus", "js-apps", "node/serve/http/server", "node/serve/http/frontend", "node/serve/endpoints", "node/tools/cli"}},
	{"node/serve/http/server", []string{"ledger", "consensus", "governance", "js-apps"}},
	// The verifier of the engine shares no code with what it verifies.
	{"js-apps/runtime/verify", []string{"js-apps", "ledger"}},
	{"ledger/base", []string{"ledger/chunk", "ledger/keys", "ledger/kv", "ledger/store"}},
}

// clusterUsers start, recover and fill a node. They build on the cluster, so the rule for its
// folder does not hold for them.
var clusterUsers = []string{"node/cluster/boot", "node/cluster/recovery", "node/cluster/transfer"}

// builtinApps are written on the public API for applications, and on nothing else of the node.
var builtinApps = []string{"js-apps/ledgerapp", "js-apps/transparency"}

func TestRoomsImportOnlyDownwards(t *testing.T) {
	for _, p := range packages(t) {
		for _, rule := range rooms {
			isExempt := rule.room == "node/cluster" && inAny(p.ImportPath, clusterUsers)
			if isExempt || !in(p.ImportPath, rule.room) {
				continue
			}
			for _, imp := range p.Imports {
				if imp == module+"node/app" && inAny(p.ImportPath, builtinApps) {
					continue
				}
				if strings.HasPrefix(imp, module) && inAny(imp, rule.never) {
					t.Errorf("%s imports %s: %s must not", p.ImportPath, imp, rule.room)
				}
			}
		}
	}
}

// Outside node/tools, only the programs that ship the whole command line import from it.
func TestOnlyProgramsImportTools(t *testing.T) {
	allowed := []string{"node/tools", "node/app", "node/deploy", "tests"}
	seen := false
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			if !in(imp, "node/tools") {
				continue
			}
			if seen = true; !inAny(p.ImportPath, allowed) {
				t.Errorf("%s imports %s: code of the node must not need tools", p.ImportPath, imp)
			}
		}
	}
	if !seen {
		t.Error("nothing imports node/tools: this test checks the wrong folder")
	}
}

// owners names the one folder that may import each dependency.
var owners = map[string]string{
	"filippo.io/nistec":              "ledger/keys/internal/p384",
	"github.com/cockroachdb/pebble":  "ledger/store",
	"go.etcd.io/raft":                "consensus",
	"modernc.org/libquickjs":         "js-apps/runtime",
	"modernc.org/libc":               "js-apps/runtime",
	"golang.org/x/arch":              "js-apps/runtime/verify",
	"github.com/spf13/cobra":         "node/tools/cli",
	"github.com/nlnwa/whatwg-url":    "js-apps/api/internal/whatwg",
	"go.yaml.in/yaml":                "node/host/config",
	"github.com/golang-jwt/jwt":      "node/serve/auth/jwt",
	"golang.org/x/net/http2":         "node/serve/http/server",
	"github.com/fxamacker/cbor":      "ledger/cose",
	"github.com/minio/minio-go":      "node/tools/recover/backup",
	"github.com/google/go-sev-guest": "node/attest",
	"github.com/google/go-tpm":       "node/attest/azure",
	"github.com/smallstep/pkcs7":     "node/client/credential",
	"github.com/youmark/pkcs8":       "node/client/credential",
	"software.sslmate.com":           "node/client/credential",
	"golang.org/x/term":              "node/tools/cli/cmdutil",
	"github.com/prometheus":          "node/host/metrics",
	"github.com/cloudflare/circl":    "ledger/share",
}

func TestEachDependencyHasOneOwner(t *testing.T) {
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			for dep, owner := range owners {
				if strings.HasPrefix(imp, dep) && !in(p.ImportPath, owner) &&
					!in(p.ImportPath, "tests") {
					t.Errorf("%s imports %s: only %s may, and wraps it", p.ImportPath, imp, owner)
				}
			}
		}
	}
}

// light lists packages that users embed, and packages that they must not reach, even indirectly.
var light = map[string][]string{
	"ledger/receipt": {"go.etcd.io/raft", "net/http", "github.com/cockroachdb/pebble", "modernc.org"},
	"ledger/audit":   {"go.etcd.io/raft", "net/http", "github.com/cockroachdb/pebble", "modernc.org"},
	// Its cache of names belongs in no user's program.
	"node/client":          {"concordat/ledger/base/dial"},
	"node/client/attested": {"concordat/ledger/base/dial"},
	// Tells a history without running scripts again. Its package replay, which runs them, is as
	// heavy as they are.
	"governance/history": {"go.etcd.io/raft", "net/http", "github.com/cockroachdb/pebble", "modernc.org"},
	"node/tools/audit/explorer": {
		"go.etcd.io/raft", "net/http", "github.com/cockroachdb/pebble", "modernc.org",
	},
}

func TestAuditorsToolsStayLight(t *testing.T) {
	for _, p := range packages(t) {
		for _, heavy := range light[strings.TrimPrefix(p.ImportPath, module)] {
			for _, dep := range p.Deps {
				if dep == heavy || strings.HasPrefix(dep, heavy+"/") {
					t.Errorf("%s reaches %s", p.ImportPath, dep)
				}
			}
		}
	}
}

// Outside an enclave, EGo's functions for sealing keys answer with zeros. Without the tag ego no
// package reaches them. With it one package does, and that asks for a report about the enclave
// first.
func TestOrdinaryBuildsHaveNoEGo(t *testing.T) {
	for _, p := range packages(t) {
		for _, dep := range p.Deps {
			if strings.HasPrefix(dep, "github.com/edgelesssys/") {
				t.Errorf("%s reaches %s without the tag ego", p.ImportPath, dep)
			}
		}
	}
	cmd := exec.Command("go", "list", "-tags", "ego", "-f",
		`{{range .Imports}}{{$.ImportPath}} {{.}}{{"\n"}}{{end}}`, "concordat/...")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	seen := false
	for line := range strings.Lines(string(out)) {
		if from, dep, _ := strings.Cut(strings.TrimSpace(line), " "); strings.HasPrefix(dep,
			"github.com/edgelesssys/") {
			seen = true
			if from != module+"node/attest/device" {
				t.Errorf("with the tag ego, %s imports %s", from, dep)
			}
		}
	}
	if !seen {
		t.Error("with the tag ego, nothing imports EGo: this test looks at the wrong thing")
	}
}
