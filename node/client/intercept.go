package client

import "net/http"

// Intercept returns a client over the same connections that shows each response to a function
// before it reads the body. The function may replace the body, for example to count its bytes.
func (c *Client) Intercept(see func(*http.Response)) *Client {
	one := c.At((*c.urls.Load())[0])
	one.urls.Store(c.urls.Load())
	one.preferred.Store(c.preferred.Load())
	one.retryTimeout, one.busyTimeout = c.retryTimeout, c.busyTimeout
	one.http = new(*c.http)
	one.http.Transport = interceptor{c.http.Transport, see}
	return one
}

type interceptor struct {
	http.RoundTripper
	see func(*http.Response)
}

func (t interceptor) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		t.see(response)
	}
	return response, err
}
