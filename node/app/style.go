package app

import "concordat/node/serve/http/frontend"

// RenderErrors gives all errors on the application's paths a form of its own: those of handlers,
// those of the node, such as 401, 405, 413 and 503, and the 404 for an unknown path. f gets a
// copy of the error, whose Status and Header it may change. If it returns a nil body, the error
// keeps the node's form.
func (a *App) RenderErrors(f func(e *Error) (contentType string, body []byte)) {
	log := a.host.Log
	a.ensureStyle().Error = func(e *Error) (contentType string, body []byte) {
		defer logPanic(log, "the application panicked", "function", "RenderErrors")
		return f(e)
	}
}

// Headers are those of a request and of its finished answer.
type Headers = frontend.Headers

// ResponseHeaders calls f last for every answer on the application's paths, also for errors of the
// node and for repeats. It is for headers such as the id of a request.
func (a *App) ResponseHeaders(f func(h Headers)) {
	log := a.host.Log
	a.ensureStyle().Headers = func(h Headers) {
		defer logPanic(log, "the application panicked", "function", "ResponseHeaders")
		f(h)
	}
}

func (a *App) ensureStyle() *frontend.Style {
	if a.style == nil {
		a.style = &frontend.Style{}
	}
	return a.style
}
