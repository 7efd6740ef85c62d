//go:build integration

// Package acceptance runs `concordat image check` on simulated servers, sound and faulty ones. The
// nodes and all other commands are real.
package acceptance

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"concordat/node/attest/dcap"
	"concordat/node/tools/enclave/acceptance"
	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

func TestMain(m *testing.M) { service.Main(m, runProgram) }

// bench is a server with an image. Tests may change both before they run a command.
type bench struct {
	server
	t             *testing.T
	manifest      image.Manifest
	dir, out, tmp string
}

func newBench(t *testing.T, target image.Target) *bench {
	t.Parallel()
	b := &bench{t: t, dir: t.TempDir(), out: t.TempDir(), tmp: t.TempDir()}
	b.server = server{For: target, Genuine: t.TempDir()}
	m := &b.manifest
	*m = image.Manifest{
		Version: 1, For: target, Inputs: map[string]string{}, Outputs: map[string]string{},
		Registers: map[string]string{"pcr2": "00", "pcr4": "00", "pcr9": "00"},
	}
	for _, name := range measuredFiles {
		fixture.Write(t, filepath.Join(b.Genuine, name), name)
		m.Outputs[name] = digest([]byte(name))
	}
	switch target {
	case image.SNP:
		m.Measurement, m.Registers = hex.EncodeToString(launchDigest(b.Genuine)), nil
	case image.TDX:
		b.TDXHost = simdevice.NewHost(t).URL
		guest := fixture.Must(simdevice.StartTDX(b.TDXHost, simdevice.NewModule))(t)
		td := fixture.Must(dcap.ParseQuote(fixture.Must(guest.Report([64]byte{}))(t)))(t).TD
		m.Measurement, m.Registers["mrtd"] = dcap.Measure(td), hex.EncodeToString(td.MRTD[:])
		for i, value := range td.RTMR[:3] {
			m.Registers[fmt.Sprint("rtmr", i)] = hex.EncodeToString(value[:])
		}
	case image.Azure:
		guest := fixture.Must(simdevice.StartAzure("image"))(t)
		m.HostData = guest.HostData()
		for _, i := range []int{2, 4, 9} {
			m.Registers[fmt.Sprint("pcr", i)] = hex.EncodeToString(guest.PCRs[i][:])
		}
	}
	return b
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// newEmulation returns a bench for --emulate, where the program names the code.
func newEmulation(t *testing.T) *bench {
	b := newBench(t, image.SNP)
	b.manifest.Inputs["program"] = digest(fixture.File(t, service.Binary(t)))
	return b
}

// freePort reserves the ports of one check, and returns the first.
func freePort(t *testing.T) string { return strconv.Itoa(ports.Reserve(t, 10)) }

func (b *bench) command(args ...string) *exec.Cmd {
	return b.onServer(service.Command(b.t, args...))
}

func (b *bench) onServer(cmd *exec.Cmd) *exec.Cmd {
	fixture.Write(b.t, filepath.Join(b.Genuine, image.ManifestFile),
		fixture.Encode(b.t, b.manifest))
	cmd.Dir = b.dir
	cmd.Env = append(os.Environ(), serverEnv+"="+string(fixture.Encode(b.t, b.server)),
		"TMPDIR="+b.tmp, "XDG_CONFIG_HOME="+b.tmp, "XDG_STATE_HOME="+b.tmp)
	return cmd
}

func (b *bench) run(cmd *exec.Cmd) fixture.CommandResult {
	b.t.Helper()
	return fixture.Command(b.t, cmd.Args, func(out, errs io.Writer) int {
		cmd.Stdout, cmd.Stderr = out, errs
		_ = cmd.Run() // tests look at the exit code
		return cmd.ProcessState.ExitCode()
	})
}

func (b *bench) checkCommand(flags ...string) *exec.Cmd {
	cmd := b.command(append([]string{"image", "check", b.Genuine, "--out", b.out}, flags...)...)
	cmd.Env = append(cmd.Env, "CONCORDAT_PROFILE=production")
	return cmd
}

// check runs the check on the server, and inspects what it leaves.
func (b *bench) check(flags ...string) fixture.CommandResult {
	b.t.Helper()
	r := b.run(b.checkCommand(append([]string{"--port", freePort(b.t)}, flags...)...))
	fixture.Equal(b.t, lastLine(r.PrintsNoStderr()), b.report().LastLine())
	return r
}

func lastLine(r fixture.CommandResult) string {
	text := strings.TrimSpace(r.Out)
	return text[strings.LastIndex(text, "\n")+1:]
}

var publicFile = regexp.MustCompile(`^((report|host|manifest)\.json|logs/[a-z-]+\.log|` +
	`evidence/[a-z-]+/(evidence\.bin|collateral\.bin|node_pubk\.der))$`)

// report returns the folder's report, and fails if a key is left there or anywhere else.
func (b *bench) report() (report *acceptance.Report) {
	t := b.t
	t.Helper()
	fixture.SlicesEqual(t, fixture.Find(t, b.tmp, "*"), nil, "files outside the folder")
	fixture.Check(t, fs.WalkDir(os.DirFS(b.out), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content := string(fixture.File(t, b.out, name))
		if !publicFile.MatchString(name) || strings.Contains(content, "PRIVATE KEY") {
			t.Errorf("%s must not be in the folder", name)
		}
		return nil
	}))
	fixture.Decode(t, fixture.File(t, b.out, acceptance.ReportFile), &report)
	return report
}

// verifyRecording checks that the folder serves as a fixture.
func (b *bench) verifyRecording(name string) {
	b.t.Helper()
	dir := filepath.Join(b.out, "evidence", name)
	b.run(b.command("attest", "check", "--format", string(b.For), "--evidence", dir+"/evidence.bin",
		"--collateral", dir+"/collateral.bin")).Exits(0).
		Prints(b.manifest.Measurement, b.manifest.HostData,
			digest(fixture.File(b.t, dir, "node_pubk.der")))
}
