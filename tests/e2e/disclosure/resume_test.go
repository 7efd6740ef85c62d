//go:build integration

package disclosure

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestAFolderThatWasFetchedTwice(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 1, App: service.WriteApp(t, metadata, module)})
	first := newReader(t, s.Leader().URL, s.File("service_cert.pem"))
	s.Pass(first.grant(longAgo, farAhead, farAhead, "records"))
	fill(s, "records", "a", 2)
	first.fetch("pages").Exits(0)
	earlier := len(fixture.Must(os.ReadDir(first.file("pages")))(t))
	fill(s, "records", "b", 8000)
	first.fetch("pages").Exits(0).Prints("8002 rows")
	step := func(name string, f func(*reader)) {
		t.Run(name, func(t *testing.T) { f(&reader{t, first.dir, first.url, first.serviceCert}) })
	}

	step("a stopped export leaves no hidden copy of the rows", func(r *reader) {
		r.stopExport("pages", "stopped.csv")
		r.expectNoFile(".stopped.csv*")
	})
	step("any key can be named in hex", func(r *reader) {
		r.offline("prove", "pages", "--row", "0x6131", "--out", r.file("row.json")).
			Exits(0).Prints("a1 = ")
	})
	step("another certificate is no reason to remove pages", func(r *reader) {
		got := r.fetch("pages", "--service-cert", r.file("reader_cert.pem")).Exits(4).
			PrintsStderr("ca_cert.pem", "new folder")
		fixture.Equal(r, strings.Contains(got.Errs, "remove"), false, got.Errs)
	})
	step("without the later pages it is not complete", func(r *reader) {
		for _, name := range fixture.Must(filepath.Glob(r.file("pages/*")))(r)[earlier:] {
			fixture.Check(r, os.Remove(name))
		}
		r.offline("verify", "pages", "--output", "json").Exits(0).Prints(`"complete-so-far"`)
	})
}

// stopExport signals a command as soon as it has begun its file.
func (r *reader) stopExport(folder, file string) {
	c := exec.Command(service.Binary(r), "disclosure", "verify", r.file(folder),
		"--service-cert", r.serviceCert, "--out", r.file(file))
	fixture.Check(r, c.Start())
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	for len(fixture.Must(filepath.Glob(r.file("*"+file+"*")))(r)) == 0 {
		select {
		case err := <-ended:
			fixture.Check(r, err)
			return
		case <-time.After(time.Millisecond):
		}
	}
	_ = c.Process.Signal(syscall.SIGTERM) // it may have finished
	<-ended
}
