package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"concordat/tests/bench/page"
)

// testOutput is what tests and benchmarks of other packages printed.
type testOutput struct {
	text string
	err  error // of the run, or the first figure that was missing
}

// runGoTest runs go test in a folder, which may be a module of its own.
func runGoTest(dir string, args ...string) *testOutput {
	script, err := filepath.Abs("tests/run/gotest")
	if err != nil {
		return &testOutput{err: err}
	}
	cmd := exec.Command(script, append([]string{"-v"}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("go test in %s: %w\n%s", dir, err, out)
	}
	return &testOutput{string(out), err}
}

func (r sectionRun) runGoBenchmark(dir, pattern string) *testOutput {
	return runGoTest(dir, "-run=^$", "-bench="+pattern, "-benchtime="+r.length.String())
}

// numbers returns the number at the # of a regular expression, for each match.
func (o *testOutput) numbers(pattern string) (list []float64) {
	re := regexp.MustCompile(strings.Replace(pattern, "#", `(-?\d+(?:\.\d+)?)`, 1))
	for _, match := range re.FindAllStringSubmatch(o.text, -1) {
		v, _ := strconv.ParseFloat(match[1], 64) // the pattern has checked it
		list = append(list, v)
	}
	if len(list) == 0 {
		o.err = cmp.Or(o.err, fmt.Errorf("a test printed nothing like %q:\n%s", pattern, o.text))
		return []float64{0}
	}
	return list
}

func (o *testOutput) number(pattern string) float64 { return o.numbers(pattern)[0] }

func (o *testOutput) count(pattern string) int { return int(o.number(pattern)) }

func (o *testOutput) metric(benchmark, unit string) float64 {
	return o.number(`Benchmark` + benchmark + `(?:-\d+)?[ \t].*[ \t]# ` + unit)
}

func (r sectionRun) printOptions(w io.Writer) error {
	const cpu = "cpu-µs/op"
	roots := r.runGoBenchmark("node/cluster/cosigning", "SignedRoot")
	tls := r.runGoBenchmark("node/serve/http/server", "Handshake$")
	page.Head(w, "option", "CPU with ÷ without")
	page.Row(w, "`ledger_signatures.mldsa`: ML-DSA-65 beside ECDSA",
		roots.metric("SignedRoot/mldsa", "x-plain"))
	page.Row(w, "`ledger_signatures.majority`: co-signed by a majority",
		roots.metric("SignedRoot/majority", "x-plain"))
	page.Row(w, "X25519MLKEM768 in the handshake, the default, in place of P-384",
		tls.metric("Handshake/hybrid", cpu)/tls.metric("Handshake/p384", cpu))
	return errors.Join(roots.err, tls.err)
}

func (r sectionRun) printExplorer(w io.Writer) error {
	dir, err := os.MkdirTemp("", "concordat-ledgers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := runGoTest("ledger/audit", "-run=WriteLargeLedgers", "-large="+dir).err; err != nil {
		return err
	}
	page.Head(w, "transactions", "MB", "seconds of CPU", "transactions a second")
	for _, entries := range []int{60_000, 480_000}[:r.size(2, 1)] {
		folder := filepath.Join(dir, strconv.Itoa(entries))
		size, err := ledgerBytes(folder)
		o := runGoTest("tests/browser", "-run=^$", "-bench=Hosted", "-benchtime=1x", "-ledger="+folder)
		page.Row(w, entries, float64(size)/1e6, o.number(`# cpu-s/op`), o.number(`# tx/cpu-s`))
		if err := errors.Join(err, o.err); err != nil {
			return err
		}
	}
	size, err := ledgerBytes("node/tools/audit/explorer/web/engine")
	fmt.Fprintf(w, "\nA visitor loads an engine of %.1f MB.\n", float64(size)/1e6)
	return err
}

func (r sectionRun) printFloods(w io.Writer) error {
	o := runGoTest("tests/e2e/floods", "-run=TestNodeSurvivesFloods", "-flood="+r.length.String())
	page.Head(w, "flood of "+r.length.String(), "executed", "503", "votes passed meanwhile",
		"most MiB resident so far")
	for _, flood := range []struct{ test, name string }{
		{"large_writes", "values of 100 kB and 1 MB on 32 connections"},
		{"full_heaps", "200 scripts that fill their heap, 50 their stack"},
		{"unread_answers", "200 unread answers of 20 MB"},
		{"all_at_once", "all at once"},
	} {
		in := "(?s)/" + flood.test + ".*?"
		page.Row(w, flood.name, o.count(in+"# executed"), o.count(in+"# refused"),
			o.count(in+"# votes passed"), o.count(in+`VmHWM:\s*#`)>>10)
	}
	return o.err
}

func (r sectionRun) printArchive(w io.Writer) error {
	size := r.size(1000, 20)
	o := runGoTest("tests/e2e/backup", "-run=TestOldFilesLiveInTheBucket", fmt.Sprint("-ledger-mb=", size))
	page.Head(w, "ledger, MB", "backups", "most on the node's disk, MB", "after the last backup, MB")
	page.Row(w, size, o.count("in # rounds"), o.number("had at most # MB"), o.number("and has # MB"))
	return o.err
}

func (r sectionRun) printLargeState(w io.Writer) error {
	o := runGoTest("tests/e2e/floods", "-run=TestSnapshotsOfALargeState", "-flood=1s",
		fmt.Sprint("-state=", float64(r.size(50, 3))/10))
	page.Head(w, fmt.Sprintf("a snapshot of %s MiB, under a limit of %d MiB",
		page.Count(o.count("# MiB under a limit")), o.count("under a limit of #")),
		"MiB added", "most MiB resident")
	for _, step := range []string{"make", "verify", "join", "recover"} {
		page.Row(w, step, o.count(step+": adds #"), o.count(step+": adds .* peak of #"))
	}
	return o.err
}

// modelsScript builds what runs models here, and compares it with onnxruntime.
const modelsScript = `dir=.cache/onnx-bench
go build -o $dir/bench ./tests/onnx/bench
python=$(bash tests/run/onnx-python)
exec "$python" -B tests/onnx/bench/bench.py $dir/bench $dir "$@"`

func (r sectionRun) printModels(w io.Writer) error {
	fmt.Fprintln(w)
	return runShell(w, "-ec", modelsScript, "models", "--only="+r.only,
		fmt.Sprint("--rounds=", r.rounds), fmt.Sprint("--seconds=", r.length.Seconds()))
}

// buildPeers builds the one named system, or all.
func buildPeers(names ...string) error {
	return runShell(os.Stderr, append([]string{"tests/run/peers"}, names...)...)
}

func runShell(w io.Writer, args ...string) error {
	cmd := exec.Command("bash", args...)
	cmd.Stdout, cmd.Stderr = w, os.Stderr
	return cmd.Run()
}
