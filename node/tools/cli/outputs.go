// outputs.go lists the flags and arguments that name a path to write, and passes them to the guard
// before the command runs. A test demands that every flag and argument with a path is either here,
// or known to be only read.

package cli

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/node/host/config"
	"concordat/node/tools/audit/auditreport"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/gov"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/shared/outguard"
)

// outputPath is a flag or an argument that names a file or folder to write.
type outputPath struct {
	// command is the path of the command without the program's name. It is "" for a flag that has
	// this meaning in all commands.
	command string
	// name is a flag with its dashes, or the argument's word in the command's usage.
	name string
	// earlier matches the beginning of a result of this output: see outguard.Output.
	earlier string
	// files returns the files that the command writes. If it is nil, that is the path itself.
	files func(path string) []string
	// keepsCertificate is set if the command keeps a certificate in that file current.
	keepsCertificate bool
}

// The beginnings of results that can quote a certificate, or lie in a folder of inputs.
const (
	preparedRequest = `^\{\s*"type":.*\s*"path":`
	proofOrReceipt  = `^\{"version":"concordat-proof/|` +
		`^\{[\s\S]*("leaf_components"\s*:\s*\{|"leaf"\s*:\s*"[0-9a-f]{64}")`
	disclosedRows = `^\{"(view|seqno)":|^\x{feff}?view,seqno,`
)

// outputPaths has the entries of single commands first, because the first match counts.
var outputPaths = []outputPath{
	{command: "app new", name: "NAME"},
	{command: "app update", name: "DIR"},
	{command: "attest verify", name: "--pin", earlier: `"service_certificate"`},
	ledgerCopy("backup restore", "DIR"),
	ledgerCopy("backup run", "PLACE"),
	{command: "disclosure fetch", name: "--out", earlier: disclosedRows},
	{command: "disclosure fetch", name: "DIR"},
	{command: "disclosure prove", name: "--out", earlier: `^\{\s*"version":\s*"concordat-disclosed-row/`},
	{command: "disclosure verify", name: "--out", earlier: disclosedRows},
	{command: "encrypt-key", name: "COPY"},
	ledgerCopy("follow", "--into"),
	{command: "gov follower-key", name: "--follower-key", earlier: gov.AnyPrivateKey},
	{command: "image disk", name: "FILE"},
	{command: "model pack", name: "PACKED"},
	{command: "proxy", name: "--proofs"},
	{command: "upgrade config", name: "FILE", files: withSuffix(".before")},

	{name: "--add-to", earlier: `^\{[\s\S]*"actions"\s*:`},
	{name: "--cache"},
	{name: "--dir"},
	{name: "--export"},
	{name: "--extract"},
	{name: "--feed", earlier: `^\{"id":"\d`},
	{name: "--out"},
	{name: "--prepare", earlier: preparedRequest},
	{name: "--proof"},
	{name: "--report", earlier: `^\{|id="report"`, files: reportFiles},
	{name: "--root"},
	{name: "--save-claims", earlier: `^\{[\s\S]*"concordat-inference/`},
	{name: "--save-receipt", earlier: proofOrReceipt},
	{name: "--staging"},
	{name: "--workspace"},
}

// ledgerCopy is a folder with a copy of a ledger, and with the certificate that belongs to that.
func ledgerCopy(command, name string) outputPath {
	return outputPath{
		command: command, name: name, keepsCertificate: true,
		files: func(dir string) []string {
			return []string{dir, filepath.Join(dir, "service_cert.pem")}
		},
	}
}

func withSuffix(suffix string) func(string) []string {
	return func(path string) []string { return []string{path + suffix} }
}

func reportFiles(name string) []string {
	page, data := auditreport.Paths(name)
	return []string{page, data}
}

// findOutputPath returns the entry for a flag or an argument of a command, nil if it is only read.
func findOutputPath(c *cobra.Command, name string) *outputPath {
	i := slices.IndexFunc(outputPaths, func(o outputPath) bool {
		return o.name == name && (o.command == "" || o.command == pathBelowRoot(c))
	})
	if i < 0 {
		return nil
	}
	return &outputPaths[i]
}

func pathBelowRoot(c *cobra.Command) string {
	return strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" ")
}

// guardOutputs refuses a command line whose output would destroy a file. It needs the profile.
func (a *app) guardOutputs(c *cobra.Command, args []string) error {
	var outputs []outguard.Output
	var inputs []string
	for _, p := range slices.Concat(flagPaths(c), argumentPaths(c, args)) {
		if o := findOutputPath(c, p.name); o != nil {
			outputs = append(outputs, o.expand(p.path)...)
		} else {
			inputs = append(inputs, p.path)
		}
	}
	return cmp.Or(a.GuardInputs(append(inputs, profilePaths(c)...)...), a.GuardOutputs(outputs...))
}

func (o *outputPath) expand(path string) (outputs []outguard.Output) {
	files := []string{path}
	if o.files != nil {
		files = o.files(path)
	}
	for _, file := range files {
		outputs = append(outputs, outguard.Output{
			Path: file, Source: o.name, Earlier: o.earlier,
			IsCertificate: o.keepsCertificate, IsKeptCurrent: o.keepsCertificate,
		})
	}
	return outputs
}

// namedPath is the value of a flag or an argument, with the name that outputPath would have.
type namedPath struct{ name, path string }

// pathPlaceholders are those placeholders of flags that stand for a path.
const pathPlaceholders = "DIR FILE PATH PLACE PROGRAM"

// flagPaths returns the paths in a command's flags, also defaults and those from the profile.
func flagPaths(c *cobra.Command) (paths []namedPath) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		for _, value := range flagValues(f) {
			switch file, isFile := strings.CutPrefix(value, "@"); {
			case f.Name == "data" && isFile:
				value = file
			case placeholderOf(f) == "PROGRAM":
				found, _ := exec.LookPath(value) // the command reports one that is missing
				value = cmp.Or(found, value)
			case !hasWord(pathPlaceholders, placeholderOf(f)):
				continue
			}
			if value != "" && value != "-" {
				paths = append(paths, namedPath{"--" + f.Name, value})
			}
		}
	})
	return paths
}

func flagValues(f *pflag.Flag) []string {
	if list, ok := f.Value.(interface{ GetSlice() []string }); ok {
		return list.GetSlice()
	}
	return []string{f.Value.String()}
}

// textArguments are the words in usages that stand for no path.
const textArguments = "ADDRESS PATH PROPOSAL_ID TRANSACTION_ID URL"

var argumentWord = regexp.MustCompile(`[A-Z][A-Z_]+`)

// argumentPaths returns the paths among a command's arguments. If the usage has optional or
// repeated ones the names may be shifted, but no such command has an argument that is an output.
func argumentPaths(c *cobra.Command, args []string) (paths []namedPath) {
	words := argumentWord.FindAllString(c.Use, -1)
	for i, arg := range args {
		if len(words) == 0 {
			break
		}
		if word := words[min(i, len(words)-1)]; !hasWord(textArguments, word) && arg != "-" {
			paths = append(paths, namedPath{word, arg})
		}
	}
	return paths
}

// profilePaths returns what a command reads because of its profile, beside the values of flags.
func profilePaths(c *cobra.Command) []string {
	p := cmdutil.ActiveProfile(c)
	if p == nil {
		return nil
	}
	paths := []string{p.File(), p.NodesFile(), p.Invitation, p.Memory}
	if p.MemberCert != "" {
		paths = append(paths, filepath.Join(filepath.Dir(p.MemberCert), founding.NodeDir))
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// guardNodeOutputs does the same for the files that a node's configuration names. The node itself
// protects other files from its PID file.
func (a *app) guardNodeOutputs(c *config.Node) error {
	files := c.Output
	outputs := []outguard.Output{
		{Path: files.NodeCert, Source: "output_files.node_certificate_file", IsCertificate: true},
		{Path: files.NodeAddress, Source: "output_files.node_to_node_address_file"},
		{Path: files.RPCAddresses, Source: "output_files.rpc_addresses_file"},
		{Path: files.Proposal, Source: "output_files.join_proposal_file"},
	}
	var inputs []string
	for key, path := range c.Paths() {
		if key == "command.service_certificate_file" && hasWord("Start Recover", c.Command.Type) {
			outputs = append(outputs,
				outguard.Output{Path: path, Source: key, IsCertificate: true, IsKeptCurrent: true})
		} else if info, err := os.Stat(path); err == nil && !info.IsDir() &&
			!strings.HasPrefix(key, "output_files.") {
			inputs = append(inputs, path)
		}
	}
	if err := a.GuardInputs(inputs...); err != nil {
		return err
	}
	isListed := map[string]bool{"": true} // a configuration may discard several in one file
	for _, o := range outputs {
		if isListed[o.Path] {
			continue
		}
		isListed[o.Path] = true
		if err := a.GuardOutputs(o); err != nil {
			return err
		}
	}
	return nil
}
