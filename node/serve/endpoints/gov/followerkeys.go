package gov

import (
	"net/http"

	"concordat/governance"
	"concordat/governance/followerkey"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/node/serve/http/frontend"
)

func followerKeyEndpoints() []frontend.Endpoint {
	const path = "/members/followers/{memberId}"
	return []frontend.Endpoint{
		readEndpoint(path, getFollowerKey),
		writeEndpoint(path, signedByAnyMember(cose.TypeFollowerKey), setFollowerKey),
	}
}

func getFollowerKey(c *frontend.Context) error {
	member := c.Param("memberId")
	if !tables.MemberCerts.Has(c.Tx(), member) {
		return notFound("The service has no such member.")
	}
	status, err := followerkey.ReadStatus(c.Tx(), member)
	if err != nil {
		return err
	}
	return respondJSON(c, status)
}

func setFollowerKey(c *frontend.Context) error {
	req := signedRequest(c)
	err := governance.CheckPathMember(c.Param("memberId"), req.MemberID)
	if err == nil {
		err = governance.SetFollowerKey(c.Tx(), req)
	}
	if err != nil {
		return toHTTPError(c, err)
	}
	return c.Raw(http.StatusNoContent, "", nil)
}

var followerKeySchema = objectSchema(jsonObject{"after": number, "cert": text, "service": id})

var followerKeyStatusSchema = objectSchema(jsonObject{
	"after": number, "allowed": boolean, "cert": text, "named": boolean, "service": id,
})
