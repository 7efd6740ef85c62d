package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"concordat/ledger/base/textfile"
)

// maxConfigSize bounds a configuration file, in bytes.
const maxConfigSize = 4 << 20

// envPrefix begins the names of variables that override the file. The rest of the name is the key
// in upper case, with two underscores between levels: CONCORDAT_LEDGER__CHUNK_SIZE=1MB is
// ledger.chunk_size.
const envPrefix = "CONCORDAT_"

// Overrides are values that override the file, by dotted key.
type Overrides map[string]string

// toolVariables are the command line's defaults for flags. They are not keys of the file.
var toolVariables = []string{envPrefix + "URL", envPrefix + "MEMORY", envPrefix + "PROFILE"}

// kubernetesVariable matches the variables that Kubernetes sets in every container for a service
// whose name begins with "concordat": CONCORDAT_PORT, CONCORDAT_NODES_SERVICE_HOST. No key of the
// file has such a name without a level above it.
var kubernetesVariable = regexp.MustCompile(`^CONCORDAT_(\w+_)?` +
	`(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

// isOverrideVariable reports whether a variable is for the configuration.
func isOverrideVariable(name string) bool {
	return !slices.Contains(toolVariables, name) && (strings.Contains(name, "__") ||
		!kubernetesVariable.MatchString(name))
}

// OverridesFromEnv returns the overriding variables in an environment of NAME=VALUE.
func OverridesFromEnv(environ []string) Overrides {
	o := Overrides{}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		if key, ok := strings.CutPrefix(name, envPrefix); ok && isOverrideVariable(name) {
			o[strings.ToLower(strings.ReplaceAll(key, "__", "."))] = value
		}
	}
	return o
}

// Read parses a configuration file. Later overrides win. The second result lists the keys that are
// present but have no effect on this node.
func Read(text []byte, overrides ...Overrides) (*Node, []IgnoredKey, error) {
	if len(text) > maxConfigSize {
		return nil, nil, fmt.Errorf("the configuration is over %d bytes", maxConfigSize)
	}
	doc, err := decodeDocument(text)
	if err != nil {
		return nil, nil, err
	}
	n := Default()
	for _, o := range overrides {
		for _, key := range slices.Sorted(maps.Keys(o)) {
			if err := applyOverride(doc, key, o[key]); err != nil {
				return nil, nil, err
			}
		}
	}
	b := &structBinder{}
	err = b.bindObject("", doc, reflect.ValueOf(&n).Elem())
	if len(b.unknown) > 0 {
		return nil, nil, b.unknownKeysError()
	}
	if err != nil {
		return nil, nil, err
	}
	n.given = b.given
	n.defaultSealedFolders()
	ignored := n.listIgnored() // before validate fills in defaults
	return &n, ignored, n.validate()
}

// decodeDocument reads JSON if the text looks like it, else YAML.
func decodeDocument(file []byte) (map[string]any, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, fmt.Errorf("the configuration is neither JSON nor YAML in a known encoding: %w",
			err)
	}
	var doc map[string]any
	// YAML never begins with a slash or a backtick, and people write comments
	if trimmed := bytes.TrimLeft(text, " \t\r\n"); len(trimmed) > 0 &&
		strings.IndexByte("{/`", trimmed[0]) >= 0 {
		if _, err := textfile.DecodeJSON(text); err != nil {
			return nil, fmt.Errorf("the configuration is not valid JSON: %w", err)
		}
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		err := d.Decode(&doc)
		// two statements: Go does not define which value a call in the same line would see
		return doc, err
	}
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("the configuration is neither JSON nor YAML: %w", err)
	}
	if hasSecondDocument(text) {
		return nil, errors.New("the configuration has a second YAML document: remove the line --- before it, or that document")
	}
	if doc == nil {
		return nil, errors.New("the configuration is empty")
	}
	plain, err := yamlToJSONValue("", doc)
	if err != nil {
		return nil, err
	}
	return plain.(map[string]any), nil
}

// hasSecondDocument reports whether anything but empty documents follows the first one.
func hasSecondDocument(text []byte) bool {
	d := yaml.NewDecoder(bytes.NewReader(text))
	for isFirst := true; ; isFirst = false {
		var doc any
		if err := d.Decode(&doc); err != nil || doc != nil && !isFirst {
			return !errors.Is(err, io.EOF)
		}
	}
}

// yamlToJSONValue converts YAML's values to the types of JSON's decoder, and refuses those that
// JSON does not have.
func yamlToJSONValue(at string, v any) (any, error) {
	var err error
	switch x := v.(type) {
	case nil, bool, string:
		return v, nil
	case int, int64, uint64:
		return json.Number(fmt.Sprint(x)), nil
	case float64:
		return json.Number(strconv.FormatFloat(x, 'g', -1, 64)), nil
	case map[string]any:
		for k := range x {
			if x[k], err = yamlToJSONValue(joinKey(at, k), x[k]); err != nil {
				return nil, err
			}
		}
		return v, nil
	case []any:
		for i := range x {
			if x[i], err = yamlToJSONValue(fmt.Sprintf("%s[%d]", at, i), x[i]); err != nil {
				return nil, err
			}
		}
		return v, nil
	}
	return nil, fmt.Errorf("%s: YAML understands this as %T: put it in quotes", describeKey(at), v)
}

// applyOverride sets one value at a dotted key. A value that is JSON is used as such, and any other
// value as text.
func applyOverride(doc map[string]any, key, value string) error {
	parts := strings.Split(key, ".")
	for _, part := range parts[:len(parts)-1] {
		next, ok := doc[part].(map[string]any)
		if !ok {
			if doc[part] != nil {
				return fmt.Errorf("override %s: %s is no object", key, part)
			}
			next = map[string]any{}
			doc[part] = next
		}
		doc = next
	}
	doc[parts[len(parts)-1]] = parseOverrideValue(value)
	return nil
}

func parseOverrideValue(value string) any {
	var v any
	d := json.NewDecoder(strings.NewReader(value))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return value
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return value
	}
	return v
}

// ReadDocument returns a configuration as it is written, for tools that change it.
func ReadDocument(file []byte) (map[string]any, error) { return decodeDocument(file) }
