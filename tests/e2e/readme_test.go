package e2e

import (
	"fmt"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// Runs the README's walk-through line by line, in a copy of the working tree, with another port to
// avoid conflicts.
func TestREADMEWalkthrough(t *testing.T) {
	blocks := readmeBlocks(t, "## Walk through it")
	if len(blocks) < 5 {
		t.Fatalf("the walk-through has %d blocks", len(blocks))
	}
	dir := fakeCheckout(t)
	port := fmt.Sprint(freePorts(t, 1))
	change := strings.NewReplacer("https://127.0.0.1:8000", "https://127.0.0.1:"+port,
		"dev --no-app", "dev --http-port "+port+" --no-app", "make build\n", "")
	dev := startBackground(t, dir, change.Replace(blocks[0]))
	dev.waitOutput("Stop with Ctrl-C")

	// All but the last block run while the service does, and the last one after it.
	live, last := strings.Join(blocks[1:len(blocks)-1], "\n"), blocks[len(blocks)-1]
	expectInOrder(t, runScript(t, dir, change.Replace(live),
		"CONCORDAT_URL=https://127.0.0.1:"+port),
		"Accepted", `"balance":30`, "receipt.json is valid",
		"the receipt is not valid", "exit code 4")
	dev.stop()
	enter := blocks[1] // sets PATH and the folder, which the reader's terminal still has
	expectInOrder(t, runScript(t, dir, change.Replace(enter+"\n"+last)), "the ledger is valid",
		"invalid: ledger_", "offset", "the ledger is NOT valid", "exit code 4")
}

// readmeBlocks returns the shell blocks under a heading of the README.
func readmeBlocks(t *testing.T, heading string) []string {
	t.Helper()
	text := string(fixture.File(t, fixture.Root(t), "README.md"))
	_, found, ok := strings.Cut(text, heading+"\n")
	if !ok {
		t.Fatalf("there is no %q", heading)
	}
	found, _, _ = strings.Cut(found, "\n## ")
	return shellBlocks(found)
}

// Runs the README's section on killing nodes line by line, as TestREADMEWalkthrough does with the
// one before.
func TestREADMEThreeNodes(t *testing.T) {
	blocks := readmeBlocks(t, "## Kill a node")
	if len(blocks) != 7 {
		t.Fatalf("the section has %d blocks; this test knows what to do with 7", len(blocks))
	}
	dir := fakeCheckout(t)
	port := freePorts(t, 4)
	replace := []string{
		"make build\n", "", "dev --nodes 3", fmt.Sprintf("dev --nodes 3 --http-port %d", port),
	}
	for i := range 4 {
		replace = append(replace, fmt.Sprint(8000+i), fmt.Sprint(port+i))
	}
	change := strings.NewReplacer(replace...)

	dev := startBackground(t, dir, change.Replace(blocks[0]))
	dev.waitOutput("Stop with Ctrl-C")
	enter := shellDefinitions(blocks[1]) // the reader's terminal still has them
	run := func(block string) string {
		return runScript(t, dir, "set -euo pipefail\n"+change.Replace(block))
	}
	expectInOrder(t, run(blocks[1]), `"balance":100`)
	expectInOrder(t, run(enter+blocks[2]), `"balance":30`)
	dev.waitOutput("goes on with 2 of 3 nodes")
	joiner := startBackground(t, dir, change.Replace(blocks[3]))
	joiner.waitOutput("asks to join")
	expectInOrder(t, run(enter+blocks[4]), "Accepted", `"balance":30`)
	joiner.waitOutput("node 3 is part of the service")
	expectInOrder(t, run(enter+blocks[5]), `"balance":35`)
	dev.waitOutput("node 1")
	joiner.stop()
	dev.stop()
	expectInOrder(t, run(enter+blocks[6]), "the ledger is valid")
}

// shellDefinitions returns the lines of a block without its calls.
func shellDefinitions(block string) string {
	var keep []string
	for line := range strings.Lines(block) {
		if !strings.HasPrefix(line, "concordat call ") {
			keep = append(keep, line)
		}
	}
	return strings.Join(keep, "")
}

// Dev reports one dead node of three, and ends after two.
func TestDevEndsWithoutMajority(t *testing.T) {
	dir := fakeCheckout(t)
	dev := startBackground(t, dir, "bin/concordat dev --nodes 3 --no-app --http-port 0")
	dev.waitOutput("Stop with Ctrl-C")
	kill := func(node int) {
		t.Helper()
		pid := fixture.File(t, dir, "workspace", fmt.Sprint("sandbox_", node), "node.pid")
		runScript(t, dir, "kill -9 "+string(pid))
	}
	kill(0)
	dev.waitOutput("node 0")
	dev.waitOutput("goes on with 2 of 3 nodes")
	kill(2)
	dev.waitOutput("1 of 3 nodes live, which is no majority: the service cannot go on")
	dev.once.Do(func() {
		fixture.Fails(t, dev.cmd.Wait(), "", "dev ended as if all were well")
	})
}
