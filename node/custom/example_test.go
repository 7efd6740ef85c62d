package custom_test

import (
	"encoding/json"
	"net/http"

	"concordat/node/app"
	"concordat/node/custom"
)

// An application whose administrators install JavaScript endpoints while it runs. An administrator
// is a user whose data, which members vote on, is {"isAdmin": true}.
func Example() {
	app.Main("programmable", func(a *app.App) error {
		registry, err := custom.New(a, custom.Options{})
		if err != nil {
			return err
		}
		a.Handle("PUT", "/custom_endpoints", func(c *app.Ctx) error {
			var user struct {
				IsAdmin bool `json:"isAdmin"`
			}
			if json.Unmarshal(c.Caller().Data, &user) != nil || !user.IsAdmin {
				return app.Errorf(http.StatusForbidden, app.CodeAuthorizationFailed,
					"Only administrators may install endpoints.")
			}
			// Record writes the audit trail, and refuses a signed body that is sent again.
			if err := registry.Record(c); err != nil {
				return err
			}
			if err := registry.Install(c, c.Caller().Content); err != nil {
				return err
			}
			return c.JSON(nil)
		}, app.Auth(registry.Signed("custom_endpoints")))
		return nil
	})
}
