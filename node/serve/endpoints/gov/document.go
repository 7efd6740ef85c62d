package gov

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"concordat/node/serve/http/frontend"
)

// DocumentHandler serves GET /gov/api: with an api version the description of that version of this
// interface, without one the response of classic.
func DocumentHandler(classic func(*frontend.Context) error) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		if _, ok := c.Query.Lookup("api-version"); !ok {
			return classic(c)
		}
		version, err := parseAPIVersion(c, allVersions)
		if err != nil {
			return err
		}
		return c.Raw(http.StatusOK, typeJSON, openAPIDocuments()[version])
	}
}

// openAPIDocuments has the descriptions by version, made once.
var openAPIDocuments = sync.OnceValue(func() map[string][]byte {
	out := map[string][]byte{}
	for _, version := range allVersions {
		var buf bytes.Buffer
		enc := json.NewEncoder(&buf)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		if err := enc.Encode(buildOpenAPI(version)); err != nil {
			panic("govapi: " + err.Error()) // never: the value is fixed
		}
		out[version] = buf.Bytes()
	}
	return out
})

type jsonObject = map[string]any

// buildOpenAPI makes the OpenAPI document of one version.
func buildOpenAPI(version string) jsonObject {
	paths := jsonObject{}
	for _, op := range operations {
		if op.since == version2024 && version != version2024 {
			continue
		}
		path, ok := paths["/gov"+op.path].(jsonObject)
		if !ok {
			path = jsonObject{}
			paths["/gov"+op.path] = path
		}
		path[strings.ToLower(op.verb)] = op.toOpenAPI()
	}
	return jsonObject{
		"openapi": "3.0.3",
		"info": jsonObject{
			"title":       "Governance",
			"description": "How members rule a service: proposals, ballots, activation, recovery shares, and what the service is made of. Requests that change something are COSE_Sign1 messages signed by members.",
			"version":     version,
		},
		"paths":      paths,
		"components": jsonObject{"schemas": schemas},
	}
}

// apiOperation is one operation of the interface.
type apiOperation struct {
	verb, path, summary string
	result              string // name of a schema, "" for none
	content             string // media type of the response; JSON unless said
	signed              string // message type of a signed request
	payload             string // schema of the signed payload
	since               string
	query               []jsonObject
	// meaning of a 204 beside a response with a body; "" when it is never sent
	noContent string
	// upload is the media type of a body that no member signs.
	upload string
}

var operations = []apiOperation{
	{verb: "GET", path: "/members/proposals", summary: "List all proposals that are open, and those closed last.", result: "ProposalList"},
	{verb: "POST", path: "/members/proposals:create", summary: "Make a proposal.", result: "Proposal", signed: "proposal", payload: "ProposalText"},
	{verb: "GET", path: "/members/proposals/{proposalId}", summary: "Read a proposal.", result: "Proposal"},
	{verb: "GET", path: "/members/proposals/{proposalId}/actions", summary: "Read the text of a proposal.", result: "ProposalText"},
	{verb: "POST", path: "/members/proposals/{proposalId}:withdraw", summary: "Take a proposal back.", result: "Proposal", signed: "withdrawal", noContent: "There is no such proposal, so nothing had to be withdrawn."},
	{verb: "POST", path: "/members/proposals/{proposalId}/ballots/{memberId}:submit", summary: "Cast a ballot.", result: "Proposal", signed: "ballot", payload: "Ballot"},
	{verb: "GET", path: "/members/proposals/{proposalId}/ballots/{memberId}", summary: "Read a ballot.", result: "Text", content: typeJS},
	{verb: "POST", path: "/members/proposals:preview", summary: "See what a proposal would do, without making it. Not part of CCF.", result: "Preview", signed: "preview", payload: "ProposalText"},
	{verb: "GET", path: "/members/proposals/{proposalId}/preview", summary: "See what an open proposal would do. Not part of CCF.", result: "Preview"},
	{verb: "GET", path: "/members/proposals/{proposalId}/history", summary: "See when a proposal was made, voted on and closed, as far as the newest state tells. Not part of CCF.", result: "ProposalHistory"},
	{verb: "GET", path: "/members/proposals/{proposalId}/signature", summary: "Read the signed request and the Merkle root that the id of a proposal is made of. Not part of CCF.", result: "SignedProposal"},
	{verb: "GET", path: "/members/followers/{memberId}", summary: "Read the key that a member has named for its follower. Not part of CCF.", result: "FollowerKeyStatus"},
	{verb: "POST", path: "/members/followers/{memberId}", summary: "Name, replace or end the key of the member's follower. Not part of CCF.", signed: "follower_key", payload: "FollowerKey"},
	{verb: "POST", path: "/members/roots/{memberId}:record", summary: "Record a root that the member verified. Not part of CCF.", signed: "ledger_root", payload: "Root"},
	{verb: "GET", path: "/members/state-digests/{memberId}", summary: "Read the state digest that a member is to sign.", result: "StateDigest"},
	{verb: "POST", path: "/members/state-digests/{memberId}:update", summary: "Ask for a newer state digest.", result: "StateDigest", signed: "state_digest"},
	{verb: "POST", path: "/members/state-digests/{memberId}:ack", summary: "Sign the state digest, and so become active.", signed: "ack", payload: "StateDigest"},
	{verb: "GET", path: "/recovery/encrypted-shares/{memberId}", summary: "Read a member's encrypted recovery share.", result: "EncryptedShare"},
	{verb: "POST", path: "/recovery/members/{memberId}:recover", summary: "Submit a decrypted recovery share.", result: "ShareSubmission", signed: "recovery_share", payload: "Share"},
	{verb: "GET", path: "/recovery/approvals", summary: "See whether followers may approve a recovered service, and for whom it waits. Not part of CCF.", result: "ApprovalStatus"},
	{verb: "POST", path: "/recovery/approvals/{memberId}", summary: "Approve a recovered service. Not part of CCF.", signed: "recovery_approval", payload: "Approval"},
	{verb: "GET", path: "/recovery/readiness", summary: "See how each node would boot, and what followers have seen. Not part of CCF.", result: "Readiness", query: booleanQuery("local")},
	{verb: "POST", path: "/recovery/readiness/{memberId}", summary: "Check in as a member's follower. Not part of CCF.", signed: "follower_check_in", payload: "CheckIn", query: booleanQuery("ready")},
	{verb: "POST", path: "/recovery/keyring/{memberId}", summary: "Report which files of the keyring an organisation retains. Not part of CCF.", signed: "keyring_report", payload: "KeyringReport"},
	{verb: "GET", path: "/service/constitution", summary: "Read the constitution.", result: "Text", content: typeJS},
	{verb: "GET", path: "/service/info", summary: "Read the identity and the configuration of the service.", result: "ServiceInfo"},
	{verb: "GET", path: "/service/overview", summary: "See what was decided since the founding, and who could read or decide alone. Not part of CCF.", result: "Overview"},
	{verb: "GET", path: "/service/rules", summary: "Get the rules in force, by the actions that set them. Not part of CCF.", result: "Rules"},
	{verb: "GET", path: "/service/former-members", summary: "List the members who left, with when and why. Not part of CCF.", result: "FormerList"},
	{verb: "GET", path: "/service/authorities", summary: "List the certificate authorities of organisations. Not part of CCF.", result: "AuthorityList"},
	{verb: "POST", path: "/service/authorities/{name}:revoke", summary: "Revoke certificates by a list that their issuer has signed. Not part of CCF.", upload: "application/pkix-crl", result: "Revoked"},
	{verb: "GET", path: "/service/members", summary: "List the members.", result: "MemberList"},
	{verb: "GET", path: "/service/members/{memberId}", summary: "Read a member.", result: "Member"},
	{verb: "GET", path: "/service/users", summary: "List the users.", result: "UserList"},
	{verb: "GET", path: "/service/users/{userId}", summary: "Read a user.", result: "User"},
	{verb: "GET", path: "/service/nodes", summary: "List the nodes.", result: "NodeList"},
	{verb: "GET", path: "/service/nodes/{nodeId}", summary: "Read a node.", result: "Node"},
	{verb: "GET", path: "/service/join-policy", summary: "Read which code may join.", result: "JoinPolicy"},
	{verb: "GET", path: "/service/jwk", summary: "Read the token issuers and their keys.", result: "Jwk"},
	{verb: "GET", path: "/service/javascript-app",
		summary: "Read the endpoints of the application.", result: "JavaScriptApp",
		since: version2024,
		query: []jsonObject{{
			"name": "case", "in": "query", "schema": jsonObject{
				"type": "string", "enum": []string{"original"},
			},
		}}},
	{verb: "GET", path: "/service/javascript-modules", summary: "List the modules of the application.", result: "ModuleList", since: version2024},
	{verb: "GET", path: "/service/javascript-modules/{moduleName}", summary: "Read a module of the application.", result: "Text", content: typeJS, since: version2024},
	{verb: "GET", path: "/service/transactions/{transactionId}", summary: "Read the status of a transaction.", result: "Transaction"},
	{verb: "GET", path: "/service/transactions/commit", summary: "Read the newest committed transaction.", result: "Transaction"},
}

func (o apiOperation) toOpenAPI() jsonObject {
	out := jsonObject{
		"summary":    o.summary,
		"parameters": o.parameterSchemas(),
		"responses": jsonObject{
			o.successStatus(): o.successResponse(),
			"default":         jsonBody("The request was refused.", "Error"),
		},
	}
	if o.noContent != "" {
		out["responses"].(jsonObject)["204"] = jsonObject{"description": o.noContent}
	}
	binary := jsonObject{"schema": jsonObject{"type": "string", "format": "binary"}}
	if o.upload != "" {
		out["requestBody"] = jsonObject{"required": true, "content": jsonObject{o.upload: binary}}
	}
	if o.signed != "" {
		description := "A COSE_Sign1 message of type " + o.signed + "."
		if o.payload != "" {
			description += " Its payload is JSON: " + o.payload + "."
		}
		out["requestBody"] = jsonObject{
			"required": true, "description": description,
			"content": jsonObject{"application/cose": binary},
		}
	}
	return out
}

func (o apiOperation) successStatus() string {
	if o.result == "" {
		return "204"
	}
	return "200"
}

func (o apiOperation) successResponse() jsonObject {
	switch {
	case o.result == "":
		return jsonObject{"description": "Done."}
	case o.content != "":
		return jsonObject{
			"description": "Done.", "content": jsonObject{
				o.content: jsonObject{"schema": schemaRef(o.result)},
			},
		}
	}
	return jsonBody("Done.", o.result)
}

func (o apiOperation) parameterSchemas() []jsonObject {
	params := append([]jsonObject{{
		"name": "api-version", "in": "query", "required": false, "schema": jsonObject{
			"type": "string",
		},
	}}, o.query...)
	if strings.HasSuffix(o.result, "List") {
		params = append(params, jsonObject{
			"name": paramPage, "in": "query", "schema": jsonObject{
				"type": "integer", "minimum": 1, "maximum": maxPage,
			},
			"description": "Answer in pages of so many items, each with a nextLink to the one after it. Without it the list is whole. Not part of CCF.",
		})
	}
	for _, part := range strings.Split(o.path, "{")[1:] {
		name, _, _ := strings.Cut(part, "}")
		params = append(params, jsonObject{
			"name": name, "in": "path", "required": true, "schema": jsonObject{"type": "string"},
		})
	}
	return params
}

func jsonBody(description, schema string) jsonObject {
	return jsonObject{
		"description": description, "content": jsonObject{
			typeJSON: jsonObject{"schema": schemaRef(schema)},
		},
	}
}

func schemaRef(schema string) jsonObject {
	return jsonObject{"$ref": "#/components/schemas/" + schema}
}
