package gov

import (
	"net/http"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/serve/http/frontend"
)

// SetReadiness names what takes the check-ins of followers, and reports on them. Call it before
// Endpoints.
func (h *Handlers) SetReadiness(m *readiness.Monitor) { h.readiness = m }

func (h *Handlers) readinessEndpoints() []frontend.Endpoint {
	const path = "/recovery/readiness"
	report := noTxEndpoint(path, h.getReadiness)
	report.Forwarding = frontend.ForwardNever
	signed := signedByMemberOrFollower(auth.Policy{Type: cose.TypeCheckIn})
	checkIn := writeEndpoint(path+"/{memberId}", signed, h.checkIn)
	checkIn.Mode, checkIn.Forwarding = frontend.ReadOnly, frontend.ForwardNever
	return []frontend.Endpoint{report, checkIn}
}

func (h *Handlers) getReadiness(c *frontend.Context) error {
	tx := c.Ledger().Begin()
	report, err := h.readiness.Read(tx)
	tx.Release() // before it waits for other nodes
	if err != nil {
		return err
	}
	if local, _ := c.Query.Lookup("local"); local != "true" {
		c.Session.Away()
		h.readiness.AddNodes(report)
		c.Session.Back() // if it fails, the client is gone and the response is dropped
	}
	return respondJSON(c, report)
}

func (h *Handlers) checkIn(c *frontend.Context) error {
	req := signedRequest(c)
	if err := governance.CheckPathMember(c.Param("memberId"), req.MemberID); err != nil {
		return toHTTPError(c, err)
	}
	service, _, err := tables.Service.Get(c.Tx())
	if err != nil {
		return err
	}
	said, err := witness.ParseCheckIn(req.Payload)
	if err != nil || said.Service != lineage.KeyOf(service.Cert) {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"The request is not a follower's check-in at this service.")
	}
	ready, _ := c.Query.Lookup("ready")
	h.readiness.CheckIn(req.MemberID, readiness.Follower{Seqno: said.Seqno, Ready: ready == "true"})
	return c.Raw(http.StatusNoContent, "", nil)
}

func booleanQuery(name string) []jsonObject {
	return []jsonObject{{"name": name, "in": "query", "schema": boolean}}
}

var readinessSchema = objectSchema(jsonObject{
	"authoritySeqno": number, "members": mapOf(text), "replacementsLeft": number, "rule": boolean,
	"committed": number,
	"electorate": objectSchema(jsonObject{
		"active?": arrayOf(id), "opened": boolean, "written": number,
		"changes?": arrayOf(objectSchema(jsonObject{
			"former?": arrayOf(id), "inexact?": boolean, "seqno": number,
		})),
	}),
	"followers": mapOf(objectSchema(jsonObject{
		"ageMs": number, "ready": boolean, "seqno": number,
	})),
	"nodes?": arrayOf(objectSchema(jsonObject{
		"clockAhead?": jsonObject{"type": "integer"}, "command?": text, "nodeId": id,
		"sealed?": boolean, "unlisted?": boolean, "unsynced?": boolean,
		"setAside?": arrayOf(objectSchema(jsonObject{
			"file": text, "lastSigned": text, "serious": boolean,
		})),
	})),
})
