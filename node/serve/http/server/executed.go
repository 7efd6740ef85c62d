package server

import "slices"

// Headers in which only the node speaks (docs/spec/http.md, What happened to a request).
const (
	// HeaderExecuted, with the value "no", promises that the request had no effect and will have
	// none.
	HeaderExecuted = "x-concordat-executed"
	// HeaderWrote has the Effect of a response.
	HeaderWrote = "x-concordat-wrote"
	// HeaderReplyTo repeats the request's HeaderAttempt.
	HeaderReplyTo = "x-concordat-reply-to"
)

// HeaderAttempt is a name that a client has made up for one attempt of a request.
const HeaderAttempt = "x-concordat-attempt"

const maxAttemptBytes = 64

// Effect says whether the handler whose answer a response is has written. It is "" for responses
// for which the node does not vouch.
type Effect string

// Effects of a handler.
const (
	Wrote        Effect = "yes"
	WroteNothing Effect = "no"
)

// Attempt returns the value of HeaderAttempt, or "" unless that is a short token.
func (r *Request) Attempt() string {
	name := r.Get(HeaderAttempt)
	if len(name) > maxAttemptBytes {
		return ""
	}
	for i := range len(name) {
		if charClass[name[i]]&classToken == 0 {
			return ""
		}
	}
	return name
}

// SetExecutedHeader sets the node's headers of a response that names no attempt.
func (r *Response) SetExecutedHeader() { r.setNodeHeaders("") }

// setNodeHeaders makes the headers say what NotExecuted and Effect say, and names the attempt
// unless that is "". It is the last step before a response leaves the node, so an application can
// neither forge nor remove these headers.
func (r *Response) setNodeHeaders(attempt string) {
	r.Fields = slices.DeleteFunc(r.Fields, func(f Field) bool {
		return f.Name == HeaderExecuted || f.Name == HeaderWrote || f.Name == HeaderReplyTo
	})
	switch {
	case r.NotExecuted:
		r.Fields = append(r.Fields, Field{HeaderExecuted, "no"})
	case r.Effect != "":
		r.Fields = append(r.Fields, Field{HeaderWrote, string(r.Effect)})
	}
	if attempt != "" {
		r.Fields = append(r.Fields, Field{HeaderReplyTo, attempt})
	}
}
