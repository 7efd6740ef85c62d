package frontend

import "strings"

// QueryParam is one name and value, decoded.
type QueryParam struct {
	Name, Value string
}

// Query is the decoded query of a request.
type Query struct {
	Raw    string // as sent
	Text   string // decoded as a whole; it must not be split, since a value may contain "&"
	Params []QueryParam
}

// Lookup returns the first parameter of that name.
func (q *Query) Lookup(name string) (string, bool) {
	for i := range q.Params {
		if q.Params[i].Name == name {
			return q.Params[i].Value, true
		}
	}
	return "", false
}

// splitTarget cuts a request target into its normalized path and its raw query. A fragment after
// "?" is dropped. A "#" before it stays in the path.
func splitTarget(target string) (path, query string) {
	path, query, _ = strings.Cut(target, "?")
	query, _, _ = strings.Cut(query, "#")
	if strings.IndexByte(path, '%') >= 0 {
		path = normalizePath(path)
	}
	return path, query
}

// normalizePath decodes escapes that are not needed, so that each path has one spelling: %69tem
// becomes item, and %2F stays (RFC 3986, 2.3).
func normalizePath(path string) string {
	out := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		c := path[i]
		if c == '%' && i+2 < len(path) && isHex(path[i+1]) && isHex(path[i+2]) {
			if d := hexValue(path[i+1])<<4 | hexValue(path[i+2]); isUnreserved(d) {
				c = d
				i += 2
			}
		}
		out = append(out, c)
	}
	return string(out)
}

func isUnreserved(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' ||
		c == '.' || c == '_' || c == '~'
}

// parseQuery splits a query and then decodes the parts, so that no value can add a parameter.
func parseQuery(raw string) Query {
	if raw == "" {
		return Query{}
	}
	q := Query{Raw: raw, Text: unescape(raw)}
	for rest := raw; rest != ""; {
		var part string
		part, rest, _ = strings.Cut(rest, "&")
		if part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		q.Params = append(q.Params, QueryParam{unescape(name), unescape(value)})
	}
	return q
}

// unescape decodes %XX and "+". Incomplete escapes stay unchanged.
func unescape(s string) string {
	if !strings.ContainsAny(s, "%+") {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '+':
			out = append(out, ' ')
		case c == '%' && i+2 < len(s) && isHex(s[i+1]) && isHex(s[i+2]):
			out = append(out, hexValue(s[i+1])<<4|hexValue(s[i+2]))
			i += 2
		default:
			out = append(out, c)
		}
	}
	return string(out)
}

func isHex(c byte) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'f' || c >= 'A' && c <= 'F'
}

func hexValue(c byte) byte {
	switch {
	case c <= '9':
		return c - '0'
	case c <= 'F':
		return c - 'A' + 10
	}
	return c - 'a' + 10
}
