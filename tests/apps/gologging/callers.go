package gologging

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"concordat/node/app"
)

func registerCallers(a *app.App) {
	a.Handle("POST", "/multi_auth", func(c *app.Ctx) error {
		return c.Text(http.StatusOK, describeCaller(c.Caller()))
	}, app.Auth(app.AllOf(app.UserCert, app.JWT, app.UserCOSESign1), app.UserCert, app.MemberCert,
		app.AnyCert, app.JWT, app.UserCOSESign1, app.NoAuth), app.SignedTarget(),
		app.Summary("Describes the caller, whichever policy let it in"),
		textResponseDoc(http.StatusOK, "The description"))
	a.Handle("GET", "/custom_auth", func(c *app.Ctx) error {
		return c.JSON(c.Caller().Extra)
	}, app.Auth(customAuth), app.ReadOnly(), app.Forward(app.ForwardNever),
		app.Summary("Authentication by the application"),
		app.Answer(http.StatusOK, "application/json", "Let in", visitor{}))
	app.JSON(a, "GET", "/cose_signatures_config",
		func(c *app.Ctx, _ app.None) (*signatures, error) {
			issuer, subject := c.COSESignatures()
			return &signatures{issuer, subject}, nil
		}, app.Auth(app.NoAuth), app.ReadOnly(), app.Forward(app.ForwardNever),
		app.Summary("Issuer and subject of the service's COSE signatures"))
}

type signatures struct {
	Issuer  string `json:"issuer"`
	Subject string `json:"subject"`
}

// indentJSON returns JSON as JSON.stringify(value, null, 2) writes it.
func indentJSON(value []byte) string {
	if len(value) == 0 {
		return "null"
	}
	var b bytes.Buffer
	if json.Indent(&b, value, "", "  ") != nil {
		return string(value)
	}
	return b.String()
}

func describeCaller(c *app.Caller) string {
	if len(c.Names) > 0 {
		parts := []string{"Conjoined auth policy: " + strings.Join(c.Names, ",")}
		for _, name := range c.Names {
			parts = append(parts, name+":\n"+describeCaller(c.Each[name]))
		}
		return strings.Join(parts, "\n\n")
	}
	return strings.Join(describeIdentity(c), "\n")
}

func describeIdentity(c *app.Caller) []string {
	switch c.Policy {
	case "user_cert":
		return describeCertCaller("user", "User", c)
	case "member_cert":
		return describeCertCaller("member", "Member", c)
	case "any_cert":
		return []string{"Any TLS cert", "The caller's cert is:", c.CertPEM}
	case "jwt":
		return []string{
			"JWT", "The caller is identified by a JWT issued by: " + c.JWT.Issuer,
			"The JWT header is:", indentJSON(c.JWT.Header), "The JWT payload is:",
			indentJSON(c.JWT.Payload),
		}
	case "user_cose_sign1":
		return []string{
			"User COSE Sign1", "The caller is identified by a COSE Sign1 signed by kid: " + c.ID,
			fmt.Sprintf("The caller is identified by a COSE Sign1 with content of size: %d",
				len(c.Content)),
		}
	}
	return []string{"Unauthenticated", "The caller did not provide any authenticated identity"}
}

func describeCertCaller(role, title string, c *app.Caller) []string {
	return []string{
		title + " TLS cert", "The caller is a " + role + " with ID: " + c.ID,
		"The caller's user data is: " + indentJSON(c.Data), "The caller's cert is:", c.CertPEM,
	}
}

// minimumAge is the age that callers must have.
const minimumAge = 16

// visitor is who a caller claims to be.
type visitor struct {
	Name        string `json:"name"`
	Age         int    `json:"age"`
	Description string `json:"description"`
}

// customAuth is authentication by the application itself. Two headers tell who the caller is.
var customAuth = app.Custom("custom_auth", func(c *app.Ctx) (*app.Caller, error) {
	if text, ok := c.Header("x-custom-auth-explode"); ok {
		// a policy that fails admits no caller: unlike Deny, this is a 500
		return nil, errors.New(text)
	}
	var said [2]string
	for k, header := range []string{"x-custom-auth-name", "x-custom-auth-age"} {
		value, ok := c.Header(header)
		if !ok {
			return nil, app.Deny("Missing required header %s", header)
		}
		said[k] = value
	}
	if said[0] == "" {
		return nil, app.Deny("Name must not be empty")
	}
	age, err := strconv.Atoi(said[1])
	if err != nil || age < minimumAge {
		return nil, app.Deny("Caller age must be at least %d", minimumAge)
	}
	return &app.Caller{Extra: visitor{
		said[0], age, fmt.Sprintf("Your name is %s and you are %d", said[0], age),
	}}, nil
})
