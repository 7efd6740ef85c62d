//go:build integration

// Package openapi collects the OpenAPI documents of running services: concordat alone and with the
// logging application in JavaScript, the samples in Go, and governance in both its versions. It
// checks what a reader relies on. With -documents it also writes them to files, and `make openapi`
// checks those with a public validator.
package openapi

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/app"
	"concordat/tests/apps/gologging"
	"concordat/tests/apps/programmability"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var documents = flag.String("documents", "", "folder to write the documents to")

// programEnv is the variable that names the sample that a process runs, "" for concordat.
const programEnv = "RUN_THE_SAMPLE"

func TestMain(m *testing.M) {
	service.Main(m, func() {
		switch os.Getenv(programEnv) {
		case "logging":
			app.Main("logging", gologging.Build)
		case "programmability":
			app.Main("programmability", programmability.Build)
		}
	})
}

func TestDocuments(t *testing.T) {
	t.Run("concordat", func(t *testing.T) {
		s := service.Start(t, service.Options{Nodes: 1})
		checkDocument(s, "default-app", "/app/api", "GET /app/commit", "GET /app/receipt",
			"GET /app/api")
		checkDocument(s, "node", "/node/api", "GET /node/network",
			"DELETE /node/network/nodes/{node_id}", "HEAD /node/primary", "GET /node/tx")
		checkDocument(s, "gov", "/gov/api", "GET /gov/commit", "GET /gov/tx")
		checkDocument(s, "gov-2024", "/gov/api?api-version=2024-07-01",
			"POST /gov/members/proposals:create", "GET /gov/service/javascript-app")
		checkDocument(s, "gov-2023", "/gov/api?api-version=2023-06-01-preview",
			"POST /gov/members/proposals:create", "GET /gov/service/info")
	})
	t.Run("logging in JavaScript", func(t *testing.T) {
		checkDocument(service.Start(t, service.Options{Nodes: 1, App: service.Logging}),
			"logging-javascript", "/app/api", "GET /app/log/private",
			"POST /app/log/public", "GET /app/receipt")
	})
	for _, name := range []string{"logging", "programmability"} {
		t.Run(name+" in Go", func(t *testing.T) {
			t.Setenv(programEnv, name)
			checkDocument(service.Start(t, service.Options{Nodes: 1}), name+"-go", "/app/api",
				"GET /app/receipt")
		})
	}
}

// checkDocument reads a document, checks it and writes it to a file. It must have the given
// operations.
func checkDocument(s *service.Service, name, path string, operations ...string) {
	s.Helper()
	r := service.Send(s, s.HTTP(""), "GET", s.Nodes()[0].URL+path, nil, "").Must(200)
	var doc map[string]any
	r.DecodeJSON(&doc)
	for _, problem := range findProblems(doc, operations) {
		s.Errorf("%s: %s", name, problem)
	}
	if *documents != "" {
		fixture.Check(s, os.WriteFile(filepath.Join(*documents, name+".json"), []byte(r.Body),
			0o644))
	}
}

// findProblems returns references without a target, operations with the same name, and missing
// operations.
func findProblems(doc map[string]any, operations []string) (list []string) {
	paths, _ := doc["paths"].(map[string]any)
	for _, o := range operations {
		verb, path, _ := strings.Cut(o, " ")
		item, _ := paths[path].(map[string]any)
		if item[strings.ToLower(verb)] == nil {
			list = append(list, o+" is missing")
		}
	}
	names := map[string]string{}
	for path, item := range paths {
		for verb, op := range item.(map[string]any) {
			o, _ := op.(map[string]any)
			id, ok := o["operationId"].(string)
			if !ok {
				continue
			}
			if other, twice := names[id]; twice {
				list = append(list, fmt.Sprintf("%s %s and %s are both called %s",
					verb, path, other, id))
			}
			names[id] = verb + " " + path
		}
	}
	return append(list, danglingRefs(doc, doc)...)
}

func danglingRefs(doc, v any) (list []string) {
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			list = append(list, danglingRefs(doc, e)...)
		}
	case map[string]any:
		if ref, ok := v["$ref"].(string); ok && !refResolves(doc, ref) {
			list = append(list, ref+" leads nowhere")
		}
		for _, e := range v {
			list = append(list, danglingRefs(doc, e)...)
		}
	}
	return list
}

func refResolves(at any, ref string) bool {
	for _, key := range strings.Split(strings.TrimPrefix(ref, "#/"), "/") {
		m, ok := at.(map[string]any)
		if !ok {
			return false
		}
		if at, ok = m[key]; !ok {
			return false
		}
	}
	return true
}

func TestProblems(t *testing.T) {
	for text, want := range map[string]string{
		`{"paths":{"/a":{"get":{"operationId":"A","x":{"$ref":"#/components/schemas/S"}}}},"components":{"schemas":{"S":{}}}}`: "",
		`{"paths":{"/a":{"get":{"operationId":"A","x":[{"$ref":"#/components/schemas/T"}]}}},"components":{"schemas":{}}}`:     "#/components/schemas/T leads nowhere",
		`{"paths":{"/a":{"get":{"operationId":"A"},"post":{"operationId":"A"}}}}`:                                              "are both called A",
		`{"paths":{"/b":{"get":{}}}}`: "GET /a is missing",
	} {
		var doc map[string]any
		fixture.Decode(t, []byte(text), &doc)
		if got := strings.Join(findProblems(doc, []string{"GET /a"}),
			"\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
