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
	blocks := section(t, "## Walk through it")
	if len(blocks) < 5 {
		t.Fatalf("the walk-through has %d blocks", len(blocks))
	}
	dir := checkout(t)
	port := fmt.Sprint(freePorts(t, 1))
	change := strings.NewReplacer("https://127.0.0.1:8000", "https://127.0.0.1:"+port,
		"dev --no-app", "dev --http-port "+port+" --no-app", "make build\n", "")
	dev := background(t, dir, change.Replace(blocks[0]))
	dev.wait("Stop with Ctrl-C")

	// All but the last block run while the service does, and the last one after it.
	live, last := strings.Join(blocks[1:len(blocks)-1], "\n"), blocks[len(blocks)-1]
	expect(t, terminal(t, dir, change.Replace(live), "CONCORDAT_URL=https://127.0.0.1:"+port),
		"Accepted", `"balance":30`, "receipt.json is valid",
		"the receipt is not valid", "exit code 4")
	dev.stop()
	enter := blocks[1] // sets PATH and the folder, which the reader's terminal still has
	expect(t, terminal(t, dir, change.Replace(enter+"\n"+last)), "the ledger is valid",
		"invalid: ledger_", "offset", "the ledger is NOT valid", "exit code 4")
}

// section returns the shell blocks under a heading of the README.
func section(t *testing.T, heading string) []string {
	t.Helper()
	text := string(fixture.File(t, fixture.Root(t), "README.md"))
	_, found, ok := strings.Cut(text, heading+"\n")
	if !ok {
		t.Fatalf("there is no %q", heading)
	}
	found, _, _ = strings.Cut(found, "\n## ")
	return blocks(found)
}

// Runs the README's section on killing nodes line by line, as TestREADMEWalkthrough does with the
// one before.
func TestREADMEThreeNodes(t *testing.T) {
	blocks := section(t, "## Kill a node")
	if len(blocks) != 7 {
		t.Fatalf("the section has %d blocks; this test knows what to do with 7", len(blocks))
	}
	dir := checkout(t)
	port := freePorts(t, 4)
	replace := []string{
		"make build\n", "", "dev --nodes 3", fmt.Sprintf("dev --nodes 3 --http-port %d", port),
	}
	for i := range 4 {
		replace = append(replace, fmt.Sprint(8000+i), fmt.Sprint(port+i))
	}
	change := strings.NewReplacer(replace...)

	dev := background(t, dir, change.Replace(blocks[0]))
	dev.wait("Stop with Ctrl-C")
	enter := definitions(blocks[1]) // the reader's terminal still has them
	run := func(block string) string {
		return terminal(t, dir, "set -euo pipefail\n"+change.Replace(block))
	}
	expect(t, run(blocks[1]), `"balance":100`)
	expect(t, run(enter+blocks[2]), `"balance":30`)
	dev.wait("goes on with 2 of 3 nodes")
	joiner := background(t, dir, change.Replace(blocks[3]))
	joiner.wait("asks to join")
	expect(t, run(enter+blocks[4]), "Accepted", `"balance":30`)
	joiner.wait("node 3 is part of the service")
	expect(t, run(enter+blocks[5]), `"balance":35`)
	dev.wait("node 1")
	joiner.stop()
	dev.stop()
	expect(t, run(enter+blocks[6]), "the ledger is valid")
}

// definitions returns the lines of a block without its calls.
func definitions(block string) string {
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
	dir := checkout(t)
	dev := background(t, dir, "bin/concordat dev --nodes 3 --no-app --http-port 0")
	dev.wait("Stop with Ctrl-C")
	kill := func(node int) {
		t.Helper()
		pid := fixture.File(t, dir, "workspace", fmt.Sprint("sandbox_", node), "node.pid")
		terminal(t, dir, "kill -9 "+string(pid))
	}
	kill(0)
	dev.wait("node 0")
	dev.wait("goes on with 2 of 3 nodes")
	kill(2)
	dev.wait("1 of 3 nodes live, which is no majority: the service cannot go on")
	dev.once.Do(func() {
		fixture.Fails(t, dev.cmd.Wait(), "", "dev ended as if all were well")
	})
}
