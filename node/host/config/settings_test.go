package config

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestOrigins(t *testing.T) {
	for _, c := range []struct {
		origins []string
		ok      bool
	}{
		{[]string{"https://shop.example", "http://localhost:5173", "https://[::1]:8443", "capacitor://localhost"}, true},
		{[]string{"*"}, true},
		{nil, false}, {[]string{"*", "https://shop.example"}, false}, {[]string{"null"}, false}, {[]string{""}, false}, {[]string{"https://"}, false},
		{[]string{"https://shop.example/"}, false}, {[]string{"https://Shop.example"}, false}, {[]string{"shop.example"}, false},
		{[]string{"https://shop.example:443"}, false}, {[]string{"http://shop.example:80"}, false}, {[]string{"https://me@shop.example"}, false},
		{[]string{"https://*.example"}, false}, {[]string{"https://shop.example\r\nx: y"}, false},
	} {
		p := CORS{Origins: c.origins}
		if err := p.validate("at"); err == nil != c.ok {
			t.Errorf("%q: %v", c.origins, err)
		}
	}
	if p := (CORS{Origins: []string{"*"}, MaxAge: Duration{5}}); p.validate("at") == nil {
		t.Error("5 ns are accepted")
	}
}

// Any editor may have saved the files that the configuration names.
func TestFilesOfTheConfiguration(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]string{
		"{\"a\": 1}\r\n":            `{"a":1}`,
		"\xef\xbb\xbf{\"a\": 1}":    `{"a":1}`,
		"\xff\xfe{\x00}\x00":        `{}`,
		"{\"name\": \"J\xfcrgen\"}": "member: data.json: line 1 has a byte that is not UTF-8",
		"{\"a\": 1,}":               "member: data.json is not valid JSON: line 1, column 8: the comma",
	} {
		fixture.Write(t, filepath.Join(dir, "data.json"), text)
		got, err := Folder(dir).ReadJSON("member", "data.json")
		if string(got) != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %s, %v, want %s", text, got, err, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	long := Overrides{
		"node_certificate.initial_validity_days":                    "90",
		"command.start.initial_service_certificate_validity_days":   "90",
		"command.recover.initial_service_certificate_validity_days": "90",
	}
	const main = "network.rpc_interfaces.main."
	for name, c := range map[string]struct {
		set  Overrides
		want []string // beginnings of the sentences
	}{
		"nothing":           {nil, nil},
		"all addresses":     {Overrides{main + "bind_address": "0.0.0.0:8000"}, []string{main + "bind_address: nobody can connect to 0.0.0.0:8000"}},
		"those of IPv6":     {Overrides{main + "bind_address": "[::]:8000"}, []string{main + "bind_address: nobody"}},
		"no host":           {Overrides{main + "bind_address": ":8000"}, []string{main + "bind_address: nobody"}},
		"published":         {Overrides{main + "bind_address": "0.0.0.0:8000", main + "published_address": "n0.example.com:8000"}, nil},
		"published nowhere": {Overrides{main + "published_address": "0.0.0.0:8000"}, []string{main + "published_address: nobody"}},
		"between nodes":     {Overrides{"network.node_to_node_interface.bind_address": "0.0.0.0:8001"}, []string{"network.node_to_node_interface.bind_address: nobody"}},
		"days of a founder": {Overrides{"node_certificate.initial_validity_days": "1", "command.start.initial_service_certificate_validity_days": "1"},
			[]string{"command.start.initial_service_certificate_validity_days: clients refuse the service after one day", "node_certificate.initial_validity_days: clients refuse this node after one day"}},
		"days of a recovery": {Overrides{"command.type": "Recover", "command.recover.previous_service_identity_file": "old.pem", "command.recover.initial_service_certificate_validity_days": "1"},
			[]string{"command.recover.initial_service_certificate_validity_days: clients"}},
		"days of a joiner": {Overrides{"command.type": "Join", "command.join.target_rpc_address": "n0:1", "node_certificate.initial_validity_days": "1"}, nil},
		"its own certificate": {Overrides{"command.type": "Join", "command.join.target_rpc_address": "n0:1", "node_certificate.initial_validity_days": "1", main + "endorsement.authority": "Node"},
			[]string{"node_certificate.initial_validity_days: clients"}},
	} {
		n, _, err := Read([]byte(minimal), long, c.set)
		fixture.Check(t, err, name)
		if got := n.Warnings(); !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
