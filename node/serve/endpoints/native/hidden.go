package native

import (
	"context"
	"log/slog"
	"strings"

	"concordat/node/serve/http/frontend"
)

// Compiled has the endpoints that are compiled into a node. A JavaScript application that members
// deploy hides those with the same path and method.
type Compiled struct {
	endpoints []frontend.Endpoint
	log       *slog.Logger
	deployed  chan struct{}
}

// NewCompiled returns the set of these endpoints. With a nil log, it logs nothing.
func NewCompiled(endpoints []frontend.Endpoint, log *slog.Logger) *Compiled {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Compiled{endpoints: endpoints, log: log, deployed: make(chan struct{}, 1)}
}

// HiddenBy lists the compiled endpoints that an application with these endpoints hides, as "GET
// /path".
func (c *Compiled) HiddenBy(application []string) []string {
	if len(c.endpoints) == 0 || len(application) == 0 {
		return nil
	}
	over := make([]frontend.Endpoint, len(application))
	for i, name := range application {
		over[i].Verb, over[i].Path, _ = strings.Cut(name, " ")
	}
	return frontend.NewRoutes("app", over).Hides(c.endpoints)
}

// NotifyDeployed reports that members deployed an application. It never blocks.
func (c *Compiled) NotifyDeployed() {
	select {
	case c.deployed <- struct{}{}:
	default:
	}
}

// LogHiddenEndpoints logs which endpoints the application hides, now and after each deployment,
// until ctx ends.
func (c *Compiled) LogHiddenEndpoints(ctx context.Context, application func() []string) {
	for {
		if hidden := c.HiddenBy(application()); len(hidden) > 0 {
			c.log.Warn("the deployed JavaScript application answers in place of endpoints that are compiled into this node: remove them from its app.json, or the application by remove_js_app, if that is not meant",
				"endpoints", strings.Join(hidden, ", "))
		}
		select {
		case <-ctx.Done():
			return
		case <-c.deployed:
		}
	}
}
