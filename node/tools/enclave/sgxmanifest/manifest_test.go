package sgxmanifest

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func readManifest(t testing.TB, size string) *Manifest {
	t.Helper()
	text := fixture.File(t, fixture.Root(t), "node/attest/device", size+".json")
	return fixture.Must(Parse(text))(t)
}

func TestOurManifestsAreClean(t *testing.T) {
	for size, heap := range map[string]int{"small": 2 << 10, "medium": 8 << 10, "large": 64 << 10} {
		m := readManifest(t, size)
		if found := Lint(m, Build{LargeHeap: size == "large"}); len(found) > 0 {
			t.Errorf("%s: %+v", size, found)
		}
		if m.HeapSize != heap || m.EPC() != heap+128 {
			t.Errorf("%s: heap of %d MiB, %d of protected memory", size, m.HeapSize, m.EPC())
		}
	}
}

func TestEachRuleFinds(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*Manifest)
		key   string
		want  Severity
	}{
		"no program":             {func(m *Manifest) { m.Exe = "" }, "exe", Error},
		"no key":                 {func(m *Manifest) { m.Key = "" }, "key", Error},
		"debug":                  {func(m *Manifest) { m.Debug = true }, "debug", Error},
		"started by MarbleRun":   {func(m *Manifest) { m.Marble = true }, "marble", Error},
		"code on the heap":       {func(m *Manifest) { m.ExecutableHeap = true }, "executableHeap", Error},
		"product below zero":     {func(m *Manifest) { m.ProductID = -1 }, "productID", Error},
		"no security version":    {func(m *Manifest) { m.SecurityVersion = 0 }, "securityVersion", Error},
		"version of 17 bits":     {func(m *Manifest) { m.SecurityVersion = 1 << 16 }, "securityVersion", Error},
		"heap below EGo's least": {func(m *Manifest) { m.HeapSize = 511 }, "heapSize", Error},
		"heap below a node's": {func(m *Manifest) {
			m.HeapSize, m.Env[2].Value = 1024, "700MiB"
		}, "heapSize", Warning},
		"heap that needs the tag": {func(m *Manifest) { m.HeapSize = 16<<10 + 1 }, "heapSize", Error},
		"relative mount":          {func(m *Manifest) { m.Mounts[0].Target = "node" }, "mounts[0].target", Error},
		"mount over the root":     {func(m *Manifest) { m.Mounts[0].Target = "/" }, "mounts[0].target", Error},
		"mount without a source":  {func(m *Manifest) { m.Mounts[0].Source = "" }, "mounts[0].source", Error},
		"mount of another type":   {func(m *Manifest) { m.Mounts[0].Type = "nfs" }, "mounts[0].type", Error},
		"one target, two mounts": {func(m *Manifest) {
			m.Mounts = append(m.Mounts, m.Mounts[0])
		}, "mounts[1].target", Error},
		"nowhere for the ledger":   {func(m *Manifest) { m.Mounts[0].ReadOnly = true }, "mounts", Error},
		"variable without a name":  {func(m *Manifest) { m.Env[0].Name = "" }, "env[0].name", Error},
		"variable without a value": {func(m *Manifest) { m.Env[0].Value = "" }, "env[0].value", Error},
		"variable twice":           {func(m *Manifest) { m.Env[1] = m.Env[2] }, "env[2].name", Error},
		"the host steers Go":       {func(m *Manifest) { m.Env[0] = Env{Name: "GODEBUG", FromHost: true} }, "env[0].fromHost", Error},
		"more threads than slots":  {func(m *Manifest) { m.Env[1].Value = "29" }, "env", Error},
		"the host says how many":   {func(m *Manifest) { m.Env[1] = Env{Name: "GOMAXPROCS", FromHost: true} }, "env", Error},
		"the host may add threads": {func(m *Manifest) { m.Env[1].FromHost = true }, "env", Error},
		"the host may add memory":  {func(m *Manifest) { m.Env[2].FromHost = true }, "env", Error},
		"Go may use all memory":    {func(m *Manifest) { m.Env[2].Value = "2048MiB" }, "env", Error},
		"no limit for Go":          {func(m *Manifest) { m.Env[2].Name = "OTHER" }, "env", Error},
		"measured file, no source": {func(m *Manifest) {
			m.Files[0].Source = ""
		}, "files[0].source", Error},
		"relative measured file": {func(m *Manifest) { m.Files = append(m.Files, File{"a", "a"}) }, "files[1].target", Error},
		"hidden measured file":   {func(m *Manifest) { m.Files = append(m.Files, File{"a", "/node/a"}) }, "files[1].target", Error},
		"measured file twice":    {func(m *Manifest) { m.Files = append(m.Files, m.Files[0]) }, "files[1].target", Error},
		"no roots":               {func(m *Manifest) { m.Files = nil }, "files", Warning},
		"roots of the builder": {func(m *Manifest) {
			m.Files[0].Source = m.Files[0].Target
		}, "files[0].source", Warning},
		"roots of the host": {func(m *Manifest) {
			m.Files, m.Mounts = nil, append(m.Mounts,
				Mount{
					Source: "/etc/ssl/certs", Target: "/etc/ssl/certs",
					Type: "hostfs", ReadOnly: true,
				})
		}, "mounts[1].target", Error},
	} {
		m := readManifest(t, "small")
		c.spoil(m)
		hit := false
		for _, f := range Lint(m, Build{}) {
			hit = hit || f.Key == c.key && f.Severity == c.want && f.Text != ""
		}
		if !hit {
			t.Errorf("%s: not found at %s: %+v", name, c.key, Lint(m, Build{}))
		}
	}
}

// `ego sign` writes these keys into a manifest that it creates.
func TestEveryKeyOfEGoIsKnown(t *testing.T) {
	m := fixture.Must(Parse([]byte(`{"exe": "node", "key": "private.pem", "debug": true,
		"marble": true, "heapSize": 512, "executableHeap": false, "productID": 1,
		"securityVersion": 1, "mounts": null, "env": null, "files": null}`)))(t)
	if !m.Marble || m.HeapSize != 512 {
		t.Errorf("read as %+v", m)
	}
}

func TestManifestsAreReadStrictly(t *testing.T) {
	for name, text := range map[string]string{
		"a key that EGo does not know": `{"heapsize_mb":1}`,
		"two objects":                  `{} {}`,
		"nothing":                      ``,
		"endless":                      `{"exe":"` + strings.Repeat("x", maxManifest) + `"}`,
	} {
		if m, err := Parse([]byte(text)); err == nil {
			t.Errorf("%s: read as %+v", name, m)
		}
	}
}

func FuzzManifest(f *testing.F) {
	text := fixture.Encode(f, readManifest(f, "small"))
	f.Add(text)
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := Parse(text)
		if err != nil {
			return
		}
		for _, x := range Lint(m, Build{}) {
			if x.Key == "" || x.Text == "" {
				t.Fatalf("%q: a finding that says nothing: %+v", text, x)
			}
		}
	})
}
