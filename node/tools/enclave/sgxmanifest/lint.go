package sgxmanifest

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Severity is the importance of a finding.
type Severity string

// The severities.
const (
	Error   Severity = "error"   // the enclave would not start, or would not protect anything
	Warning Severity = "warning" // it would run, but worse than it could
)

// Finding is one fault of a manifest.
type Finding struct {
	Severity Severity `json:"severity"`
	Key      string   `json:"key"`
	Text     string   `json:"text"`
}

// Budgets of an enclave. EGo signs with 32 slots for threads, and its runtime needs some of them:
// Go may have 30 threads and run 28 at once.
const (
	minHeap   = 512      // MiB: EGo's own minimum
	largeHeap = 16 << 10 // MiB: above, the program needs the build tag ego_largeheap
	nodeHeap  = 2 << 10  // MiB: what a node needs with a small state
	maxProcs  = 28       // of GOMAXPROCS
	// GOMEMLIMIT leaves a fourth of the heap, since Go reserves more than it uses
	heapReserveDivisor = 4
	threadStacks       = 32 * 4    // MiB: 32 threads of 1024 pages
	minimalSVN         = 1         // the first version
	maxSGXNumber       = 1<<16 - 1 // of productID and securityVersion
)

// Build has facts about the program that are not in the manifest.
type Build struct {
	LargeHeap bool // built with the tag ego_largeheap
}

// linter collects findings.
type linter struct {
	*Manifest
	Build
	findings []Finding
}

func (l *linter) addFinding(s Severity, key, format string, args ...any) {
	l.findings = append(l.findings, Finding{s, key, fmt.Sprintf(format, args...)})
}

// Lint finds all known faults. Errors come first.
func Lint(m *Manifest, b Build) []Finding {
	l := &linter{Manifest: m, Build: b}
	l.lintBasics()
	l.lintHeap()
	l.lintMounts()
	l.lintEnv()
	l.lintFiles()
	slices.SortStableFunc(l.findings, func(a, b Finding) int {
		return cmp.Compare(a.Severity, b.Severity)
	})
	return l.findings
}

func (l *linter) lintBasics() {
	if l.Exe == "" {
		l.addFinding(Error, "exe", "missing: name the program that `make enclave` builds")
	}
	if l.Key == "" {
		l.addFinding(Error, "key",
			"missing: name the signer's key (RSA, 3072 bits, exponent 3); `ego sign` makes one if the file does not exist")
	}
	if l.Debug {
		l.addFinding(Error, "debug",
			"the operator could read the enclave's memory; services refuse such nodes")
	}
	if l.Marble {
		l.addFinding(Error, "marble",
			"MarbleRun would let the host replace the measured files and variables: leave it false")
	}
	if l.ExecutableHeap {
		l.addFinding(Error, "executableHeap",
			"nothing in a node writes code at run time: leave it false")
	}
	if l.ProductID < 0 || l.ProductID > maxSGXNumber {
		l.addFinding(Error, "productID", "%d: want 0 to %d", l.ProductID, maxSGXNumber)
	}
	if l.SecurityVersion < minimalSVN || l.SecurityVersion > maxSGXNumber {
		l.addFinding(Error, "securityVersion", "%d: want %d to %d, one more with each security fix",
			l.SecurityVersion, minimalSVN, maxSGXNumber)
	}
}

func (l *linter) lintHeap() {
	switch {
	case l.HeapSize < minHeap:
		l.addFinding(Error, "heapSize", "%d MiB: EGo's runtime needs %d", l.HeapSize, minHeap)
	case l.HeapSize < nodeHeap:
		l.addFinding(Warning, "heapSize", "%d MiB: a node needs %d, and its state on top",
			l.HeapSize, nodeHeap)
	case l.HeapSize > largeHeap && !l.LargeHeap:
		l.addFinding(Error, "heapSize",
			"%d MiB: above %d the program must be built with the tag ego_largeheap (make enclave SIZE=large)", l.HeapSize, largeHeap)
	}
}

// EPC returns the enclave's share of the processor's protected memory, in MiB, without its code. A
// container must ask for that much.
func (m *Manifest) EPC() int { return m.HeapSize + threadStacks }

func (l *linter) lintMounts() {
	seen := map[string]bool{}
	onHost := false
	for i, m := range l.Mounts {
		key := fmt.Sprintf("mounts[%d]", i)
		if !path.IsAbs(m.Target) || path.Clean(m.Target) != m.Target {
			l.addFinding(Error, key+".target", "%q: want a clean absolute path", m.Target)
		}
		if seen[m.Target] {
			l.addFinding(Error, key+".target", "%s is mounted twice", m.Target)
		}
		seen[m.Target] = true
		switch m.Type {
		case "hostfs":
			l.lintHostMount(key, m)
			onHost = onHost || !m.ReadOnly
		case "memfs":
		default:
			l.addFinding(Error, key+".type", "%q: want hostfs or memfs", m.Type)
		}
	}
	if !onHost {
		l.addFinding(Error, "mounts",
			"no folder of the host can be written to: the ledger would end with the process")
	}
}

func (l *linter) lintHostMount(key string, m Mount) {
	if m.Source == "" {
		l.addFinding(Error, key+".source", "missing: name the folder of the host")
	}
	if slices.Contains([]string{"/", "/tmp"}, m.Target) ||
		slices.Contains([]string{"etc", "edg"}, strings.Split(m.Target+"/", "/")[1]) {
		l.addFinding(Error, key+".target",
			"%s of the host would replace the enclave's own, which the host cannot change", m.Target)
	}
}

// runtimeEnvVars has variables with which a host could change the behaviour of Go's runtime.
var runtimeEnvVars = []string{
	"GODEBUG", "GOTRACEBACK", "GOCOVERDIR", "SSL_CERT_FILE", "SSL_CERT_DIR", "LD_PRELOAD",
}

func (l *linter) lintEnv() {
	values := map[string]string{}
	for i, e := range l.Env {
		key := fmt.Sprintf("env[%d]", i)
		_, twice := values[e.Name]
		switch {
		case e.Name == "" || strings.ContainsAny(e.Name, "=\x00"):
			l.addFinding(Error, key+".name", "%q is not the name of a variable", e.Name)
		case twice:
			l.addFinding(Error, key+".name", "%s is set twice", e.Name)
		case !e.FromHost && e.Value == "":
			l.addFinding(Error, key+".value", "%s has neither a value nor fromHost", e.Name)
		case e.FromHost && slices.Contains(runtimeEnvVars, e.Name):
			l.addFinding(Error, key+".fromHost",
				"with %s the host could change how the measured code behaves", e.Name)
		}
		values[e.Name] = e.Value
		if e.FromHost { // the value is then only for hosts without the variable
			values[e.Name] = ""
		}
	}
	if n, err := strconv.Atoi(values["GOMAXPROCS"]); err != nil || n < 1 || n > maxProcs {
		l.addFinding(Error, "env",
			"GOMAXPROCS must be set, from 1 to %d: an enclave has slots for 32 threads, and Go waits for ever for one more", maxProcs)
	}
	l.lintMemoryLimit(values["GOMEMLIMIT"])
}

// lintMemoryLimit checks that Go's heap stays below the enclave's: when that is full, the process
// dies.
func (l *linter) lintMemoryLimit(text string) {
	maxMiB := l.HeapSize - l.HeapSize/heapReserveDivisor
	mib, ok := strings.CutSuffix(text, "MiB")
	if n, err := strconv.Atoi(mib); !ok || err != nil || n < 1 || n > maxMiB {
		l.addFinding(Error, "env",
			"GOMEMLIMIT must be set, in MiB and at most %dMiB (three fourths of heapSize): an enclave that runs out of memory dies", maxMiB)
	}
}

func (l *linter) lintFiles() {
	roots := false
	seen := map[string]bool{}
	for i, f := range l.Files {
		key := fmt.Sprintf("files[%d]", i)
		if f.Source == "" {
			l.addFinding(Error, key+".source", "missing")
		}
		if path.IsAbs(f.Source) {
			l.addFinding(Warning, key+".source",
				"%s is a file of the building machine, so other members may get another measurement: keep a copy beside the manifest", f.Source)
		}
		if !path.IsAbs(f.Target) {
			l.addFinding(Error, key+".target", "%q: want an absolute path", f.Target)
		}
		if seen[f.Target] {
			l.addFinding(Error, key+".target", "%s is there twice", f.Target)
		}
		seen[f.Target] = true
		for _, m := range l.Mounts {
			if m.Type == "hostfs" && (f.Target == m.Target ||
				strings.HasPrefix(f.Target, m.Target+"/")) {
				l.addFinding(Error, key+".target",
					"%s is below %s, which shows the host's files: the measured one would be hidden", f.Target, m.Target)
			}
		}
		roots = roots || f.Target == "/etc/ssl/certs/ca-certificates.crt"
	}
	if !roots {
		l.addFinding(Warning, "files",
			"no /etc/ssl/certs/ca-certificates.crt: the node cannot ask Intel for collateral, nor token issuers for keys, unless they are reached by http")
	}
}
