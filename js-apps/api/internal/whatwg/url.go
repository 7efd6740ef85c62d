package whatwg

import (
	"errors"
	"strings"

	"github.com/nlnwa/whatwg-url/url"
)

// Limits of a URL. Nothing can interrupt the library, and its time grows with the square of the
// length of credentials, host and path.
const (
	MaxURLBytes = 1 << 20
	// maxHierarchyBytes bounds what comes before query and fragment, except in a data: URL.
	maxHierarchyBytes = 16 << 10
)

// Errors of ParseURL and SetURLPart.
var (
	ErrInvalidURL = errors.New("invalid URL")
	ErrLongURL    = errors.New("a URL has at most 1 MiB, and 16 KiB before its query")
)

// URL has href, protocol, username, password, host, hostname, port, pathname, search and hash.
type URL [10]string

// The standard has added ^ to this set since the library's release.
var pathEncodeSet = url.PathPercentEncodeSet.Set('^')

func newParser() url.Parser {
	var h hostParser
	return url.NewParser(url.WithPathPercentEncodeSet(pathEncodeSet),
		url.WithPreParseHostFunc(h.before), url.WithPostParseHostFunc(h.after))
}

// ParseURL parses a URL as the URL Standard says. base is "" for none.
func ParseURL(input, base string) (URL, error) {
	if isTooLong(input) || isTooLong(base) {
		return URL{}, ErrLongURL
	}
	u, err := newParser().ParseRef(base, input)
	if err != nil {
		return URL{}, ErrInvalidURL
	}
	// The standard now encodes the last space of an opaque path, so that no setter loses it.
	if u.OpaquePath() && strings.HasSuffix(u.Pathname(), " ") {
		href, end := u.Href(false), len(u.Protocol())+len(u.Pathname())
		return ParseURL(href[:end-1]+"%20"+href[end:], "")
	}
	return splitURL(u), nil
}

// SetURLPart is the setter of an attribute other than href.
func SetURLPart(href, part, value string) (URL, error) {
	limit := maxHierarchyBytes
	if part == "search" || part == "hash" {
		limit = MaxURLBytes
	}
	if isTooLong(href) || len(value) > limit {
		return URL{}, ErrLongURL
	}
	u, err := newParser().Parse(href)
	if err != nil {
		return URL{}, ErrInvalidURL
	}
	switch part {
	case "protocol":
		u.SetProtocol(value)
	case "username":
		u.SetUsername(value)
	case "password":
		u.SetPassword(value)
	case "host":
		u.SetHost(value)
	case "hostname":
		u.SetHostname(value)
	case "port":
		u.SetPort(value)
	case "pathname":
		u.SetPathname(value)
	case "search":
		u.SetSearch(value)
	case "hash":
		u.SetHash(value)
	}
	return splitURL(u), nil
}

func isTooLong(text string) bool {
	if len(text) <= maxHierarchyBytes {
		return false
	}
	rest, isData := strings.CutPrefix(text, "data:")
	isOpaque := isData && !strings.ContainsAny(rest[:1], "/\t\n\r")
	return len(text) > MaxURLBytes ||
		!isOpaque && !strings.ContainsAny(text[:maxHierarchyBytes+1], "?#")
}

func splitURL(u *url.Url) URL {
	return URL{
		u.Href(false), u.Protocol(), u.Username(), u.Password(), u.Host(), u.Hostname(), u.Port(),
		u.Pathname(), u.Search(), u.Hash(),
	}
}
