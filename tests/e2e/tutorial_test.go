package e2e

import (
	"fmt"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// forgedReceipt changes what the tutorial's receipt says was paid.
const forgedReceipt = "\n```sh exit=4\n" +
	`sed 's/"claims_digest":"[^"]*/"claims_digest":"'$(printf %064d 0)'/' receipt.json > forged.json
concordat receipt verify forged.json --service-cert service_cert.pem` +
	"\n```\n\n```text\nthe receipt is not valid\n```\n"

func TestTutorial(t *testing.T) {
	t.Parallel()
	runTutorial(t, manual.Read(t, "TUTORIAL.md"))
}

func runTutorial(t *testing.T, page manual.Page) {
	// The reader's profiles name the nodes, and the variable would override them.
	page.Text = "<!-- test: unset CONCORDAT_URL -->\n" + page.Text + forgedReceipt
	runPage(t, fakeCheckout(t), page)
}

// Dev reports one dead node of three, and exits after two.
func TestDevEndsWithoutMajority(t *testing.T) {
	t.Parallel()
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
	dev.waitOutput("1 of 3 nodes are alive, which is no quorum: the service cannot go on")
	dev.once.Do(func() {
		fixture.Fails(t, dev.cmd.Wait(), "", "dev ended as if all were well")
	})
}
