package disclosed

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/disclosure"
	"concordat/node/client"
)

// maxAttempts bounds the requests for one page whose answers are lost, as in an election.
const maxAttempts = 5

// Fetcher adds pages to a folder.
type Fetcher struct {
	Folder Folder
	// Service presents the reader's certificate.
	Service      *client.Client
	Grant, Table string
	AllowGaps    bool
	// Visit gets each new page, once that is verified and stored.
	Visit func(*Page) error
}

// Fetch continues the chain of the folder's pages to the end of the ledger.
func (f *Fetcher) Fetch(ctx context.Context, chain *Chain) error {
	if err := f.fetchToEnd(ctx, chain); err != nil {
		return err
	}
	if chain.PeriodEnded() || chain.Last.ReadAt.Before(chain.Last.To) {
		return nil
	}
	// The service has been idle since the period. The signature over the last read shows that.
	return f.fetchToEnd(ctx, chain)
}

func (f *Fetcher) fetchToEnd(ctx context.Context, chain *Chain) error {
	for {
		start, previous := chain.next()
		file, err := f.requestPage(ctx, &disclosure.Request{
			Table: f.Table, Start: start, Previous: previous.Seqno, AllowGaps: f.AllowGaps,
		})
		if err == nil {
			err = f.addPage(chain, file)
		}
		if err != nil {
			return fmt.Errorf("the page from %s: %w", start, err)
		}
		if chain.Last.IsLast() {
			return nil
		}
	}
}

// requestPage returns the proof of a page. A repeat is harmless: it records one more read.
func (f *Fetcher) requestPage(ctx context.Context, request *disclosure.Request) ([]byte, error) {
	backoff := retry.Backoff{Min: time.Second / 2, Max: 4 * time.Second}
	path := disclosure.Path(url.PathEscape(f.Grant))
	for attempt := 1; ; attempt++ {
		result, err := f.Service.Submit(ctx, http.MethodPost, path, request)
		switch {
		case err == nil && result.Proof != nil:
			return result.Proof, nil
		case err == nil:
			err = client.ErrUnproven
		case !isTransient(err):
			return nil, err
		}
		if attempt == maxAttempts || backoff.Sleep(ctx) != nil {
			return nil, err
		}
	}
}

// isTransient reports whether an election may have caused an error that the client does not retry.
func isTransient(err error) bool {
	response, ok := errors.AsType[*client.ServiceError](err)
	return errors.Is(err, client.ErrUnknown) || ok && response.Code == "TransactionPendingOrUnknown"
}

func (f *Fetcher) addPage(chain *Chain, file []byte) error {
	page, err := VerifyPage(file, f.Folder.ServiceCert)
	if err != nil {
		return err
	}
	if page.Header.Grant != f.Grant || page.Header.Table != f.Table {
		return notProvenf("the page is of another grant or table than the request")
	}
	if err := chain.Add(page); err != nil {
		return err
	}
	if err := f.Folder.storePage(chain.Pages, file); err != nil {
		return err
	}
	return f.Visit(page)
}
