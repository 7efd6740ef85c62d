package app

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"net/http"
	"slices"
	"time"

	"concordat/js-apps/events"
	"concordat/node/serve/http/frontend"
)

// Emit sends an event to one account, such as a Caller.Account, if this transaction commits. The
// value has at most 8 KiB as JSON. The account can read it for the time keep or longer, at an
// endpoint of App.ServeEvents.
func (c *Ctx) Emit(account string, value any, keep time.Duration) error {
	if c.sequenced || c.endpoint.mode != frontend.ReadWrite {
		return errf("only the handler of an endpoint that writes can emit an event")
	}
	encoded, err := jsonv2.Marshal(value, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
	if err != nil {
		return err
	}
	now, err := c.Now()
	if err != nil {
		return err
	}
	err = events.Emit(c.fc.Tx(), account, encoded, now, keep)
	if err != nil {
		return err
	}
	return c.fc.NoteEmitted(account)
}

// ServeEvents registers the endpoint for GET at which callers read their own events, by long poll
// or as server-sent events. The options Auth and Authorize say who may. They are checked again for
// each page of a stream. With Provable, a reader can ask for the proof of each event.
func (a *App) ServeEvents(path string, opts ...Option) {
	text := jsonObject{"type": "string"}
	e := &endpoint{
		method: http.MethodGet, path: path, mode: frontend.ReadOnly, servesEvents: true,
		handler: func(*Ctx) error { return nil },
		doc: frontend.Doc{
			Summary: "Read the caller's events", Response: jsonObject{"type": "object"},
			Query: []frontend.QueryDoc{
				{Name: "after", Schema: text}, {Name: "wait", Schema: jsonObject{"type": "integer"}},
			},
		},
	}
	a.addEndpoint(e, append(slices.Clone(opts), func(e *endpoint) {
		if e.provable {
			e.doc.Query = append(e.doc.Query, frontend.QueryDoc{Name: "event", Schema: text})
		}
	}))
}

// ServeOrganisationEvents is ServeEvents, but each caller of OrgCert reads the events of its
// OrganisationAccount, with a cursor of its own. Other callers read their own.
func (a *App) ServeOrganisationEvents(path string, opts ...Option) {
	a.ServeEvents(path, append([]Option{func(e *endpoint) { e.sharesEvents = true }}, opts...)...)
}

// OrganisationAccount returns the account to which Emit sends the events for a whole organisation.
func OrganisationAccount(name string) string { return events.OrganisationAccount(name) }
