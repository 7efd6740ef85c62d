package bundle

import (
	"encoding/json"
	"fmt"
)

// ResponseWait says for what the responses of an endpoint wait.
type ResponseWait struct {
	Commit  bool // the commit of the transaction
	Receipt bool // the response carries its receipt
	COSE    bool // as COSE, not JSON
}

// Values of respond_after and receipt_format.
const (
	afterCommit  = "commit"
	afterReceipt = "commit+receipt"
	formatJSON   = "json"
	formatCOSE   = "cose"
)

// ParseRespondAfter reads the properties respond_after and receipt_format of an endpoint with this
// mode. CCF ignores them. Without them a response does not wait.
func ParseRespondAfter(after, format json.RawMessage, mode string) (r ResponseWait, err error) {
	switch text, ok := decodeString(after); {
	case len(after) == 0:
	case ok && text == afterCommit:
		r.Commit = true
	case ok && text == afterReceipt:
		r.Commit, r.Receipt = true, true
	default:
		return r, fmt.Errorf("respond_after must be one of %s, %s, or left out",
			afterCommit, afterReceipt)
	}
	switch text, ok := decodeString(format); {
	case len(format) == 0:
	case !ok || text != formatJSON && text != formatCOSE:
		return r, fmt.Errorf("receipt_format must be one of %s, %s, or left out",
			formatJSON, formatCOSE)
	case !r.Receipt:
		return r, fmt.Errorf("receipt_format is for endpoints whose respond_after is %s: change that, or leave it out", afterReceipt)
	default:
		r.COSE = text == formatCOSE
	}
	if r.Receipt && mode != "readwrite" && mode != "" {
		return r, fmt.Errorf("respond_after %s is for endpoints of mode readwrite: only transactions that write have a receipt of their own; use %s", afterReceipt, afterCommit)
	}
	return r, nil
}

func decodeString(raw json.RawMessage) (s string, ok bool) {
	var p *string
	if len(raw) == 0 || json.Unmarshal(raw, &p) != nil || p == nil {
		return "", false
	}
	return *p, true
}
