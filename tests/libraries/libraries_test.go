//go:build integration

// Package libraries moves money with each client library, installed outside the checkout, while
// the app is updated and the nodes die. tests/run/libraries installs the tools,
// and runs this test.
package libraries

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var (
	python    = flag.String("python", "", "a Python with pip, from tests/run/libraries")
	languages = flag.String("languages", "go,python,typescript", "the libraries to run")
)

func TestMain(m *testing.M) { service.Main(m) }

func TestNoTransferIsLostOrDoubled(t *testing.T) {
	if *python == "" {
		fixture.Missing(t, "the tools of `make libraries`")
	}
	var programs []*program
	for language := range strings.SplitSeq(*languages, ",") {
		programs = append(programs, installers[language](t)...)
	}
	t.Run("the manual", func(t *testing.T) { runManual(t, programs) })
	t.Run("the tutorial", func(t *testing.T) { runTutorial(t, programs) })
	t.Run("the page of dev", func(t *testing.T) { runDevPrograms(t, programs) })
	t.Run("thousands at once", func(t *testing.T) { runBatches(t, programs) })
	t.Run("renewals", func(t *testing.T) { runRenewals(t, programs) })
	t.Run("transfers", func(t *testing.T) { runTransfers(t, programs) })
}

func runTransfers(t *testing.T, programs []*program) {
	b := foundBank(t)
	for _, p := range programs {
		if p.name == "python" {
			runPythonExample(t, p.dir, b.config)
		}
		p.config = b.config
	}
	programs = append(programs, b.behindProxies(t, programs)...)
	for _, p := range programs {
		p.start(t)
	}
	waitTransfers(t, "at the start", programs)

	b.updateApp(t)
	waitTransfers(t, "after the update", programs)

	primary := b.findPrimary(t)
	primary.Node.Kill()
	waitTransfers(t, "without the primary", programs)

	b.cutPower()
	waitTransfers(t, "after the power cut", programs)

	for _, p := range programs {
		fixture.Write(t, p.path("stop"), "")
	}
	total := 0
	for _, p := range programs {
		p.waitExit(t)
		count := p.countTransfers()
		fixture.Equal(t, b.fetchMoved(t, p.name), count, p.name)
		b.verifyProofs(t, p)
		t.Logf("%s made %d transfers", p.name, count)
		total += count
	}
	fixture.Equal(t, b.fetchMoved(t, "shop"), total)
}

// verifyProofs checks all files of a program in Go, and two on the command line.
func (b *bank) verifyProofs(t *testing.T, p *program) {
	authority, options := fixture.File(t, b.config.CA), receipt.Options{Memory: new(receipt.Memory)}
	for i := range p.countTransfers() {
		file := fixture.Must(proof.Parse(fixture.File(t, p.proofPath(i+1))))(t, p.name)
		verdict := fixture.Must(file.Verify(authority, options))(t, p.name)
		fixture.Equal(t, string(file.Response), fmt.Sprintf(`{"moved":%d}`, i+1), p.name)
		fixture.Equal(t, verdict.Answer.Caller[0].Policy, p.policy, p.name)
		fixture.Equal(t, bytes.HasSuffix(file.Request, make([]byte, 64)), p.policy == "user_cose_sign1", p.name)
	}
	for path, status := range map[string]string{p.proofPath(1): "200", p.path("refusal.proof"): "409"} {
		b.orgs[0].Run("concordat receipt verify " + path + " --service-cert " + b.config.CA).
			Exits(0).Prints(status)
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
