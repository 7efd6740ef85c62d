package deploy

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/validate"

	"concordat/tests/fixture"
)

// standIns installs programs and libraries in place of EGo's and Intel's; $0 is this folder. The
// enclave is any program with a confined engine. libcurl is the real one, and ldconfig can hide it.
const standIns = `mkdir -p ego/bin ego/share intel
engine=$(cd "$0/../.." && ENGINE=masked js-apps/runtime/engineflags)
go build -C "$0/../.." "$engine" -o "$PWD/ego/share/ego-enclave" ./tests/engine
cat > ego/bin/ego <<'SH'
#!/bin/sh
echo INFO EGo version=1.11.1 >&2
SH
cat > ego/bin/ego-go <<SH
#!/bin/sh
case \$1 in build) cp $PWD/ego/share/ego-enclave $PWD/out/concordat-enclave ;; env) echo gcc ;; esac
SH
cat > ego/bin/ldconfig <<'SH'
#!/bin/sh
/sbin/ldconfig "$@" | grep -vF "${HIDDEN:-libsgx}"
SH
chmod +x ego/bin/*
gcc -w -DLOADER -o ego/bin/ego-host "$0/testdata/quote.c" -ldl
cd intel
library() { gcc -w -shared -fPIC -o "$1" "$0/testdata/quote.c" "${@:2}" -ldl; }
library libsgx_enclave_common.so.1
library libfuture.so.3
library libsgx_qe3_logic.so -DLOGIC
library libsgx_dcap_ql.so.1 -DQL -L. -lsgx_qe3_logic
library libdcap_quoteprov.so.1 -DPROVIDER
for name in pce qe3 id_enclave; do echo enclave > libsgx_$name.signed.so.1; done`

func TestSGXImage(t *testing.T) {
	requirePrograms(t, "runc", "gcc", "curl", "openssl")
	c := &cluster{dir: t.TempDir(), env: os.Environ()}
	c.mustRun(t, "", "bash", "-ec", standIns, absolute(t, "."))
	build := func(hidden string) ([]byte, error) {
		cmd := exec.Command("./image-sgx", "small")
		cmd.Env = append(os.Environ(), "PATH="+c.dir+"/ego/bin:"+os.Getenv("PATH"), "OE_SIMULATION=",
			"OUT="+c.dir+"/out", "SGX_LIBS="+c.dir+"/intel", "HIDDEN="+hidden)
		return cmd.CombinedOutput()
	}
	for name, want := range map[string]string{
		"libcurl.so.4":                  "install the package libcurl4",
		"libdcap_quoteprov.so.1":        "install the package libsgx-dcap-default-qpl",
		"libsgx_id_enclave.signed.so.1": "install the package libsgx-ae-id-enclave",
		"libsgx_qe3_logic.so":           "install these libraries",
	} {
		c.mustRun(t, "", "bash", "-ec", `[ ! -e "intel/$0" ] || mv "intel/$0" .`, name)
		out, err := build(name)
		fixture.Fails(t, err, "exit status 1", "without", name)
		fixture.Contains(t, string(out), want)
		c.mustRun(t, "", "bash", "-ec", `[ ! -e "$0" ] || mv "$0" intel`, name)
	}
	c.mustRun(t, "", "bash", "-ec", `mv ego/share/ego-enclave confined
		go build -C "$0/../.." -o "$PWD/ego/share/ego-enclave" ./tests/engine`, absolute(t, "."))
	refusal, err := build("")
	fixture.Fails(t, err, "exit status 1")
	fixture.Contains(t, string(refusal), "the plain JavaScript engine, which is not confined")
	c.mustRun(t, "", "mv", "confined", "ego/share/ego-enclave")
	t.Cleanup(func() { _ = os.RemoveAll("../../dist/image-sgx") }) // it has no enclave
	out, err := build("")
	fixture.Check(t, err, string(out))
	checkSGXImage(t, c)
}

// checkSGXImage runs the image, whose loader must get as far as an answer of the provider's server.
func checkSGXImage(t *testing.T, c *cluster) {
	image, _ := readLayout(t, "../../dist/image-sgx")
	fixture.NoError(t, validate.Image(image))
	file, err := image.ConfigFile()
	if err != nil || slices.Contains(file.Config.Env, "OE_SIMULATION=1") {
		t.Fatalf("%v: %+v", err, file)
	}
	etc, root := c.unpack(t, image)
	c.mustRun(t, "", "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key.pem",
		"-out", "cert.pem", "-subj", "/CN=pccs.test", "-addext", "subjectAltName=DNS:pccs.test")
	answer := func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "the processor's certificate")
	}
	pccs := httptest.NewUnstartedServer(http.HandlerFunc(answer))
	pccs.TLS = &tls.Config{Certificates: []tls.Certificate{
		fixture.Must(tls.LoadX509KeyPair(c.dir+"/cert.pem", c.dir+"/key.pem"))(t),
	}}
	pccs.StartTLS()
	defer pccs.Close()
	// The first two files are those that a pod is given.
	c.writeFile(t, "rootfs/etc/hosts", "127.0.0.1 pccs.test\n")
	c.writeFile(t, "rootfs/etc/sgx_default_qcnl.conf",
		`{"pccs_url":"`+strings.Replace(pccs.URL, "127.0.0.1", "pccs.test", 1)+`"}`)
	c.mustRun(t, "", "sh", "-ec", "cat cert.pem >> rootfs/etc/ssl/certs/ca-certificates.crt")
	c.mustRun(t, "", "chmod", "-R", "a+r", "rootfs/etc")
	// As in the chart, /tmp can be written to, and /data cannot.
	c.writeFile(t, "config.json", strings.Replace(runcConfig(t, &file.Config, etc),
		`"destination":"/data"`, `"destination":"/tmp"`, 1))
	out := c.mustRun(t, "", "runc", "run", "--bundle", c.dir, "concordat-sgx-"+strconv.Itoa(os.Getpid()))
	loaded, rest, _ := strings.Cut(out, " ")
	fixture.Equal(t, rest, "node --config config.json\nthe processor's certificate")
	c.mustRun(t, "", filepath.Join(root, "usr/bin/concordat"), "enclave", "stop", "--help")
	for _, name := range append(strings.Split(loaded, ":"), "/data/node") {
		fixture.NoError(t, fixture.Err(os.Stat(filepath.Join(root, name))))
	}
}
