//go:build integration

package inference

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"testing"

	"concordat/node/app"
	"concordat/node/tools/audit/explorer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// inferInGo asks a model twice. Its claims are the body, or else those of the first inference.
func inferInGo(c *app.Ctx) error {
	input, err := app.NewTensor([]int{1, 3}, []float32{0.25, 1.5, 2})
	if err != nil {
		return err
	}
	answer, err := c.Infer("risk", app.Tensors{"features": input})
	if err != nil {
		return err
	}
	c.SetClaims(sha256.Sum256([]byte(cmp.Or(string(c.Body()), answer.Claims))))
	if _, err := c.Infer("risk", app.Tensors{"features": input}); err != nil {
		return err
	}
	return c.JSON(answer)
}

func TestTheStampOfAnApplicationInGo(t *testing.T) {
	t.Setenv(nativeEnv, "yes")
	w := startService(t, service.Options{Nodes: 1, Users: 1})
	w.deploy("risk", loanRisk(w), service.Args{"app": true})
	asked := w.send("user0", "POST /ask", "").Must(200)
	claims, tx := asked.Str("parameters", "claims"), asked.TxID().String()
	digest, cert := fmt.Sprintf("%x", sha256.Sum256([]byte(claims))), saveFile(t, "cert", w.Cert())
	for _, format := range []string{"", "&format=cose"} {
		receipt := fetchReceipt(t, w.Cert(), w.at.URL, tx+format)
		verifyInferenceReceipt(t, w.Cert(), receipt, claims)
		// A client from whom the application keeps the claims has only their digest.
		runCommand(t, 0, "inference a node computed it", "receipt", "verify",
			saveFile(t, "receipt", receipt),
			"--service-cert", cert, "--claims-digest", digest, "--inference")
	}

	// Auditors have the digest from the records and from replay.
	x := fixture.Must(explorer.Open(t.Context(),
		explorer.Options{Ledger: []string{filepath.Join(w.at.Dir, "ledger")}}))(t)
	if hits := fixture.Must(x.Search(t.Context(), digest))(t); len(hits) != 1 || hits[0].ID != tx {
		t.Errorf("the explorer finds %v, want %s", hits, tx)
	}

	chosen := w.send("user0", "POST /ask", claims).Must(200).TxID().String()
	runCommand(t, 4, "no model gave", "receipt", "verify", "--service-cert", cert, "--claims-file",
		saveFile(t, "claims", claims),
		saveFile(t, "receipt", fetchReceipt(t, w.Cert(), w.at.URL, chosen)))

	// Claims that only look like those of an inference are an application's own.
	alike := " " + claims
	chosen = w.send("user0", "POST /ask", alike).Must(200).TxID().String()
	verify := []string{
		"receipt", "verify", saveFile(t, "receipt", fetchReceipt(t, w.Cert(), w.at.URL, chosen)),
		"--service-cert", cert, "--claims-file", saveFile(t, "claims", alike),
	}
	runCommand(t, 0, "is valid", verify...)
	runCommand(t, 4, "no model gave", append(verify, "--inference")...)
}
