package health

import (
	"context"
	"slices"
	"strings"

	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/node/client"
)

// Quote is the evidence of a trusted node, as GET /node/quotes has it.
type Quote struct {
	ID     string `json:"node_id"`
	Format tables.QuoteFormat
	Raw    []byte
}

// fetchQuotes asks only a service that lists code for SEV-SNP, since the response is large.
func (f *Facts) fetchQuotes(ctx context.Context, c *client.Client) error {
	if !f.Upgrade.listsSNP {
		return nil
	}
	var response struct{ Quotes []Quote }
	err := c.GetJSON(ctx, "/node/quotes", &response)
	f.Quotes = response.Quotes
	return err
}

// judgeFirmware names the nodes whose hosts lack fixes of AMD. It changes no exit code. Such a
// warning may last for months, so it comes after all other problems, and hides none.
func (s *Summary) judgeFirmware(f *Facts) {
	var nodes []string
	for _, q := range f.Quotes {
		if unfixed := snpfloor.UnfixedInQuote(q.Format, q.Raw); len(unfixed) > 0 {
			nodes = append(nodes, "node "+shortIDs([]string{q.ID})+" lacks the fixes of "+
				strings.Join(unfixed, ", "))
		}
	}
	if len(nodes) == 0 {
		return
	}
	slices.Sort(nodes)
	s.report(Notice, "a host has OLD FIRMWARE, and may be able to read or change its node")
	s.Firmware = f.Owners().Label(strings.Join(nodes, "; ")) +
		": update the host's firmware, and start the VM again"
}
