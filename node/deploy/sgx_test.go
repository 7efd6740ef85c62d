package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// standInEGo installs programs in place of EGo's. The loader is echo: it needs libraries as the
// real one does, and prints what it would load. Intel's libraries are copies of it.
const standInEGo = `mkdir -p ego/bin ego/share intel
printf '#!/bin/sh\n' > ego/bin/ego
printf '#!/bin/sh\necho enclave > "$OUT/concordat-enclave"\n' > ego/bin/ego-go
chmod +x ego/bin/*
cp /bin/echo ego/bin/ego-host
echo runtime > ego/share/ego-enclave`

const standInIntel = `cd intel
for name in sgx_enclave_common sgx_dcap_ql dcap_quoteprov; do cp /bin/echo lib$name.so.1; done
echo enclave > libsgx_qe3.signed.so.1`

func TestSGXImage(t *testing.T) {
	requirePrograms(t, "runc")
	c := &cluster{dir: t.TempDir(), env: os.Environ()}
	c.mustRun(t, "", "bash", "-ec", standInEGo)
	build := func() ([]byte, error) {
		cmd := exec.Command("./image-sgx", "small")
		cmd.Env = append(os.Environ(), "PATH="+c.dir+"/ego/bin:"+os.Getenv("PATH"), "OE_SIMULATION=",
			"OUT="+c.dir+"/out", "SGX_LIBS="+c.dir+"/intel")
		return cmd.CombinedOutput()
	}
	if out, err := build(); err == nil || !strings.Contains(string(out), "install Intel's") {
		t.Fatalf("without Intel's libraries: %v: %s", err, out)
	}
	c.mustRun(t, "", "bash", "-ec", standInIntel)
	t.Cleanup(func() { _ = os.RemoveAll("../../dist/image-sgx") }) // it has no enclave
	if out, err := build(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	image, _ := readLayout(t, "../../dist/image-sgx")
	if err := validate.Image(image); err != nil {
		t.Error(err)
	}
	file, err := image.ConfigFile()
	if err != nil || slices.Contains(file.Config.Env, "OE_SIMULATION=1") {
		t.Fatalf("%v: %+v", err, file)
	}
	etc, root := c.unpack(t, image)
	c.writeFile(t, "config.json", runcConfig(t, &file.Config, etc))
	out := c.mustRun(t, "", "runc", "run", "--bundle", c.dir, "concordat-sgx-"+strconv.Itoa(os.Getpid()))
	loaded, args, _ := strings.Cut(out, " ")
	if args != "node --config config.json\n" {
		t.Errorf("the loader got %q", out)
	}
	c.mustRun(t, "", filepath.Join(root, "usr/bin/concordat"), "enclave", "stop", "--help")
	for _, name := range append(strings.Split(loaded, ":"),
		"/usr/lib/x86_64-linux-gnu/libsgx_qe3.signed.so.1", "/data/node") {
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Error(err)
		}
	}
}
