package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
)

// buildImage builds the image for amd64 in a copy of the repository.
func buildImage(t *testing.T, repository string) (v1.Image, v1.Hash) {
	t.Helper()
	out, err := exec.Command(filepath.Join(repository, "node/deploy/images"),
		"amd64").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return readLayout(t, filepath.Join(repository, "dist/image"))
}

// readLayout returns the first image of an OCI layout, and the digest of all.
func readLayout(t *testing.T, dir string) (v1.Image, v1.Hash) {
	t.Helper()
	named, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	top, err := named.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	all, err := named.ImageIndex(top.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	list, err := all.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	image, err := all.Image(list.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	return image, top.Manifests[0].Digest
}

// TestImage runs the image as a cluster would: with a read-only root, without capabilities, as the
// user that it names.
func TestImage(t *testing.T) {
	requirePrograms(t, "runc")
	if os.Geteuid() != 0 {
		fixture.Missing(t, "root, for runc")
	}
	image, digest := buildImage(t, "../..")
	t.Run("same in a clone", func(t *testing.T) { checkReproducible(t, digest) })
	if err := validate.Image(image); err != nil {
		t.Error(err)
	}
	c := &cluster{dir: t.TempDir(), env: os.Environ()}
	address := ports.Address(t)
	c.writeRuncBundle(t, image, address)
	name := "concordat-" + strconv.Itoa(os.Getpid())
	container := c.startDaemon(t, "runc", "run", "--bundle", c.dir, name)
	t.Cleanup(func() { _, _ = c.run("", "runc", "delete", "--force", name) })
	awaitReady(t, container, "https://"+address+"/node/ready/gov", "")
	out := c.mustRun(t, "", "runc", "exec", name, "/usr/bin/concordat", "version")
	if !strings.Contains(out, "\ncommit ") {
		t.Errorf("no commit is named: %s", out)
	}
	c.mustRun(t, "", "runc", "exec", name, "/usr/bin/concordat-node", "--version")
	c.mustRun(t, "", "runc", "kill", name, "TERM")
	<-container.Done()
	if err := context.Cause(container); !errors.Is(err, context.Canceled) {
		t.Errorf("after SIGTERM: %v", err)
	}
}

// checkReproducible builds the image in a clone of the repository. It must have the same digest.
func checkReproducible(t *testing.T, here v1.Hash) {
	changed, err := exec.Command("git", "status", "--porcelain").Output()
	if err != nil || len(changed) > 0 {
		t.Skipf("a clone lacks the changes of this working copy: commit them first (%v)", err)
	}
	dir := t.TempDir()
	c := &cluster{env: os.Environ()}
	c.mustRun(t, "", "git", "clone", "--quiet", "../..", dir)
	if _, there := buildImage(t, dir); here != there {
		t.Errorf("the image is %s, and in a clone %s", here, there)
	}
}

// unpack makes the folders etc and rootfs, the latter with the files of an image.
func (c *cluster) unpack(t *testing.T, image v1.Image) (etc, root string) {
	t.Helper()
	etc, root = filepath.Join(c.dir, "etc"), filepath.Join(c.dir, "rootfs")
	for _, dir := range []string{etc, root} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	files := mutate.Extract(image)
	defer files.Close()
	unpack := exec.Command("tar", "-xpf", "-", "-C", root)
	unpack.Stdin = files
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return etc, root
}

// writeRuncBundle unpacks an image for runc, with the configuration of a node that founds a
// service.
func (c *cluster) writeRuncBundle(t *testing.T, image v1.Image, address string) {
	t.Helper()
	etc, root := c.unpack(t, image)
	c.writeFile(t, "etc/config.json", `{"command": {"type": "Start", "service_certificate_file": "/data/s.pem",
		"start": {"constitution_files": ["/etc/concordat/c.js"],
			"members": [{"certificate_file": "/etc/concordat/m_cert.pem", "encryption_public_key_file": "/etc/concordat/m_enc_pubk.pem"}]}},
		"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:0"},
			"rpc_interfaces": {"main": {"bind_address": "`+address+`"}}}}`)
	program := filepath.Join(root, "usr/bin/concordat")
	c.mustRun(t, "", "bash", "-ec", "cd etc; "+program+" keygen --name m --enc-key; "+program+
		" gov constitution > c.js; rm *_privk.pem; chmod 644 *")
	file, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	c.writeFile(t, "config.json", runcConfig(t, &file.Config, etc))
}

// runcConfig describes a container for runc. It shares the network of this machine, for loopback.
func runcConfig(t *testing.T, image *v1.Config, etc string) string {
	t.Helper()
	type object map[string]any
	uid, gid, _ := strings.Cut(image.User, ":")
	user, err := strconv.Atoi(uid)
	if err != nil || user == 0 || uid != gid {
		t.Fatalf("the image runs as %q", image.User)
	}
	owned := []string{"uid=" + uid, "gid=" + gid, "mode=0750"}
	text, err := json.Marshal(object{
		"ociVersion": "1.0.2",
		"process": object{
			"user": object{"uid": user, "gid": user}, "cwd": image.WorkingDir, "env": image.Env,
			"args": append(image.Entrypoint, image.Cmd...), "noNewPrivileges": true,
		},
		"root": object{"path": "rootfs", "readonly": true},
		"mounts": []object{
			{"destination": "/proc", "type": "proc", "source": "proc"},
			{"destination": "/data", "type": "tmpfs", "source": "tmpfs", "options": owned},
			{"destination": "/etc/concordat", "source": etc, "options": []string{"bind", "ro"}},
		},
		"linux": object{"namespaces": []object{
			{"type": "pid"}, {"type": "mount"}, {"type": "ipc"},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
