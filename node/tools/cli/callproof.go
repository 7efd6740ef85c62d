package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/commitwait"
)

// sendForProof is send. With --receipt it asks again for a read or a refusal that the endpoint can
// prove. The first request had no effect then, and other endpoints never see a second one.
func (f *callFlags) sendForProof(ctx context.Context, c *client.Client, path string,
	header http.Header, body []byte) (*client.Answer, error) {
	response, err := f.send(ctx, c, path, header, body)
	if err != nil || f.receipt == "" ||
		response.Header.Get(answer.UnprovenHeader) != answer.UnprovenNotRequested {
		return response, err
	}
	_, options, _ := strings.Cut(header.Get("x-concordat-wait"), ";")
	header.Set("x-concordat-wait", answer.Wait+";"+options)
	return f.send(ctx, c, path, header, body)
}

// isOfProvableEndpoint reports whether a response has a proof, or says why not.
func isOfProvableEndpoint(response *client.Answer) bool {
	return response.Header.Get(answer.Header) != "" ||
		response.Header.Get(answer.UnprovenHeader) != ""
}

// saveProof writes the proof of an answer. Only its owner may read the file, which has both bodies.
func (f *callFlags) saveProof(ctx context.Context, stderr io.Writer, c *client.Client,
	request []byte, response *client.Answer) error {
	switch response.Header.Get(answer.UnprovenHeader) {
	case answer.UnprovenAnonymous:
		return fmt.Errorf("%w: reads and refusals are proven only to users, members and holders of tokens, at endpoints that authenticate them", client.ErrUnproven)
	case answer.UnprovenStatus:
		return fmt.Errorf("%w: status %d is never proven", client.ErrUnproven, response.Status)
	}
	err := commitwait.Wait(ctx, c, response.TxID(), receiptTimeout, cmdutil.WaitPrinter(stderr))
	if err != nil {
		return cmdutil.NotReady(err)
	}
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	p, err := c.Proof(ctx, request, response)
	if err == nil {
		err = writeProof(f.receipt, p)
	}
	if err != nil {
		return fmt.Errorf("%w: transaction %s is committed, but its proof is not saved; a write gives it again only under the same Idempotency-Key", err, response.TxID())
	}
	return nil
}

func writeProof(name string, p *proof.Proof) error {
	file := p.Marshal()
	if len(file) > proof.MaxFile {
		return fmt.Errorf("the proof has more than %d bytes", proof.MaxFile)
	}
	return os.WriteFile(name, file, 0o600)
}
