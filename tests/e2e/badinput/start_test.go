//go:build integration

package badinput

import (
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

const goodConfig = `{
  "network": {
    "node_to_node_interface": {"bind_address": "127.0.0.1:0"},
    "rpc_interfaces": {"main": {"bind_address": "127.0.0.1:0"}}
  },
  "command": {
    "type": "Start",
    "start": {
      "constitution_files": ["c.js"],
      "members": [{"certificate_file": "m_cert.pem", "encryption_public_key_file": "m_enc_pubk.pem"}]
    }
  }
}`

// newNodeDir makes a folder in which a node could start. The caller then adds one fault.
func newNodeDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if _, errs, code := runConcordat(t, dir, "keygen", "--name", "m", "--enc-key"); code != 0 {
		t.Fatal(errs)
	}
	text, errs, code := runConcordat(t, dir, "gov", "constitution")
	if code != 0 {
		t.Fatal(errs)
	}
	writeFile(t, dir, "c.js", text)
	writeFile(t, dir, "config.json", goodConfig)
	writeFile(t, dir, "words.txt", "no PEM here\n")
	writeFile(t, dir, "hollow.pem",
		"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
	writeFile(t, dir, "half.json", `{"a": `)
	writeFile(t, dir, "blank.js", " \n")
	writeFile(t, dir, "cut.js", text[:len(text)/2])
	writeFile(t, dir, "lacking.js", strings.Replace(text, "export function resolve",
		"function resolve", 1))
	for _, d := range []string{"full", "adir", "strange"} {
		fixture.Check(t, os.Mkdir(filepath.Join(dir, d), 0o755))
	}
	writeFile(t, filepath.Join(dir, "full"), "ledger_1", "")
	writeFile(t, filepath.Join(dir, "strange"), "notes", "")
	writeFile(t, dir, "tomorrow.pem", certFrom(t, time.Now().Add(24*time.Hour)))
	return dir
}

func certFrom(t *testing.T, from time.Time) string {
	t.Helper()
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "tomorrow",
		keys.ValidForDays(from, 10))
	fixture.Check(t, err)
	return string(cert)
}

func membersOverride(text string) string { return "command.start.members=[" + text + "]" }

func joinConfig(join, cert string) string {
	return fmt.Sprintf(`command={"type":"Join","service_certificate_file":%q,"join":%s}`,
		cert, join)
}

// TestNodeRefusesToStart: the node gives one sentence with the fault and what to do, and exit code
// 1. It leaves nothing that would prevent the next start.
func TestNodeRefusesToStart(t *testing.T) {
	dir := newNodeDir(t)
	taken := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	const cert = `{"certificate_file":"m_cert.pem"}`
	for name, tt := range map[string]struct {
		set  string
		want []string // the fault, and what to do about it
	}{
		"ledger there":        {"ledger.directory=full", []string{"the ledger directory full already holds files of a service", "set command.type to Join", "to Recover"}},
		"files of others":     {"ledger.directory=strange", []string{"ledger.directory: strange already holds files, such as notes, that are no ledger", "name a folder that is empty"}},
		"ledger is a file":    {"ledger.directory=c.js", []string{"ledger.directory", "not a directory", "name a folder"}},
		"state is a file":     {"ledger.state_directory=c.js", []string{"ledger.state_directory", "not a directory"}},
		"no certificate":      {membersOverride(`{"certificate_file":"nosuch.pem"}`), []string{"command.start.members[0].certificate_file: open nosuch.pem", "concordat keygen"}},
		"folder as cert":      {membersOverride(`{"certificate_file":"adir"}`), []string{"command.start.members[0].certificate_file", "adir: is a directory", "name a file"}},
		"words as cert":       {membersOverride(`{"certificate_file":"words.txt"}`), []string{"member words.txt: certificate: ", "no CERTIFICATE found", "concordat keygen"}},
		"hollow cert":         {membersOverride(`{"certificate_file":"hollow.pem"}`), []string{"member hollow.pem: certificate: ", "malformed certificate", "concordat keygen"}},
		"key as cert":         {membersOverride(`{"certificate_file":"m_privk.pem"}`), []string{"member m_privk.pem: certificate: ", "no CERTIFICATE found"}},
		"no encryption key":   {membersOverride(`{"certificate_file":"m_cert.pem","encryption_public_key_file":"nosuch.pem"}`), []string{"command.start.members[0].encryption_public_key_file: open nosuch.pem", "concordat keygen"}},
		"words as key":        {membersOverride(`{"certificate_file":"m_cert.pem","encryption_public_key_file":"words.txt"}`), []string{"encryption public key", "no PUBLIC KEY found", "keygen --enc-key"}},
		"cert as key":         {membersOverride(`{"certificate_file":"m_cert.pem","encryption_public_key_file":"m_cert.pem"}`), []string{"encryption public key", "keygen --enc-key"}},
		"member twice":        {membersOverride(cert + "," + cert), []string{"another member has the same certificate", "name each member once"}},
		"role without key":    {membersOverride(`{"certificate_file":"m_cert.pem","data_json_file":"half.json"}`), []string{"members[0].data_json_file: half.json is not valid JSON"}},
		"no members":          {membersOverride(""), []string{"command.start.members: a service needs at least one member"}},
		"clock before cert":   {membersOverride(cert + `,{"certificate_file":"tomorrow.pem"}`), []string{"command.start.members[1].certificate_file: tomorrow.pem is valid from ", "clock says ", "set the clock"}},
		"no constitution":     {`command.start.constitution_files=["nosuch.js"]`, []string{"command.start.constitution_files: open nosuch.js", "`concordat gov constitution` prints the default"}},
		"blank constitution":  {`command.start.constitution_files=["blank.js"]`, []string{"none of the constitution files has any text", "concordat gov constitution"}},
		"half a constitution": {`command.start.constitution_files=["cut.js"]`, []string{"command.start.constitution_files: nobody could govern by it: Failed to compile"}},
		"a third of one":      {`command.start.constitution_files=["lacking.js"]`, []string{"nobody could govern by it: Failed to find export 'resolve'"}},
		"constitution list":   {`command.start.constitution_files=[]`, []string{"command.start.constitution_files: at least one file", "concordat gov constitution"}},
		"threshold":           {"command.start.service_configuration.recovery_threshold=2", []string{"the recovery threshold (2) cannot be met", "lower it, or give more members"}},
		"join nowhere":        {"command.type=Join", []string{"command.join.target_rpc_address: missing", "name an RPC address of a node of the service"}},
		"join by name":        {joinConfig(`{"target_rpc_address":"n0"}`, "m_cert.pem"), []string{`command.join.target_rpc_address: "n0": want HOST:PORT`}},
		"join without cert":   {joinConfig(`{"target_rpc_address":"127.0.0.1:1"}`, "nosuch.pem"), []string{"command.service_certificate_file: open nosuch.pem", "copy the service's certificate there"}},
		"join with words":     {joinConfig(`{"target_rpc_address":"127.0.0.1:1"}`, "words.txt"), []string{"command.service_certificate_file: words.txt", "copy the service's certificate there"}},
		"recover":             {"command.type=Recover", []string{"command.recover.previous_service_identity_file: missing", "name the certificate of the service whose ledger is recovered"}},
		"dance":               {"command.type=Dance", []string{`command.type: "Dance": want one of Start, Join, Recover`}},
		"port taken":          {"network.rpc_interfaces.main.bind_address=" + taken.Addr().String(), []string{"network.rpc_interfaces.main: cannot listen on " + taken.Addr().String(), "address already in use", "choose another address, or stop"}},
		"peer port taken":     {"network.node_to_node_interface.bind_address=" + taken.Addr().String(), []string{"network.node_to_node_interface: cannot listen on", "choose another address, or stop"}},
		"foreign address":     {"network.rpc_interfaces.main.bind_address=192.0.2.1:8000", []string{"cannot listen on 192.0.2.1:8000", "choose another address"}},
		"no port":             {"network.rpc_interfaces.main.bind_address=127.0.0.1", []string{`network.rpc_interfaces.main.bind_address: "127.0.0.1": want HOST:PORT`}},
		"udp":                 {"network.rpc_interfaces.main.protocol=udp", []string{"udp is not served by this version", "set it to tcp"}},
		"PID file":            {"output_files.pid_file=words.txt", []string{"output_files.pid_file: words.txt exists and is no PID file", "name another file"}},
		"PID onto a folder":   {"output_files.pid_file=adir", []string{"output_files.pid_file: adir is a folder", "name a file"}},
		"PID in no folder":    {"output_files.pid_file=nosuch/pid", []string{"output_files.pid_file: nosuch/pid is not in a folder that exists", "make the folder"}},
		"cert onto a folder":  {"output_files.node_certificate_file=adir", []string{"output_files.node_certificate_file: adir is a folder", "name a file"}},
		"service in nowhere":  {"command.service_certificate_file=nosuch/s.pem", []string{"command.service_certificate_file: nosuch/s.pem is not in a folder"}},
		"unknown key":         {"ledger.chunk_sise=1MB", []string{"config.json: ledger.chunk_sise: unknown key (did you mean chunk_size?)"}},
		"unknown deep key":    {"network.rpc_interfaces.main.http_configuration.max_body=1MB", []string{"network.rpc_interfaces.main.http_configuration.max_body: unknown key"}},
		"wrong type":          {`ledger_signatures.tx_count="many"`, []string{"ledger_signatures.tx_count: want a whole number, not a text"}},
		"wrong unit":          {"ledger_signatures.delay=fast", []string{`ledger_signatures.delay: time "fast": want a number and us, ms, s, min or h`}},
		"list as object":      {"network.rpc_interfaces=[]", []string{"network.rpc_interfaces: want an object, not a list"}},
		"certificate for 0 d": {"node_certificate.initial_validity_days=0", []string{"node_certificate.initial_validity_days: 0: want 1 to 365"}},
		"certificate too old": {"command.start.initial_service_certificate_validity_days=9223372036854775807", []string{"initial_service_certificate_validity_days", "want 1 to 365"}},
		"subject":             {"node_certificate.subject_name=me", []string{`node_certificate.subject_name: subject name "me": want parts such as CN=NAME`}},
		"service subject":     {"command.start.service_subject_name=", []string{"command.start.service_subject_name: ", "want parts such as"}},
		"service data":        {"service_data_json_file=half.json", []string{"service_data_json_file: half.json is not valid JSON"}},
		"node data":           {"node_data_json_file=nosuch", []string{"node_data_json_file: open nosuch", "name a file"}},
	} {
		t.Run(name, func(t *testing.T) {
			before := listFiles(t, dir)
			_, errs, code := runConcordat(t, dir, "node", "--config", "config.json", "--set",
				tt.set)
			fixture.Equal(t, code, 1, "exit code")
			last := lastLine(errs)
			if !strings.HasPrefix(last, "concordat: ") || strings.Contains(errs, "node started") {
				t.Errorf("stderr: %s", errs)
			}
			for _, want := range tt.want {
				fixture.Contains(t, last, want)
			}
			fixture.Equal(t, listFiles(t, dir), before, "files before", "and after")
		})
	}
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// listFiles returns the names and sizes of the files in a folder.
func listFiles(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	fixture.Check(t, filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if info.IsDir() {
			fmt.Fprintln(&b, path)
			return nil
		}
		fmt.Fprintln(&b, path, info.Size())
		return nil
	}))
	return b.String()
}

// Files that are not a configuration.
func TestBrokenConfigurationFiles(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]string{
		"":                           "the configuration is empty",
		"{":                          "not valid JSON",
		"{\n\n\"network\": nonsense": "line 3, column 1",
		"[1]":                        "neither JSON nor YAML",
		"{}":                         "network: missing",
		"\x00\x01\x02":               "neither JSON nor YAML",
		goodConfig + "x":             "goes on after its closing brace",
		strings.Repeat("[", 100000):  "neither JSON nor YAML",
		`{"network":` + strings.Repeat(`{"a":`, 20000): "not valid JSON",
		strings.Repeat(" ", 5<<20):                     "over 4194304 bytes",
	} {
		writeFile(t, dir, "config.json", text)
		_, errs, code := runConcordat(t, dir, "node", "--config", "config.json")
		if code != 1 || !strings.Contains(errs, want) || len(errs) > 1000 {
			t.Errorf("%.40q: exit code %d, %.300q, want %q", text, code, errs, want)
		}
	}
}
