//go:build integration

package kubernetes

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var (
	tools = flag.String("tools", "", "folder with the cluster's programs")
	state = flag.String("state", "", "folder of the cluster that runs this; the test sets it")
)

const (
	root       = "../.."
	repository = "registry.example/concordat"
)

// The builds of concordat. Each has a folder with the program, and one with its image.
const (
	current = "current"
	next    = "next" // the current program with another digest
)

func TestMain(m *testing.M) {
	flag.Parse()
	run := enterCluster
	if *tools == "" {
		os.Exit(m.Run()) // each test says what it lacks
	} else if *state != "" {
		run = func() error { return runTests(m) }
	}
	if err := run(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// enterCluster runs this program again, beside a new cluster.
func enterCluster() error {
	dir, err := os.MkdirTemp("", "kubernetes")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := buildImages(); err != nil {
		return err
	}
	args := append([]string{*tools, dir, os.Args[0], "-state", dir}, os.Args[1:]...)
	cmd := exec.Command("./cluster", args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

func runTests(m *testing.M) error {
	for _, build := range []string{current, next} {
		err := command(buildFolder(build), "bash", "-eo", "pipefail", "-c",
			"tar -C image -c . | ctr -n k8s.io images import --base-name "+repository+" -")
		if err != nil {
			return err
		}
	}
	stop, err := startStore()
	if err != nil {
		return err
	}
	defer stop()
	if m.Run() != 0 {
		return errors.New("the tests in the cluster failed")
	}
	return nil
}

func command(dir string, args ...string) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%q: %w: %s", args, err, out)
	}
	return nil
}

func buildFolder(build string) string { return filepath.Join(*tools, "..", build) }

// buildImages makes the image of each build, with the tag that the manual gives it.
func buildImages() error {
	program, errProgram := os.ReadFile(root + "/bin/concordat")
	chart, errChart := os.ReadFile(root + "/node/deploy/chart/Chart.yaml")
	if err := errors.Join(errProgram, errChart); err != nil {
		return err
	}
	version := regexp.MustCompile(`appVersion: "(.*)"`).FindSubmatch(chart)[1]
	return errors.Join(buildImage(current, string(version), program),
		buildImage(next, "NEW", append(program, "another build"...)))
}

// buildImage uses the tool of `make image`, unless an earlier run has left the same image.
func buildImage(build, tag string, program []byte) error {
	dir := buildFolder(build)
	tool, err := os.ReadFile(root + "/node/deploy/image/image.go")
	if err != nil {
		return err
	}
	done := filepath.Join(dir, fmt.Sprintf("%s-%x-%x", tag, sha256.Sum256(program), sha256.Sum256(tool)))
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir+"/bin", 0o755),
		os.WriteFile(dir+"/bin/concordat", program, 0o755)); err != nil {
		return err
	}
	if err := command(root+"/node/deploy", "go", "run", "./image", "--out", dir+"/image",
		"--version", tag, "amd64="+dir+"/bin"); err != nil {
		return err
	}
	return os.WriteFile(done, nil, 0o644)
}

// The keys of the store.
const storeID, storeKey = "backups", "the-key-of-a-test"

func storeCertificate() string { return filepath.Join(*state, "store_cert.pem") }

// startStore serves the bucket backups at s3.example.com.
func startStore() (stop func(), err error) {
	if err := command(*state, "bash", "-ec", `mkdir -p store/backups
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout store_privk.pem \
			-out store_cert.pem -subj /CN=store -addext subjectAltName=DNS:s3.example.com`); err != nil {
		return nil, err
	}
	cmd := exec.Command("rclone", "serve", "s3", "store", "--addr", "s3.example.com:443",
		"--cert", "store_cert.pem", "--key", "store_privk.pem", "--auth-key", storeID+","+storeKey,
		"--log-file", "log/rclone")
	cmd.Dir = *state
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() { _, _ = cmd.Process.Kill(), cmd.Wait() }, nil
}
