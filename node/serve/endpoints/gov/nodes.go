package gov

import (
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/node/attest/snp"
	"concordat/node/serve/http/frontend"
)

type interfaceView struct {
	Protocol         string `json:"protocol,omitempty"`
	PublishedAddress string `json:"publishedAddress"`
}

type nodeView struct {
	Certificate      string                   `json:"certificate,omitempty"`
	NodeData         any                      `json:"nodeData"`
	NodeID           string                   `json:"nodeId"`
	QuoteInfo        any                      `json:"quoteInfo"`
	RetiredCommitted bool                     `json:"retiredCommitted"`
	RPCInterfaces    map[string]interfaceView `json:"rpcInterfaces"`
	Status           tables.NodeStatus        `json:"status"`
	// Code and Operator are Concordat's own. A virtual node has its code in QuoteInfo.
	Code     string `json:"code,omitempty"`
	Operator string `json:"operator,omitempty"`
}

// codeIdentity identifies the code of a node on hardware. On SEV-SNP the measurement may be only
// that of the cloud's machine, and the host data says what it starts.
func codeIdentity(info *tables.NodeInfo) string {
	switch info.QuoteInfo.Format {
	case tables.QuoteVirtual:
		return ""
	case tables.QuoteSNP:
		report, err := snp.ParseReport(info.QuoteInfo.Quote)
		if err != nil {
			return ""
		}
		return fmt.Sprintf("%x:%x", report.Measurement, report.HostData)
	}
	return info.CodeDigest
}

func viewNode(tx *kv.Tx, id string, info tables.NodeInfo) (nodeView, error) {
	cert, _ := tables.EndorsedCerts.PEM(tx, id)
	out := nodeView{
		Certificate: cert, NodeData: orNull(info.NodeData), NodeID: id,
		RetiredCommitted: info.RetiredCommitted,
		RPCInterfaces:    map[string]interfaceView{}, Status: info.Status,
		Code: codeIdentity(&info), Operator: info.Operator,
	}
	for name, b := range info.RPCInterfaces {
		var i tables.Interface
		if err := jsondoc.Unmarshal(b, &i); err != nil {
			return out, err
		}
		out.RPCInterfaces[name] = interfaceView{i.AppProtocol, i.PublishedAddress}
	}
	var err error
	out.QuoteInfo, err = viewQuote(info.QuoteInfo)
	return out, err
}

type virtualView struct {
	Details struct {
		HostData    string `json:"hostData"`
		Measurement string `json:"measurement"`
		ReportData  []byte `json:"reportData"`
	} `json:"details"`
	Format   tables.QuoteFormat `json:"format"`
	RawQuote []byte             `json:"rawQuote"`
}

type snpView struct {
	EndorsedTCB     string             `json:"endorsedTcb,omitempty"`
	Format          tables.QuoteFormat `json:"format"`
	UVMEndorsements []byte             `json:"uvmEndorsements,omitempty"`
}

type sgxView struct {
	Endorsements []byte             `json:"endorsements"`
	Format       tables.QuoteFormat `json:"format"`
	Quote        []byte             `json:"quote"`
}

// viewQuote returns the platform-specific part of a node's evidence. Only the /node interface shows
// the SEV-SNP report itself.
func viewQuote(q tables.QuoteInfo) (any, error) {
	switch q.Format {
	case tables.QuoteSNP, tables.QuoteAzureSNP:
		return snpView{q.EndorsedTCB, q.Format, q.UVMEndorsements}, nil
	case tables.QuoteSGX, tables.QuoteTDX:
		return sgxView{q.Endorsements, q.Format, q.Quote}, nil
	}
	var content tables.VirtualQuote
	if err := jsondoc.Unmarshal(q.Quote, &content); err != nil {
		return nil, err
	}
	v := virtualView{Format: q.Format, RawQuote: q.Quote}
	v.Details.HostData, v.Details.Measurement, v.Details.ReportData = content.HostData,
		content.Measurement, content.ReportData
	return v, nil
}

func getNode(c *frontend.Context) error {
	id, err := idParam(c, "nodeId", "node")
	if err != nil {
		return err
	}
	info, ok, err := tables.Nodes.Get(c.Tx(), id)
	if err != nil {
		return err
	}
	if !ok {
		return notFound("Node n[%s] does not exist.", id)
	}
	node, err := viewNode(c.Tx(), id, info)
	if err != nil {
		return err
	}
	return respondJSON(c, node)
}
