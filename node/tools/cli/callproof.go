package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/commitwait"
)

// sendForProof is send. With --save-receipt it asks again for a read or a refusal that the endpoint
// can prove. The first request had no effect then, and other endpoints never see a second one.
func (f *callFlags) sendForProof(ctx context.Context, c *client.Client, path string,
	header http.Header, body []byte) (*client.Answer, error) {
	response, err := f.send(ctx, c, path, header, body)
	if err != nil || f.receipt == "" ||
		response.Header.Get(answer.UnprovenHeader) != answer.UnprovenNotRequested {
		return response, err
	}
	_, options, _ := strings.Cut(header.Get(waitHeader), ";")
	header.Set(waitHeader, answer.Wait+";"+options)
	return f.send(ctx, c, path, header, body)
}

// isOfProvableEndpoint reports whether a response has a proof, or says why not.
func isOfProvableEndpoint(response *client.Answer) bool {
	return response.Header.Get(answer.Header) != "" ||
		response.Header.Get(answer.UnprovenHeader) != ""
}

// saveEvidence writes the file of --save-receipt: the proof of an answer, or else the receipt of
// a success. Only its owner may read a proof, which has both bodies.
func (f *callFlags) saveEvidence(ctx context.Context, stderr io.Writer, c *client.Client,
	request []byte, r *client.Result, failure error) (err error) {
	isProof := isOfProvableEndpoint(&r.Answer)
	if f.receipt == "" || failure != nil && !isProof && r.FirstStatus()/100 != 2 {
		return nil
	}
	file, mode := r.Proof, os.FileMode(0o600)
	if file == nil {
		if file, err = f.fetchEvidence(ctx, stderr, c, request, &r.Answer); err != nil {
			return err
		}
	}
	if !isProof {
		file, mode = append(bytes.TrimSpace(file), '\n'), 0o644
	}
	if len(file) > proof.MaxFile {
		return fmt.Errorf("transaction %s is committed, but its proof has more than %d bytes", r.TxID(), proof.MaxFile)
	}
	if err := cmdutil.WriteOutputFile(f.receipt, file, mode); err != nil {
		return fmt.Errorf("%w: transaction %s is committed, and %s", err, r.TxID(), saveElsewhere(file))
	}
	return nil
}

// saveElsewhere keeps a proof, which the service cannot give again. It says where.
func saveElsewhere(file []byte) string {
	name := filepath.Join(os.TempDir(), "concordat-proof-"+rand.Text()+".json")
	if err := cmdutil.WriteOutputFile(name, file, 0o600); err != nil {
		return "no other file could be written either: its receipt is at /node/receipt"
	}
	return "the file is saved as " + name
}

// fetchEvidence is for an answer that came without its receipt, as that of a read or of CCF does.
func (f *callFlags) fetchEvidence(ctx context.Context, stderr io.Writer, c *client.Client,
	request []byte, response *client.Answer) ([]byte, error) {
	id, wrote := response.TxID(), response.Header.Get(client.WroteHeader)
	switch unproven := response.Header.Get(answer.UnprovenHeader); {
	case unproven == answer.UnprovenAnonymous:
		return nil, fmt.Errorf("%w: reads and refusals are proven only to users, members and holders of tokens, at endpoints that authenticate them", client.ErrUnproven)
	case unproven == answer.UnprovenStatus:
		return nil, fmt.Errorf("%w: status %d is never proven", client.ErrUnproven, response.Status)
	case id.IsZero():
		return nil, errors.New("the answer names no transaction, so it has no receipt")
	case wrote == "no" && !isOfProvableEndpoint(response):
		fmt.Fprintf(stderr, "warning: the request wrote nothing, so this is the receipt of transaction %s, the newest that it read, and proves nothing about the request\n", id)
	}
	file, err := awaitEvidence(ctx, stderr, c, request, response)
	switch {
	case err == nil:
		return file, nil
	case errors.Is(err, client.ErrInvalid) || wrote == "no" || wrote == "" && !f.writes():
		return nil, cmdutil.NotReady(err)
	}
	return nil, cmdutil.NotRetryable(fmt.Errorf("%w: the request has run, so do not repeat it: if it commits, its receipt is at /node/receipt?transaction_id=%s", err, id))
}

func awaitEvidence(ctx context.Context, stderr io.Writer, c *client.Client, request []byte,
	response *client.Answer) ([]byte, error) {
	err := commitwait.Wait(ctx, c, response.TxID(), receiptTimeout, cmdutil.WaitPrinter(stderr))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	if !isOfProvableEndpoint(response) {
		return c.Receipt(ctx, response.TxID())
	}
	p, err := c.Proof(ctx, request, response)
	if err != nil {
		return nil, err
	}
	return p.Marshal(), nil
}
