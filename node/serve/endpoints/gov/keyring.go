package gov

import (
	"net/http"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/keyrings"
)

var keyringReportSchema = objectSchema(jsonObject{"current": text, "files?": arrayOf(text)})

func keyringReportEndpoint() frontend.Endpoint {
	signed := signedByMemberOrFollower(auth.Policy{Type: cose.TypeKeyringReport, Active: true})
	return writeEndpoint("/recovery/keyring/{memberId}", signed, reportKeyring)
}

// reportKeyring records which files of the keyring an organisation retains.
func reportKeyring(c *frontend.Context) error {
	req := signedRequest(c)
	if err := governance.CheckPathMember(c.Param("memberId"), req.MemberID); err != nil {
		return toHTTPError(c, err)
	}
	service, _, err := tables.Service.Get(c.Tx())
	if err != nil {
		return err
	}
	if service.Status != tables.ServiceOpen {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"The service takes reports on keyrings only while it is open.")
	}
	if err := keyrings.RecordReport(c.Tx(), req.MemberID, req.Payload); err != nil {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"The report on keyrings is refused: %s.", err)
	}
	return c.Raw(http.StatusNoContent, "", nil)
}
