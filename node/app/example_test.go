package app_test

import (
	"fmt"
	"net/http"

	"concordat/node/app"
)

// A whole application: users write and read notes. The program runs as a node with
// `notes --config FILE`, or as a service for development with `notes dev`.
func Example() {
	type Note struct {
		Text string `json:"text"`
	}
	notes := app.NewMap("notes", app.String, app.JSONOf[Note]())

	app.Main("notes", func(a *app.App) error {
		app.JSON(a, "PUT", "/notes/{id}", func(c *app.Ctx, in Note) (app.None, error) {
			return app.None{}, notes.Put(c, c.Param("id"), in)
		}, app.Auth(app.UserCert))

		app.JSON(a, "GET", "/notes/{id}", func(c *app.Ctx, _ app.None) (Note, error) {
			note, ok, err := notes.Get(c, c.Param("id"))
			if err == nil && !ok {
				err = app.Errorf(http.StatusNotFound, app.CodeResourceNotFound, "No such note.")
			}
			return note, err
		}, app.Auth(app.UserCert), app.ReadOnly())
		return nil
	})
}

// A codec decides the bytes that a table stores.
func ExampleJSONOf() {
	type Account struct {
		Owner   string `json:"owner"`
		Balance int64  `json:"balance"`
	}
	row, err := app.JSONOf[Account]().Encode(Account{"alice", 100})
	fmt.Println(string(row), err)
	// Output: {"owner":"alice","balance":100} <nil>
}
