package pin

import (
	"context"
	"fmt"
	"slices"

	"concordat/ledger/answer"
	"concordat/node/client"
)

// CheckApp asks a service whether the pinned application is still deployed. It passes if the pin
// names none. Members can deploy another at any time: only AllowsApp tells who gave an answer.
func (p *Pin) CheckApp(ctx context.Context, c *client.Client) error {
	if p.App == "" {
		return nil
	}
	digest, err := c.AppDigest(ctx)
	if err != nil {
		return err
	}
	return p.AllowsApp(answer.App{Kind: answer.KindVoted, Digest: digest})
}

// AllowsApp reports whether the pin names the application in a verified proof: JavaScript by App,
// and a program by its Code.
func (p *Pin) AllowsApp(app answer.App) error {
	isProgram := func(c Code) bool {
		return c.HostData == app.HostData && (c.DID != "" || c.Measurement == app.Measurement)
	}
	switch {
	case app.Kind == answer.KindProgram && slices.ContainsFunc(p.Code, isProgram):
		return nil
	case app.Kind == answer.KindProgram:
		return fmt.Errorf("%w: code %.100q, host data %.100q", ErrOther, app.Measurement,
			app.HostData)
	case app.Kind != answer.KindVoted:
		return fmt.Errorf("%w: members did not vote for app %.64q", ErrOther, app.Digest)
	case p.App == "" || app.Digest != p.App:
		return fmt.Errorf("%w: its app is %.64q, and the pin names %s", ErrOther, app.Digest,
			orNone(p.App))
	}
	return nil
}
