//go:build integration

// clouds_test.go runs the manual's steps for clouds, and has other programs read the disks. Nothing
// boots, and no client of a cloud is on the PATH.

package machine

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// cloudStandIn takes the place of az, gcloud, curl and make. It records each call, and fails if a
// file is missing that the real program would read.
const cloudStandIn = `#!/bin/bash -e
call="${0##*/} $*"
echo "$call" >>"$ROOT/calls"
case $call in
  *'public-ip create'* | *'addresses describe'*) echo 192.0.2.7 ;;
  *'image-version show'*) echo /the/image ;;
  *'blob upload'*) [ "$(tail -c 512 "${!#}" | head -c 8)" = conectix ] ;;
  *'storage cp - '*) [ "$(head -c 2)" = $'\x1f\x8b' ] ;;
  curl*) printf %096d 7 ;;
  make*LIKE=*)
    cd "$2"
    rm dist/machine/tdx/manifest.json
    jq -R '{measurement: .}' "${5#LIKE=}" >dist/machine/tdx/manifest.json ;;
  make*)
    mkdir -p "$2/dist/machine/${4#FOR=}"
    ln -s "$BUILT"/* "$2/dist/machine/${4#FOR=}" ;;
esac
`

// cloudShell runs lines in an empty checkout. It returns the folder above that, and the calls.
func cloudShell(t *testing.T, built, script string) (root, calls string) {
	root = fixture.Tree(t, t.TempDir(), map[string]string{"stand-in": cloudStandIn})
	vmShell(t, root, `mkdir bin checkout
chmod +x stand-in
for name in az gcloud curl make; do ln -s ../stand-in bin/$name; done
for name in concordat mkfs.ext4 sh tar jq tr head tail mkdir ln rm; do ln -s "$(type -P $name)" bin; done
export ROOT=$PWD PATH=$PWD/bin BUILT=%q SIZE=
cd checkout
%s`, built, script).exits(t, 0)
	return root, string(fixture.File(t, root, "calls"))
}

// cloudManual returns the manual's lines for a cloud, without the one that needs a running node.
func cloudManual(t *testing.T, heading string) string {
	page := manual.Read(t, "CLOUDS.md")
	script := page.Steps()[0].Script
	for _, step := range page.Section(t, heading).Steps() {
		script += step.Script
	}
	return strings.ReplaceAll(script, "concordat join", ": join")
}

// cloudCheckDisk checks the manual's file, and the raw disk at its start or from it.
func cloudCheckDisk(t *testing.T, dir, file, raw, settings string) {
	info := fixture.Must(os.Stat(filepath.Join(dir, file)))(t)
	fixture.Equal(t, info.Mode(), 0o600)
	if used := info.Sys().(*syscall.Stat_t).Blocks * 512; used > 1<<30 {
		t.Errorf("an empty disk takes %d bytes", used)
	}
	out := vmShell(t, dir, `e2fsck -fn %[1]s
debugfs -R 'cat node/config.json' %[1]s | cmp - node/config.json
debugfs -R 'cat machine.json' %[1]s | jq -c .
[ -z "$(find . -name '.concordat-disk-*')" ]`, raw).exits(t, 0)
	fixture.Contains(t, out, "/26214400 blocks", settings)
}

func TestTheManualForAzure(t *testing.T) {
	built, m := vmImage(t, image.Azure)
	root, calls := cloudShell(t, built, cloudManual(t, "## On Azure"))
	fixture.Contains(t, calls, "--os-state Specialized --hyper-v-generation V2",
		"SecurityType=ConfidentialVMSupported", "--image /the/image --specialized",
		"--security-type ConfidentialVM ", "--enable-vtpm true --enable-secure-boot false",
		"--subnet-prefixes 10.0.0.0/24", "--private-ip-address 10.0.0.4 --public-ip-address alicenode1",
		"--destination-port-ranges 8000 9000 --source-address-prefixes 198.51.100.7/32 203.0.113.0/24\n",
		"get-boot-log")
	dir := filepath.Join(root, "alice")
	fixture.Contains(t, fixture.File(t, dir, "service.invitation"), m.HostData)

	var info struct {
		Size int64 `json:"virtual-size"`
	}
	buildRun(t, dir, "qemu-img", "info", "--output=json", "-f", "vpc", "data.vhd").Decode(&info)
	fixture.Equal(t, info.Size, 100<<30)
	fixture.Equal(t, fixture.Must(os.Stat(filepath.Join(dir, "data.vhd")))(t).Size(), 100<<30+512)
	cloudCheckDisk(t, dir, "data.vhd", "data.vhd",
		`"10.0.0.4/24","gateway":"10.0.0.1","dns":["168.63.129.16"],"mtu":1460},"ntp":"time.windows.com"`)
}

func TestTheManualForGoogle(t *testing.T) {
	built, _ := vmImage(t, image.TDX)
	root, calls := cloudShell(t, built, cloudManual(t, "## On Google Cloud"))
	fixture.Contains(t, calls, "UEFI_COMPATIBLE,GVNIC,TDX_CAPABLE", "--confidential-compute-type TDX",
		"--no-shielded-secure-boot", "--region us-central1 --range 10.0.0.0/24", "--size 100GB",
		"instances create alicenode1probe ", "address=alicenode1,private-network-ip=10.0.0.4 ",
		"--allow tcp:8000,tcp:9000 --source-ranges 198.51.100.7/32,203.0.113.0/24\n",
		"get-serial-port-output alicenode1 ")
	dir := filepath.Join(root, "alice")
	fixture.Contains(t, fixture.File(t, dir, "service.invitation"), strings.Repeat("0", 95)+"7")

	file := fixture.Must(os.Open(filepath.Join(dir, "data.tar.gz")))(t)
	defer file.Close()
	archive := tar.NewReader(fixture.Must(gzip.NewReader(file))(t))
	header := fixture.Must(archive.Next())(t)
	fixture.Equal(t, header.Typeflag, tar.TypeGNUSparse)
	fixture.Equal(t, header.Size, 100<<30)
	fixture.Fails(t, fixture.Err(archive.Next()), io.EOF)
	buildRun(t, dir, "tar", "-xzvf", "data.tar.gz").Exits(0).PrintsOnly("disk.raw\n")
	cloudCheckDisk(t, dir, "data.tar.gz", "disk.raw", `"10.0.0.4/32","gateway":"10.0.0.1",`+
		`"dns":["169.254.169.254"],"mtu":1460},"ntp":"metadata.google.internal"`)
}

// The commands in JSON run too, with a name that means much to a shell, and without a time server.
func TestCloudCommandsInJSON(t *testing.T) {
	for cloud, target := range map[string]image.Target{"azure": image.Azure, "google": image.TDX} {
		t.Run(cloud, func(t *testing.T) {
			built, _ := vmImage(t, target)
			root, calls := cloudShell(t, built, `concordat init member alice
concordat init service alice.card --platform virtual --address 192.0.2.7:443 --peer-address 192.0.2.7:7001 --bind 0.0.0.0
TAR_OPTIONS=--unknown concordat image disk --for `+cloud+` --size 64MB --ip 172.16.9.70/26 \
  --output json -- '-it'\''s $(a) [*]' 2>../warnings | jq -r '.steps[].commands[]' >create.sh
export NAME=abc ZONE=a-b IMAGE=$BUILT
if SOURCES= sh -e create.sh || [ -e ../calls ]; then exit 1; fi
SOURCES=192.0.2.0/24 sh -e create.sh`)
			fixture.Contains(t, calls, "172.16.9.64/26", "172.16.9.70 ", "443", "7001")
			fixture.Contains(t, fixture.File(t, root, "warnings"), "--ntp", "the node is virtual")
		})
	}
}
