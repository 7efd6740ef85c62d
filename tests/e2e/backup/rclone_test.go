//go:build integration

package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// untilStdinEnds runs its arguments until its standard input ends, so that they never outlive a
// test.
const untilStdinEnds = `"$@" & read -r _; kill $!; wait`

var serverAddress = regexp.MustCompile(`https?://127\.0\.0\.1:\d+`)

// startServer runs rclone's S3 server until the test ends, and returns its address. It checks the
// signatures of requests, and keeps its buckets in a temporary folder.
func startServer(t *testing.T) string {
	t.Helper()
	address, _ := startServerWith(t)
	return address
}

// startServerWith also takes flags of rclone, and returns the path of its log.
func startServerWith(t *testing.T, flags ...string) (url, logFile string) {
	t.Helper()
	rclone, err := exec.LookPath(filepath.Join(fixture.Root(t), ".cache", "rclone", "bin", "rclone"))
	if err != nil {
		rclone, err = exec.LookPath("rclone")
	}
	if err != nil {
		fixture.Missing(t, "rclone, which make needs installs")
	}
	home := t.TempDir()
	log := fixture.Must(os.Create(filepath.Join(home, "log")))(t)
	defer log.Close()
	// With a hash as the ETag, each listing would read all files.
	server := exec.Command("sh", "-c", untilStdinEnds, "sh", rclone, "serve", "s3", t.TempDir(),
		"--addr", "127.0.0.1:0", "--config", "", "--etag-hash", "")
	server.Args = append(server.Args, flags...)
	server.Env = []string{"HOME=" + home, `RCLONE_AUTH_KEY="` + storeID + "," + storeSecret + `"`}
	server.Stderr = log
	life := fixture.Must(server.StdinPipe())(t)
	fixture.Check(t, server.Start())
	t.Cleanup(func() { _, _ = life.Close(), server.Wait() })
	var address []byte
	service.RetryUntil(t, "rclone serves S3", func() error {
		text := fixture.File(t, log.Name())
		if address = serverAddress.Find(text); address == nil {
			return fmt.Errorf("its log has: %s", text)
		}
		return nil
	})
	return string(address), log.Name()
}
