package action

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// FieldError says what is wrong with the value of a field.
type FieldError struct {
	Field  *Field
	Reason string
}

// Error implements error.
func (f *FieldError) Error() string { return f.Field.Name + ": " + f.Reason }

// Check returns the first fault in the JSON of an action's arguments, or nil. What passes here, the
// default constitution accepts, as far as that depends neither on the state of the service nor on
// JavaScript in it.
func (a *Action) Check(text []byte) *FieldError {
	doc, err := jsondoc.Parse(text)
	want := jsondoc.Object
	if len(a.Fields) == 0 {
		want = jsondoc.Null
	}
	if err != nil || doc.Kind() != want {
		return &FieldError{&Field{Name: "args"}, "want " + want.String()}
	}
	args := decodeArgs(doc)
	for name := range args {
		if a.Field(name) == nil {
			return &FieldError{
				&Field{Name: name}, a.Name + " has no such argument: write `" + a.Usage() + "`",
			}
		}
	}
	for i := range a.Fields {
		f := &a.Fields[i]
		value, given := args[f.Name]
		why := ""
		switch {
		case given:
			why = f.checkValue(value)
		case f.Required:
			why = "it is missing: " + f.About
		}
		if why != "" {
			return &FieldError{f, why}
		}
	}
	if a.checkArgs != nil {
		if name, why := a.checkArgs(args); why != "" {
			return &FieldError{a.Field(name), why}
		}
	}
	return nil
}

// checkValue returns what is wrong with a value, "" if nothing is.
func (f *Field) checkValue(value any) string {
	switch v := value.(type) {
	case string:
		return f.checkText(v)
	case json.Number:
		return f.checkNumber(v)
	case []any:
		return f.checkList(v)
	case map[string]any:
		return f.checkObject(v)
	case bool:
		if f.Kind == Switch {
			return ""
		}
	}
	return "want " + f.expectedForm()
}

// expectedForm returns the form of a value, for errors.
func (f *Field) expectedForm() string {
	switch f.Kind {
	case Choice:
		return "one of " + strings.Join(f.Choices, ", ")
	case Name:
		return "at most 64 letters, digits, '.', '_' and '-', with a letter or digit first"
	case Number:
		return f.formatRange()
	case Period:
		return fmt.Sprintf("a period from %s to %s, as 7d, 12h, 30m or 10s",
			FormatPeriod(uint64(f.Min)), FormatPeriod(uint64(f.Max)))
	case Switch:
		return "true or false"
	case Hex, HexList:
		if f.Digits > 0 {
			return fmt.Sprintf("%d hexadecimal digits", f.Digits)
		}
		return "hexadecimal digits, two for each byte"
	case ID:
		return fmt.Sprintf("an id of %d hexadecimal digits", idDigits)
	case Time:
		return "a day, as 2026-01-31, or a time, as 2026-01-31T12:00:00Z"
	case List:
		return "a list of texts"
	case Data:
		return "names with values, as in role=teller"
	case Numbers:
		return "a whole number for each of " + strings.Join(f.Choices, ", ")
	case Certificate, Identity:
		return "a certificate"
	case Key:
		return "a public RSA key, or a hybrid one"
	case Application:
		return "an application: modules, and metadata with endpoints"
	case KeySet:
		return `a JSON Web Key Set, {"keys":[…]}`
	}
	return "a text"
}

func (f *Field) formatRange() string {
	if f.Max == 0 {
		return fmt.Sprintf("a whole number from %d on", f.Min)
	}
	return fmt.Sprintf("a whole number from %d to %d", f.Min, f.Max)
}

// deadlineForm is the only form of an optional time. CCF's required ones have many.
var deadlineForm = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)$`)

func (f *Field) checkText(s string) string {
	valid := false
	switch f.Kind {
	case Text, Script:
		valid = true
	case Name:
		valid = validName.MatchString(s)
	case Choice:
		valid = slices.Contains(f.Choices, s)
	case Hex:
		valid = isHex(s, f.Digits) && s == strings.ToLower(s)
	case ID:
		valid = isHex(PlainID(s), idDigits)
	case Time:
		valid = s != "" && f.Required || deadlineForm.MatchString(s)
	case Certificate, Identity:
		if _, err := keys.ParseCertPEM([]byte(s)); err != nil {
			return err.Error()
		}
		return ""
	case Key:
		if _, err := keys.ParseRecipientPEM([]byte(s)); err != nil {
			return err.Error()
		}
		return ""
	}
	if !valid {
		return "want " + f.expectedForm()
	}
	return ""
}

// isHex reports whether s has whole bytes as hexadecimal digits, and so many if digits is not 0.
func isHex(s string, digits int) bool {
	_, err := hex.DecodeString(s)
	return err == nil && s != "" && (digits == 0 || len(s) == digits)
}

func (f *Field) checkNumber(n json.Number) string {
	whole, err := strconv.Atoi(n.String())
	isNumeric := f.Kind == Number || f.Kind == Period
	if !isNumeric || err != nil || whole < f.Min || f.Max > 0 && whole > f.Max {
		return "want " + f.expectedForm()
	}
	return ""
}

func (f *Field) checkList(list []any) string {
	if f.Kind != List && (f.Kind != HexList || len(list) == 0) {
		return "want " + f.expectedForm()
	}
	for _, v := range list {
		s, isText := v.(string)
		if !isText || f.Kind == HexList && !isHex(PlainID(s), f.Digits) {
			return fmt.Sprintf("%v: want %s", v, f.expectedForm())
		}
	}
	return ""
}

func (f *Field) checkObject(object map[string]any) string {
	valid := false
	switch f.Kind {
	case Data:
		valid = true
	case Numbers:
		valid = len(object) == len(f.Choices)
		for _, name := range f.Choices {
			n, _ := object[name].(json.Number)
			_, err := strconv.ParseUint(n.String(), 10, 32)
			valid = valid && err == nil
		}
	case KeySet:
		_, valid = object["keys"].([]any)
	case Application:
		metadata, _ := object["metadata"].(map[string]any)
		_, endpoints := metadata["endpoints"].(map[string]any)
		_, modules := object["modules"].([]any)
		valid = endpoints && modules
	}
	if !valid {
		return "want " + f.expectedForm()
	}
	return ""
}

func checkMember(v Args) (field, why string) {
	if v["recovery_role"] != nil && v["encryption_pub_key"] == nil {
		return "recovery_role", "only a member with an encryption key can have one"
	}
	return "", ""
}

func checkIssuer(v Args) (field, why string) {
	if v["auto_refresh"] != true {
		return "", ""
	}
	if name, _ := v["ca_cert_bundle_name"].(string); name == "" {
		return "ca_cert_bundle_name",
			"it is missing: name the certificates that vouch for the server with the keys"
	}
	if s, _ := v["issuer"].(string); !strings.HasPrefix(s, "https://") ||
		strings.ContainsAny(s, "?#") {
		return "issuer",
			"keys are fetched only from an address that begins with https:// and has no ? or #"
	}
	return "", ""
}

func checkPolicy(v Args) (field, why string) {
	policy, _ := v["security_policy"].(string)
	digest := sha256.Sum256([]byte(policy))
	if want := hex.EncodeToString(digest[:]); policy != "" && v["host_data"] != want {
		return "host_data", "the digest of the policy is " + want
	}
	return "", ""
}

func checkRenewal(v Args) (field, why string) {
	days := func(name string, fallback int) int {
		if n, given := v[name].(json.Number); given {
			fallback, _ = strconv.Atoi(n.String()) // it was checked before
		}
		return fallback
	}
	if 2*days("days_left", 30) > min(days("node_days", 90), days("service_days", 365)) {
		return "days_left", "want at most half of the days for which certificates are valid"
	}
	return "", ""
}
