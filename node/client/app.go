package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Modules returns the sources of the application in force, by name. It leaves out a module that the
// service lists and does not give.
func (c *Client) Modules(ctx context.Context) (map[string]string, error) {
	const path = "/gov/service/javascript-modules"
	list, err := fetchList[struct{ ModuleName string }](ctx, c, path)
	if err != nil {
		return nil, err
	}
	modules := map[string]string{}
	for _, m := range list {
		a, err := c.Do(ctx, http.MethodGet, path+"/"+url.QueryEscape(m.ModuleName)+govVersion,
			nil, nil)
		if err != nil {
			return nil, err
		}
		if a.Err() == nil {
			modules[m.ModuleName] = string(a.Body)
		}
	}
	return modules, nil
}

// Endpoints returns the endpoints of the application in force as they are stored, by "VERB path".
func (c *Client) Endpoints(ctx context.Context) (map[string]json.RawMessage, error) {
	var app struct {
		Endpoints map[string]map[string]json.RawMessage
	}
	err := c.GetJSON(ctx, "/gov/service/javascript-app"+govVersion+"&case=original", &app)
	rows := map[string]json.RawMessage{}
	for path, verbs := range app.Endpoints {
		for verb, row := range verbs {
			rows[verb+" "+path] = row
		}
	}
	return rows, err
}
