// openapi.go describes the endpoints of an actor as an OpenAPI 3.0.0 document, in the shape
// CCF gives it (docs/spec/http.md, OpenAPI).

package operator

import (
	"net/http"
	"strconv"
	"strings"

	"concordat/node/serve/http/frontend"
)

// OpenAPIEndpoint serves GET /api of the actor it is registered with. The actor's owner may answer
// some requests itself before: the governance API has static documents for its versions.
func OpenAPIEndpoint() frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: "/api", Mode: frontend.NoTx,
		Forwarding: frontend.ForwardSometimes, Handler: serveOpenAPI,
		Doc: &frontend.Doc{
			Summary:     "OpenAPI schema",
			Description: "This document: the endpoints that are open to clients",
			Response:    jsonObject{"type": "object"},
		},
	}
}

func serveOpenAPI(c *frontend.Context) error {
	a, ok := c.Frontend.Actor(c.Actor)
	if !ok {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound,
			"There is no API document for %s.", c.Actor)
	}
	doc, err := BuildOpenAPI(c, a)
	if err != nil {
		return err
	}
	return c.JSON(doc)
}

type jsonObject = map[string]any

// BuildOpenAPI makes the document of an actor. It adds the application's endpoints as their bundle
// describes them.
func BuildOpenAPI(c *frontend.Context, a frontend.Actor) (jsonObject, error) {
	paths := map[string]map[string]any{}
	schemes := jsonObject{}
	for i := range a.Endpoints {
		e := &a.Endpoints[i]
		if e.Hidden {
			continue
		}
		path := paths[e.FullPath()]
		if path == nil {
			path = pathItem(e)
			paths[e.FullPath()] = path
		}
		path[strings.ToLower(e.Verb)] = buildOperation(e, schemes)
	}
	if a.Dynamic != nil {
		if err := a.Dynamic.Document(c, paths); err != nil {
			return nil, err
		}
	}
	components := jsonObject{
		"responses":        jsonObject{"default": errorResponse()},
		"schemas":          jsonObject{"CCFError": errorSchema()},
		"x-ccf-forwarding": forwardingModes(),
	}
	if len(schemes) > 0 {
		components["securitySchemes"] = schemes
	}
	return jsonObject{
		"openapi": "3.0.0", "servers": []any{}, "paths": paths, "components": components,
		"info": jsonObject{
			"title":       orDefault(a.Info.Title, "Empty title"),
			"description": orDefault(a.Info.Description, "Empty description"),
			"version":     orDefault(a.Info.Version, "0.0.1"),
		},
	}, nil
}

func orDefault(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}

func pathItem(e *frontend.Endpoint) jsonObject {
	item := jsonObject{}
	var params []any
	for _, name := range e.ParamNames() {
		params = append(params, jsonObject{
			"in": "path", "name": name, "required": true, "schema": jsonObject{"type": "string"},
		})
	}
	if len(params) > 0 {
		item["parameters"] = params
	}
	return item
}

func buildOperation(e *frontend.Endpoint, schemes jsonObject) jsonObject {
	responses := buildResponses(e.Doc)
	if e.Style.RendersErrors() {
		responses["default"] = jsonObject{"description": "An error, in the application's own form"}
	}
	op := jsonObject{
		"operationId": operationID(e),
		"responses":   responses,
		"x-ccf-forwarding": jsonObject{
			"$ref": "#/components/x-ccf-forwarding/" + e.ForwardingName(),
		},
	}
	applyDoc(op, e.Doc)
	describeIdempotency(op, e.Idempotency)
	if s := securityRequirements(e, schemes); len(s) > 0 {
		op["security"] = s
	}
	return op
}

// describeIdempotency adds the headers with which a request can be repeated.
func describeIdempotency(op jsonObject, i *frontend.Idempotency) {
	if i == nil {
		return
	}
	params, _ := op["parameters"].([]any)
	for _, name := range append([]string{frontend.HeaderIdempotencyKey}, i.RequestIDs...) {
		params = append(params, jsonObject{
			"in": "header", "name": name, "required": false, "schema": jsonObject{"type": "string"},
			"description": "A repeat of the request with this value gets the first response",
		})
	}
	op["parameters"] = params
}

func applyDoc(op jsonObject, d *frontend.Doc) {
	if d == nil {
		return
	}
	if d.Summary != "" {
		op["summary"] = d.Summary
	}
	if d.Description != "" {
		op["description"] = d.Description
	}
	if d.Deprecated {
		op["deprecated"] = true
	}
	var params []any
	for _, q := range d.Query {
		params = append(params, jsonObject{
			"in": "query", "name": q.Name, "required": q.Required,
			"schema": schemaOrString(q.Schema),
		})
	}
	if len(params) > 0 {
		op["parameters"] = params
	}
	if d.Request != nil {
		op["requestBody"] = jsonObject{
			"description": "Auto-generated request body schema",
			"content":     jsonObject{"application/json": jsonObject{"schema": d.Request}},
		}
	}
}

func schemaOrString(schema any) any {
	if schema == nil {
		return jsonObject{"type": "string"}
	}
	return schema
}

func buildResponses(d *frontend.Doc) jsonObject {
	status, ok := "200", jsonObject{"description": "Default response description"}
	out := jsonObject{"default": jsonObject{"$ref": "#/components/responses/default"}}
	if d == nil {
		out[status] = ok
		return out
	}
	if d.Success == http.StatusNoContent {
		status = "204"
	}
	if d.Response != nil {
		ok["content"] = jsonObject{"application/json": jsonObject{"schema": d.Response}}
	}
	out[status] = ok
	for _, a := range d.Also {
		addResponse(out, a)
	}
	return out
}

// addResponse adds a response, or one more media type to an existing response.
func addResponse(responses jsonObject, a frontend.AnswerDoc) {
	status := strconv.Itoa(a.Status)
	r, ok := responses[status].(jsonObject)
	if !ok {
		r = jsonObject{"description": a.Description}
		responses[status] = r
	}
	if a.Media == "" {
		return
	}
	content, ok := r["content"].(jsonObject)
	if !ok {
		content = jsonObject{}
		r["content"] = content
	}
	content[a.Media] = jsonObject{"schema": a.Schema}
}

// securityRequirements lists the alternatives; an empty one means that no credentials are needed.
func securityRequirements(e *frontend.Endpoint, schemes jsonObject) (list []any) {
	for _, p := range e.Auth {
		s := p.Security()
		switch {
		case s == nil:
		case s.Name == "":
			list = append(list, jsonObject{})
		default:
			schemes[s.Name] = s.Scheme
			list = append(list, jsonObject{s.Name: []any{}})
		}
	}
	return list
}

// operationID returns verb and path in camel case, without braces: GetNodeNetworkNodesNodeId.
func operationID(e *frontend.Endpoint) string {
	var b strings.Builder
	b.WriteString(upperFirst(strings.ToLower(e.Verb)))
	words := strings.FieldsFunc(e.FullPath(), func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9')
	})
	for _, w := range words {
		b.WriteString(upperFirst(w))
	}
	return b.String()
}

func upperFirst(w string) string {
	if w == "" {
		return ""
	}
	return strings.ToUpper(w[:1]) + w[1:]
}

func errorResponse() jsonObject {
	return jsonObject{
		"description": "An error occurred",
		"content":     jsonObject{"application/json": jsonObject{"schema": jsonObject{"$ref": "#/components/schemas/CCFError"}}},
	}
}

func errorSchema() jsonObject {
	text := func(d string) jsonObject { return jsonObject{"type": "string", "description": d} }
	return jsonObject{"type": "object",
		"properties": jsonObject{"error": jsonObject{"type": "object",
			"properties": jsonObject{
				"code": text("Response error code"), "message": text("Response error message"),
				"details": jsonObject{
					"type": "array", "description": "Further details, if there are any",
					"items": jsonObject{"type": "object", "additionalProperties": true},
				},
			}}}}
}

func forwardingModes() jsonObject {
	mode := func(name, text string) jsonObject {
		return jsonObject{"value": name, "description": text}
	}
	return jsonObject{
		"always": mode("always", "A backup hands this request to the primary."),
		"sometimes": mode("sometimes",
			"A backup runs this request itself, unless the session has been handed to the primary before."),
		"never": mode("never",
			"The receiving node always runs this request itself; on a backup a write fails."),
	}
}
