package jsondoc

import (
	"encoding/json/jsontext"
	"math"
	"strconv"
	"strings"
)

// Append writes v compactly, the members of objects in their order.
func (v Value) Append(dst []byte) []byte {
	switch v.kind {
	case Bool:
		return strconv.AppendBool(dst, v.boolean)
	case Number:
		return append(dst, v.text...)
	case String:
		return AppendString(dst, v.text)
	case Array:
		return v.appendArray(dst)
	case Object:
		return v.appendObject(dst)
	}
	return append(dst, "null"...)
}

func (v Value) appendArray(dst []byte) []byte {
	dst = append(dst, '[')
	for i := range v.items {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = v.items[i].Append(dst)
	}
	return append(dst, ']')
}

func (v Value) appendObject(dst []byte) []byte {
	dst = append(dst, '{')
	for i := range v.members {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendString(dst, v.members[i].Name)
		dst = append(dst, ':')
		dst = v.members[i].Value.Append(dst)
	}
	return append(dst, '}')
}

// AppendString writes a JSON string as both writers do: short escapes where they exist, \u00xx for
// other control characters, everything else as it is. Bytes that are not UTF-8 become U+FFFD.
//
// Where the call of the generic AppendQuote is inlined, the caller's buffer escapes to the heap.
//
//go:noinline
func AppendString(dst []byte, s string) []byte {
	dst, _ = jsontext.AppendQuote(dst, s) // its only error reports that replacement
	return dst
}

// canonicalNumber rewrites a literal as the native writer would after reading it. Integers of 64
// bits stay integers. Everything else is a double in its shortest form, with ".0" if it would look
// like an integer.
func canonicalNumber(literal string) (string, bool) {
	if !strings.ContainsAny(literal, ".eE") {
		if n, err := strconv.ParseInt(literal, 10, 64); err == nil {
			return strconv.FormatInt(n, 10), true
		}
		if n, err := strconv.ParseUint(literal, 10, 64); err == nil {
			return strconv.FormatUint(n, 10), true
		}
	}
	f, err := strconv.ParseFloat(literal, 64)
	if err != nil || math.IsInf(f, 0) {
		return "", false
	}
	return formatDouble(f), true
}

// The decimal exponents between which a double is written without an exponent.
const (
	minPlainExponent = -4
	maxPlainExponent = 15
)

func formatDouble(f float64) string {
	s := strconv.FormatFloat(f, 'e', -1, 64)
	sign := ""
	if strings.HasPrefix(s, "-") {
		sign, s = "-", s[1:]
	}
	mantissa, exponent, _ := strings.Cut(s, "e")
	digits := strings.Replace(mantissa, ".", "", 1)
	e, _ := strconv.Atoi(exponent)
	point := e + 1 // position of the decimal point in digits
	switch {
	case f == 0:
		return sign + "0.0"
	case len(digits) <= point && point <= maxPlainExponent:
		return sign + digits + strings.Repeat("0", point-len(digits)) + ".0"
	case 0 < point && point <= maxPlainExponent:
		return sign + digits[:point] + "." + digits[point:]
	case minPlainExponent < point && point <= 0:
		return sign + "0." + strings.Repeat("0", -point) + digits
	}
	if len(digits) > 1 {
		digits = digits[:1] + "." + digits[1:]
	}
	return sign + digits + "e" + exponent
}
