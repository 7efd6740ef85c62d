package whatwg

import (
	neturl "net/url"
	"strings"
	"unicode/utf8"

	"github.com/nlnwa/whatwg-url/url"
	"golang.org/x/net/idna"
)

// hostParser corrects the library where it would find another host than browsers do. It takes
// "[[::1]]" for an address and "+1" for a number, and refuses "_" in an international name. So it
// parses only addresses and opaque hosts, and gets a placeholder for a domain.
type hostParser struct{ domain string }

const (
	placeholderHost = "domain"
	invalidHost     = "<"
	// maxHostBytes is far above what DNS allows. Punycode takes quadratic time.
	maxHostBytes = 4 << 10
)

// domainProfile has the options of "domain to ASCII" in the URL Standard.
var domainProfile = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false),
	idna.CheckHyphens(false), idna.Transitional(false))

func (h *hostParser) before(u *url.Url, host string) string {
	if len(host) > maxHostBytes || strings.Count(host, "[") > 1 || strings.Count(host, "]") > 1 {
		return invalidHost
	}
	if host == "" || host[0] == '[' || !u.IsSpecialScheme() {
		return host
	}
	domain, err := neturl.PathUnescape(host)
	if err != nil || !utf8.ValidString(domain) {
		return invalidHost
	}
	h.domain, err = domainToASCII(domain)
	switch {
	case err != nil || h.domain == "" || strings.ContainsFunc(h.domain, isForbiddenInDomain):
		return invalidHost
	case !endsInNumber(h.domain):
		return placeholderHost
	case strings.ContainsAny(h.domain, "+-"):
		return invalidHost
	}
	return h.domain
}

func (h *hostParser) after(*url.Url, string) string { return h.domain }

// domainToASCII adds two refusals of UTS 46 to package idna. That takes an empty or non-ASCII text
// after "xn--" for Punycode, and misses right-to-left letters that come from the mapping.
func domainToASCII(domain string) (string, error) {
	if isPlainDomain(domain) {
		return domain, nil
	}
	isDot := func(r rune) bool { return strings.ContainsRune(".。．｡", r) }
	for _, label := range strings.FieldsFunc(domain, isDot) {
		mapped, _ := domainProfile.ToUnicode("0" + label) // with the digit, it decodes nothing
		code, isPunycode := strings.CutPrefix(mapped, "0xn--")
		if isPunycode && (code == "" || utf8.RuneCountInString(code) != len(code)) {
			return "", ErrInvalidURL
		}
	}
	ascii, err := domainProfile.ToASCII(domain)
	if err != nil {
		return "", err
	}
	return domainProfile.ToASCII(ascii)
}

// isPlainDomain reports whether UTS 46 neither changes nor checks anything in a domain.
func isPlainDomain(domain string) bool {
	return strings.Trim(domain, "abcdefghijklmnopqrstuvwxyz0123456789-.") == "" &&
		!strings.Contains(domain, "xn--")
}

func isForbiddenInDomain(r rune) bool { return url.ForbiddenDomainCodePoint.Test(uint(r)) }

// endsInNumber reports whether a domain in lower case must be an IPv4 address.
func endsInNumber(domain string) bool {
	domain = strings.TrimSuffix(domain, ".")
	label := domain[strings.LastIndexByte(domain, '.')+1:]
	if digits, isHex := strings.CutPrefix(label, "0x"); isHex {
		return strings.Trim(digits, "0123456789abcdef") == ""
	}
	return label != "" && strings.Trim(label, "0123456789") == ""
}
