package whatwg_test

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var (
	nodeRounds = flag.Int("node-rounds", 0, "compare so many rounds of inputs with Node.js")
	nodeSeed   = flag.Int("node-seed", 1, "the seed of those inputs")
)

// nodeDigest is the SHA-256 of what generate(1, 200) returns in Node.js 26.15.1.
const nodeDigest = "3ba2ff44dbbbccc24bb9be33d211512718365c9662e13be9a9a5914b5a1924b8"

// datesDigest is the same for dates.mjs.
const datesDigest = "f4d490f69b08e8365d18dcf4cf890a3a82e1e11447f1e34f110301578ab082ed"

func TestGlobalsAgreeWithNode(t *testing.T) { compareWithNode(t, "generated.mjs", nodeDigest) }

func TestDatesAgreeWithNode(t *testing.T) { compareWithNode(t, "dates.mjs", datesDigest) }

func compareWithNode(t *testing.T, file, digest string) {
	r := newRig(t)
	source := string(fixture.File(t, "testdata", file))
	got := r.run(source, "return generate(1, 200)")
	if fmt.Sprintf("%x", sha256.Sum256([]byte(got))) != digest {
		t.Errorf("the results are not those of Node.js: -node-rounds 200 shows which. %.200s", got)
	}
	if *nodeRounds == 0 {
		return
	}
	call := fmt.Sprintf("generate(%d, %d)", *nodeSeed, *nodeRounds)
	node := exec.CommandContext(t.Context(), "node", "--input-type=module")
	node.Stdin, node.Stderr = strings.NewReader(source+"process.stdout.write("+call+")"), t.Output()
	theirs := strings.Split(string(fixture.Must(node.Output())(t)), "\n")
	ours := strings.Split(r.run(source, "return "+call), "\n")
	if len(ours) != len(theirs) {
		t.Fatalf("%d lines, and Node.js has %d: %s", len(ours), len(theirs), ours[0])
	}
	for n := range ours {
		if ours[n] != theirs[n] {
			t.Errorf("\nhere %s\nNode %s", ours[n], theirs[n])
		}
	}
}
