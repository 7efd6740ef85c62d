// Package programmability is a sample application in Go with a few endpoints of its own. Its
// administrators install further endpoints in JavaScript while the service runs, without a vote of
// the members (node/custom). It has the routes of CCF's sample of that name, so that clients of
// that sample work here.
//
// Members decide who is an administrator: set_user_data sets isAdmin in a user's data. Public
// tables record what administrators do. If they sign it, the record proves that it was them.
package programmability

import (
	"encoding/json"
	"net/http"
	"strings"

	"concordat/node/app"
	"concordat/node/custom"
)

// Namespace begins the paths of installed endpoints.
const Namespace = custom.DefaultNamespace

// records are written by the endpoints in Go. Scripts may read them.
var records = app.NewMap("programmability.records", app.String, app.Bytes)

// reservedPrefix begins the names of tables that scripts cannot even read, except for records.
const reservedPrefix = "programmability."

// Build registers the application.
func Build(a *app.App) error {
	a.LikeCCF()
	a.Info("Programmability sample",
		"Endpoints in Go, and endpoints in JavaScript that administrators install in the running application", "1.0.0")
	registry, err := custom.New(a, custom.Options{
		Namespace: Namespace, Restrict: tableRestriction, Globals: globals,
	})
	if err != nil {
		return err
	}
	own := app.Auth(app.UserCert)
	a.Handle("PUT", "/records/{key}", putRecord, own, app.Summary("Write one record"))
	a.Handle("GET", "/records/{key}", getRecord, own, app.ReadOnly(),
		app.Summary("Read one record"))
	a.Handle("POST", "/records", postRecords, own,
		app.Summary("Write several records, a JSON object of texts"))
	registerRegistryEndpoints(a, registry)
	return nil
}

// tableRestriction returns what scripts must not do with the tables of the endpoints in Go.
func tableRestriction(table string) custom.Restriction {
	switch {
	case table == records.Name():
		return custom.Restriction{
			NoWrite: true, Explanation: "The table " + table +
				" is managed by endpoints in Go, and read-only in JavaScript.",
		}
	case strings.HasPrefix(strings.TrimPrefix(table, "public:"), reservedPrefix):
		return custom.Restriction{
			NoRead: true, NoWrite: true, Explanation: "Names that begin with '" + reservedPrefix +
				"' are reserved for endpoints in Go.",
		}
	}
	return custom.Restriction{}
}

func registerRegistryEndpoints(a *app.App, r *custom.Registry) {
	const path, options = "/custom_endpoints", "/custom_endpoints/runtime_options"
	everybody := app.Auth(app.NoAuth)
	a.Handle("PUT", path, requireAdmin(r, func(c *app.Ctx) error {
		if err := r.Install(c, requestPayload(c)); err != nil {
			return err
		}
		return c.JSON(nil) // 204
	}), app.Auth(r.Signed("custom_endpoints"), app.UserCert),
		app.Summary("Replace the installed endpoints by a bundle"))
	a.Handle("GET", path, func(c *app.Ctx) error {
		b, err := r.Installed(c)
		if err != nil {
			return err
		}
		return c.JSON(b)
	}, everybody, app.ReadOnly(), app.Summary("The bundle that is installed"))
	a.Handle("GET", path+"/modules", moduleSourceHandler(r), everybody, app.ReadOnly(),
		app.Query("module_name", true, ""), app.Summary("The source of an installed module"))
	a.Handle("PATCH", options, requireAdmin(r, func(c *app.Ctx) error {
		o, err := r.PatchOptions(c, requestPayload(c))
		if err != nil {
			return err
		}
		return c.JSON(o)
	}), app.Auth(r.Signed("runtime_options"), app.UserCert),
		app.Summary("Change limits of the installed endpoints, by a JSON merge patch"))
	a.Handle("GET", options, func(c *app.Ctx) error {
		o, err := r.Options(c)
		if err != nil {
			return err
		}
		return c.JSON(o)
	}, everybody, app.ReadOnly(), app.Summary("The limits of the installed endpoints"))
}

// requireAdmin lets only administrators through, and records what they do.
func requireAdmin(r *custom.Registry, then app.Handler) app.Handler {
	return func(c *app.Ctx) error {
		var data struct {
			IsAdmin bool `json:"isAdmin"`
		}
		// no data at all is an error too
		if err := json.Unmarshal(c.Caller().Data, &data); err != nil || !data.IsAdmin {
			return app.Errorf(http.StatusForbidden, app.CodeAuthorizationFailed,
				"Only admins may access this endpoint.")
		}
		if err := r.Record(c); err != nil {
			return err
		}
		return then(c)
	}
}

// requestPayload returns the caller's content: the payload of a signed body, or the body.
func requestPayload(c *app.Ctx) []byte {
	if c.Caller().Content != nil {
		return c.Caller().Content
	}
	return c.Body()
}

func moduleSourceHandler(r *custom.Registry) app.Handler {
	return func(c *app.Ctx) error {
		name, ok := c.Query("module_name")
		if !ok {
			return app.Errorf(http.StatusBadRequest, app.CodeInvalidQueryParameter,
				"The query needs a module_name.")
		}
		source, ok := r.Module(c, name)
		if !ok {
			return app.Errorf(http.StatusNotFound, app.CodeResourceNotFound,
				"Module %s does not exist.", name)
		}
		return c.Respond(http.StatusOK, "text/javascript", []byte(source))
	}
}

func putRecord(c *app.Ctx) error {
	if err := records.Put(c, c.Param("key"), c.Body()); err != nil {
		return err
	}
	return c.JSON(nil)
}

func getRecord(c *app.Ctx) error {
	value, ok, err := records.Get(c, c.Param("key"))
	switch {
	case err != nil:
		return err
	case !ok:
		return app.Errorf(http.StatusNotFound, app.CodeResourceNotFound, "No such key")
	}
	return c.Respond(http.StatusOK, "text/plain", value)
}

func postRecords(c *app.Ctx) error {
	var in map[string]string
	if err := c.Decode(&in); err != nil {
		return err
	}
	for key, value := range in {
		if err := records.Put(c, key, []byte(value)); err != nil {
			return err
		}
	}
	return c.JSON(nil)
}
