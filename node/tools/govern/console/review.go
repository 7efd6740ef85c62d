package console

import (
	"context"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/review"
)

// voteCaveats are the reasons to ask a member before a yes.
type voteCaveats struct {
	// Incomplete says what the page cannot show.
	Incomplete string `json:"incomplete"`
	// Unverified says why the page may differ from what the proposer signed.
	Unverified string `json:"unverified"`
	// Dangers are the codes of the other warnings that the member must accept by name.
	Dangers []string `json:"dangers"`
}

// String returns those about the page, "" for none.
func (d *voteCaveats) String() string { return joinSentences(d.Incomplete, d.Unverified) }

func joinSentences(a, b string) string { return strings.TrimSpace(a + " " + b) }

// extractFromPreview moves the caveats of a reviewed preview out of its warnings.
func (d *voteCaveats) extractFromPreview(p *client.Preview) {
	p.Warnings = slices.DeleteFunc(p.Warnings, func(w client.Warning) bool {
		switch w.Code {
		case diff.IncompleteCode:
			d.Incomplete = joinSentences(d.Incomplete, w.Text)
		case review.PreviewDiffers:
			d.Unverified = joinSentences(d.Unverified, w.Text)
		default:
			return false
		}
		return true
	})
	d.Dangers = review.Dangers(p.Warnings)
}

// rowTitles says what a row is, for the tables that people read. All others go by their names.
var rowTitles = map[string]string{
	"public:ccf.gov.modules":                        "File of the application",
	"public:ccf.gov.modules_quickjs_bytecode":       "Compiled form of",
	"public:ccf.gov.users.info":                     "Data of a user",
	"public:ccf.gov.endpoints":                      "Endpoint of the application",
	"public:ccf.gov.members.certs":                  "Certificate of a member",
	"public:ccf.gov.users.accounts":                 "Account of a certificate",
	"public:ccf.gov.users.current":                  "Certificate of an account",
	"public:ccf.gov.users.certs":                    "Certificate of a user",
	"public:ccf.gov.nodes.endorsed_certificates":    "Certificate of a node",
	"public:ccf.gov.tls.ca_cert_bundles":            "Certificates of authorities",
	"public:ccf.gov.constitution":                   "Constitution",
	"public:ccf.gov.members.info":                   "Record of a member",
	"public:ccf.gov.members.encryption_public_keys": "Recovery key of a member",
	"public:ccf.gov.members.former":                 "Record of a former member",
	"public:ccf.gov.members.acks":                   "Acknowledgement of a member",
	"public:ccf.gov.members.follower_keys":          "Rule for the keys of followers",
	"public:ccf.gov.concordat.disclosures":          "Grant to a reader of private tables",
	"public:ccf.gov.service.authority_overlap":      "Overlap of two certificate authorities",
	"public:ccf.gov.organisations.authorities":      "Certificate authority of an organisation",
	"public:ccf.gov.users.overlaps":                 "Overlap of the certificates of a user",
	"public:ccf.gov.nodes.info":                     "Record of a node",
	"public:ccf.gov.nodes.moves":                    "Move of the node of an operator",
	"public:ccf.gov.nodes.reserved_seats":           "Seat for the node of an operator",
	"public:ccf.gov.nodes.upgrade":                  "Upgrade of the nodes",
	"public:ccf.gov.nodes.replacement":              "Rule for automatic node replacement",
	"public:ccf.gov.certificates.renewal":           "Rule for automatic certificate renewal",
}

// rowDiff is a row that would change, fit for a page.
type rowDiff struct {
	Table   string     `json:"table"`
	Title   string     `json:"title,omitempty"`
	Key     string     `json:"key"`
	Change  string     `json:"change"`
	IsFile  bool       `json:"isFile"`
	Lines   []diff.Row `json:"lines"`
	Omitted int        `json:"omitted"` // further lines
}

// extractDiffs moves the rows out of a reviewed preview. Files follow the other rows, so that a
// long one cannot push a short row out of sight. Digests of compiled files come last.
func extractDiffs(p *client.Preview) []rowDiff {
	var rows, files, compiled []rowDiff
	for _, t := range p.Changes {
		list := &rows
		isFile := review.HoldsFiles(t.Table)
		if isFile {
			list = &files
		} else if t.Table == tables.ModulesBytecode {
			list = &compiled
		}
		for _, r := range t.Rows {
			*list = append(*list, rowDiff{
				t.Table, rowTitles[t.Table], escape.Exact(r.Key), r.Change, isFile,
				diff.RenderNumbered(r.Lines), r.Omitted,
			})
		}
	}
	p.Changes = nil
	return slices.Concat(rows, files, compiled)
}

// constitutionView is the verdict on a new constitution, fit for a page.
type constitutionView struct {
	Genuine bool   `json:"genuine"`
	Verdict string `json:"verdict"`
	// Deviation leads from the genuine text to the proposed one; nil if the rows show it as well.
	Deviation *rowDiff `json:"deviation"`
}

func newConstitutionView(c *review.Constitution) *constitutionView {
	if c == nil {
		return nil
	}
	v := &constitutionView{Genuine: c.Genuine, Verdict: c.Verdict}
	if c.Deviation != nil {
		v.Deviation = &rowDiff{
			Title: "The genuine constitution", Change: "altered in these lines", IsFile: true,
			Lines: diff.RenderNumbered(c.Deviation),
		}
	}
	return v
}

// draftPreview is the preview of a proposal that is not submitted.
type draftPreview struct {
	voteCaveats
	*client.Preview
	Diffs        []rowDiff         `json:"diffs"`
	Constitution *constitutionView `json:"constitution"`
}

// triedDraft is the newest draft with a preview. It has dangers only if it would pass without a
// ballot, so that the signature of the proposal decides.
type triedDraft struct {
	digest  string
	dangers []string
}

// reviewPreview completes a node's preview from the text of the proposal.
func (c *Console) reviewPreview(ctx context.Context, text []byte,
	p *client.Preview) (*draftPreview, error) {
	verdict, err := review.CompletePreview(ctx, c.Service, text, p)
	if err != nil {
		return nil, err
	}
	t := &draftPreview{
		Preview: p, Diffs: extractDiffs(p), Constitution: newConstitutionView(verdict),
	}
	t.extractFromPreview(p)
	tried := &triedDraft{digest: hexDigest(text)}
	if p.Resolution != nil && p.Resolution.Now.State == string(tables.Accepted) {
		tried.dangers = t.Dangers
	}
	c.triedDraft.Store(tried)
	return t, nil
}

// noPreviewCaveat says that an open proposal has no preview. cause is nil for a service of CCF.
func noPreviewCaveat(cause error) string {
	const text = "The node did not try the proposal, so its effects and warnings are not shown"
	if cause == nil {
		return text + "."
	}
	return text + ": " + strings.TrimSuffix(cause.Error(), ".") + "."
}

// formatListing returns code or data for a page, with a mark for whatever the eye would miss.
func formatListing(text string) string { return strings.Join(diff.RenderText(text), "\n") }

// unshownArguments returns what neither the steps of a proposal nor the rows of its preview show.
func unshownArguments(dossier *client.Dossier, steps []action.Step) []review.Argument {
	list := []review.Argument{}
	for _, a := range review.UndescribedArguments(dossier.Text, steps) {
		if !a.InDiff || dossier.Preview == nil {
			a.Name, a.Text = escape.Exact(a.Name), formatListing(a.Text)
			list = append(list, a)
		}
	}
	return list
}

// fetchSummary returns what a member agrees to by becoming active.
func (c *Console) fetchSummary(ctx context.Context) (string, error) {
	return briefing.New(c.Service).Overview(ctx)
}

// summaryIfOpening returns the same for a proposal that opens the service, and "" for any other.
func (c *Console) summaryIfOpening(ctx context.Context, text []byte) (string, error) {
	if !briefing.OpensService(text) {
		return "", nil
	}
	return c.fetchSummary(ctx)
}
