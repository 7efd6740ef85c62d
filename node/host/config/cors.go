package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// CORS names the pages of other origins that may use an interface from a browser.
type CORS struct {
	Origins []string `key:"allowed_origins,required"`
	MaxAge  Duration `key:"max_age"`
}

const defaultMaxAge = 10 * time.Minute

func (c *CORS) validate(at string) error {
	if c == nil {
		return nil
	}
	if c.MaxAge.Duration == 0 {
		c.MaxAge.Duration = defaultMaxAge
	}
	if c.MaxAge.Duration < time.Second {
		return fmt.Errorf("%s.max_age: %s: want at least 1s (a bare number counts microseconds)",
			at, c.MaxAge.Duration)
	}
	if len(c.Origins) == 0 {
		return errors.New(at +
			`.allowed_origins: name the origins of the pages, such as "https://shop.example", or leave the section out`)
	}
	return CheckOrigins(at+".allowed_origins", c.Origins)
}

// CheckOrigins refuses a list of origins with one that no browser sends. at names the list.
func CheckOrigins(at string, origins []string) error {
	for k, text := range origins {
		if text == "*" && len(origins) == 1 {
			break
		}
		if !isOrigin(text) {
			return fmt.Errorf(`%s[%d]: %q is no origin as browsers send it: want "https://shop.example", in lower case, without a path and without the scheme's own port; "*" stands alone`, at, k, text)
		}
	}
	return nil
}

// isOrigin refuses texts that no browser sends, and "null", which any page can send.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || strings.Contains(text, "*") ||
		text != u.Scheme+"://"+strings.ToLower(u.Host) {
		return false
	}
	return !(u.Scheme == "https" && u.Port() == "443" || u.Scheme == "http" && u.Port() == "80")
}
