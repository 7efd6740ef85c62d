//go:build integration

package dev

import (
	"net/http"
	"os"
	"testing"

	"concordat/node/app"
	"concordat/tests/fixture"
)

const erasableProgramVariable = "TEST_ERASABLE_PROGRAM"

// runErasableProgram makes this process an app in Go, if the variable is set.
func runErasableProgram() {
	if os.Getenv(erasableProgramVariable) == "" {
		return
	}
	names := app.NewErasableMap("names", app.String)
	app.Main("names", func(a *app.App) error {
		a.Handle(http.MethodPut, "/name", func(c *app.Ctx) error {
			if err := names.Put(c, "subject", string(c.Body())); err != nil {
				return err
			}
			return c.Text(http.StatusOK, "sealed")
		}, app.Auth(app.NoAuth))
		return nil
	})
}

func TestErasureIsOnForAProgramWithAnErasableMap(t *testing.T) {
	t.Setenv(erasableProgramVariable, "yes")
	_, text, _ := startDev(t).call(http.MethodPut, "/app/name", "a name")
	fixture.Equal(t, text, "sealed")
}
