package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// onlyRead has the flags and arguments whose files no command replaces, or that name no file.
const onlyRead = `--against --anchors --app --archive --backup --ballot --cert --claims-file
	--constitution-dir --js-app-bundle --jwt-issuer
	--collateral --config --constitution --enclave --env-file --evidence --file --finish --firmware
	--floor --follower --follower-key --inputs --issuer-cert --issuer-key --issuer-signer --key
	--keyring --known --ledger --ledger-secret --like --listen-cert --listen-clients --listen-key
	--listen-token --losses-in --member-cert
	--member-key --memory --models --new-keys --operator-cert --operator-key --passphrase-file
	--pin --program --reader-key --receipt --recovery-key --repair-from --roots --s3-ca --s3-keys
	--seal-key --secret-dir --service-cert --share --signature --signer --snapshot --snapshots
	--source --token-file --webhook-secret`

// readArguments has the same for arguments, since their words say less than those of flags.
var readArguments = map[string]string{
	"app deploy": "DIR", "app digest": "DIR", "app proposal": "DIR", "app test": "DIR",
	"backup restore": "PLACE", "backup retire": "PLACE", "backup serve": "PLACE",
	"backup verify": "PLACE", "dev": "APP_DIR", "disclosure prove": "DIR",
	"disclosure verify": "DIR FILE", "enclave lint": "FILE", "enclave stop": "PID_FILE",
	"encrypt-key": "KEY", "explore": "LEDGER", "follow": "SOURCE", "follow acknowledge": "DIR",
	"follow status": "DIR", "gov admit": "CARD", "gov draft": "ACTION NAME VALUE",
	"gov constitution": "FILE",
	"gov expel":        "NAME", "gov follower-key": "CERT", "gov propose": "FILE",
	"gov record": "CARD NAME OPERATOR_CERT", "gov report-keyring": "DIR", "gov upgrade": "PROGRAM",
	"image check": "IMAGE QEMU ARGUMENT", "image run": "IMAGE DISK QEMU ARGUMENT",
	"init member": "NAME", "init service": "CARD", "join": "INVITATION", "ledger show": "DIR",
	"ledger verify": "DIR", "login": "NAME", "model inspect": "MODEL", "model pack": "MODEL",
	"model propose": "FILE", "model replay": "MODEL REQUEST ANSWER", "model run": "MODEL REQUEST",
	"model upload": "FILE", "node": "FILE", "node oppose": "NAME", "receipt anchors": "FILE",
	"receipt verify": "FILE", "recover approve": "BACKUP", "recover plan": "DIR",
	"recover rehearse": "DIR", "recover start": "BACKUP NODE_COMMAND", "register": "FILE",
	"roots compare": "DIR ROOT_FILE", "roots verify": "PROOF_FILE", "snapshot verify": "FILE",
	"up": "DIR NODE_COMMAND", "upgrade plan": "PROGRAM", "attest check": "FORMAT FILE",
	"systemd install": "FILE",
}

var saysThatItWrites = regexp.MustCompile(`^(write|append|add|save)\b|\bto write\b|\bis written\b|\bnew (file|folder|private key)`)

// unguardedPaths returns the flags and arguments of a command that may write, and have no guard.
func unguardedPaths(c *cobra.Command) (names []string) {
	check := func(f *pflag.Flag) {
		name, placeholder := "--"+f.Name, placeholderOf(f)
		isPath := hasWord(pathPlaceholders, placeholder)
		isRead := hasWord(onlyRead, name) || cmdutil.IsActionArgument(f)
		if findOutputPath(c, name) == nil && (placeholder == unknownPlaceholder ||
			isPath && (!isRead || saysThatItWrites.MatchString(f.Usage))) {
			names = append(names, name)
		}
	}
	c.LocalFlags().VisitAll(check)
	c.InheritedFlags().VisitAll(check)
	for _, word := range argumentWord.FindAllString(c.Use, -1) {
		if findOutputPath(c, word) == nil &&
			!hasWord(textArguments+" "+readArguments[pathBelowRoot(c)], word) {
			names = append(names, word)
		}
	}
	return names
}

func TestEveryPathIsGuardedOrOnlyRead(t *testing.T) {
	visitCommands(Commands(), func(c *cobra.Command) {
		for _, name := range unguardedPaths(c) {
			t.Errorf("%s %s: add it to outputPaths, or here if it is only read", c.CommandPath(), name)
		}
		if c.HasParent() && (c.PersistentPreRunE != nil || c.PersistentPreRun != nil) {
			t.Errorf("%s hides the root's PersistentPreRunE, and so the guard", c.CommandPath())
		}
	})
}

func TestAnUnguardedPathIsFound(t *testing.T) {
	c := &cobra.Command{Use: "dump FILE"}
	Commands().AddCommand(c)
	c.Flags().String("into", "", "a folder")
	c.Flags().String("log-file", "", "a log")
	c.Flags().String("receipt", "", "write the receipt to this file")
	c.Flags().String("key", "", "the caller's key")
	fixture.SlicesEqual(t, unguardedPaths(c), []string{"--into", "--log-file", "--receipt", "FILE"})
}

// lineWithOutput returns a command line that has a path for one output, and made-up arguments.
func lineWithOutput(c *cobra.Command, name, path string) (line []string) {
	var args []string
	for _, word := range argumentWord.FindAllString(c.Use, -1) {
		if args = append(args, "missing"); word == name {
			args[len(args)-1] = path
		}
	}
	for len(args) > 0 && c.ValidateArgs(args) != nil {
		args = args[1:]
	}
	if strings.HasPrefix(name, "--") {
		args = append(args, name, path)
	}
	return append(strings.Fields(pathBelowRoot(c)), args...)
}

func TestEveryOutputRefusesAKey(t *testing.T) {
	t.Chdir(t.TempDir())
	key := "\xfe\xed\xfe\xed, a Java keystore" // no command takes it for its own earlier result
	used := map[*outputPath]bool{}
	visitCommands(Commands(), func(c *cobra.Command) {
		for i := range outputPaths {
			o := &outputPaths[i]
			flag := c.Flag(strings.TrimPrefix(o.name, "--"))
			isOwn := o.command != "" || flag != nil && !cmdutil.IsActionArgument(flag)
			if findOutputPath(c, o.name) != o || !isOwn {
				continue
			}
			used[o] = true
			for _, output := range o.expand("target") {
				fixture.Check(t, os.RemoveAll("target"))
				fixture.Check(t, os.MkdirAll(filepath.Dir(output.Path), 0o755))
				fixture.Write(t, output.Path, key)
				runCLI(t, lineWithOutput(c, o.name, "target")...).Exits(exitUsage).PrintsStderr(
					output.Path + " holds a private key. Nothing was sent or changed. Give " + o.name)
				fixture.Equal(t, string(fixture.File(t, output.Path)), key)
				fixture.Check(t, os.Remove(output.Path))
			}
		}
	})
	for i, o := range outputPaths {
		fixture.Equal(t, used[&outputPaths[i]], true, "a command has", o.command, o.name)
	}
}

func TestNoOutputReplacesAnInput(t *testing.T) {
	t.Chdir(t.TempDir())
	runCLI(t, "init", "member", "alice").Exits(exitOK)
	runCLI(t, "app", "new", "notes").Exits(exitOK)
	runCLI(t, "init", "service", "alice.card", "--address", "127.0.0.1:1").Exits(exitOK)
	for _, name := range []string{"body.json", "claims.json", "rules.js", "answer.json", "doc"} {
		fixture.Write(t, name, "{}")
	}
	fixture.Check(t, os.Symlink("doc", "doc.cose"))
	fixture.Check(t, os.MkdirAll("workspace/sandbox_common/app", 0o755))
	fixture.Write(t, "tls.json", `{"leaf": "…", "key": "-----BEGIN PRIVATE KEY-----"}`)
	const node = "node --config node/config.json --set "
	const reads, inFolder = "is a file that this command reads", "belongs to the folder"
	for line, want := range map[string]string{
		"call /app/x -d @body.json --save-receipt body.json":                                reads,
		"call /app/x --save-receipt concordat.profile.json":                                 reads,
		"call /app/x --save-receipt node/config.json":                                       inFolder,
		"gov propose body.json --prepare ./body.json":                                       reads,
		"gov vote 12345678 --ballot rules.js --prepare rules.js":                            reads,
		"gov admit alice.card --prepare alice.card":                                         reads,
		"gov new set_constitution --file rules.js --add-to rules.js":                        reads,
		"gov new set_js_app --app notes --prepare notes/app.json":                           inFolder,
		"gov follower-key --follower-key member_privk.pem":                                  reads,
		"app deploy notes --prepare notes/app.json":                                         inFolder,
		"model replay m.onnx claims.json answer.json":                                       reads,
		"model replay m.onnx body.json answer.json --save-receipt claims.json":              "is also the file of",
		"call /app/x --save-receipt tls.json":                                               "holds a private key",
		node + "output_files.node_certificate_file=node/members/alice/member_cert.pem":      reads,
		node + "command.service_certificate_file=member_privk.pem --set command.type=Start": "holds a private key",
		"register doc":                                            reads,
		"register doc --out issuer_privk.pem":                     reads,
		"dev workspace/sandbox_common/app":                        "would be emptied",
		node + "output_files.rpc_addresses_file=member_privk.pem": "holds a private key",
	} {
		runCLI(t, strings.Fields(line)...).Exits(exitUsage).PrintsStderr(want, "Nothing was sent or changed")
	}
	fixture.Equal(t, fileExists("issuer_privk.pem"), false)
}

func TestAnEarlierResultMayBeReplaced(t *testing.T) {
	t.Chdir(t.TempDir())
	runCLI(t, "keygen", "--name", "member").Exits(exitOK)
	runCLI(t, "app", "new", "notes").Exits(exitOK)
	deploy := []string{"gov", "new", "set_js_app", "--app", "notes"}
	for range 2 {
		runCLI(t, append(slices.Clone(deploy), "--member-cert", "member_cert.pem",
			"--prepare", "notes/request.json")...).Exits(exitOK)
		runCLI(t, append(slices.Clone(deploy), "--add-to", "notes/proposal.json")...).Exits(exitOK)
	}
}

func TestAPinMayLieInItsApp(t *testing.T) {
	t.Chdir(t.TempDir())
	fixture.Write(t, "pin.json", `{"service_certificate": ""}`)
	got := runCLI(t, "attest", "verify", "https://127.0.0.1:1", "--app", ".", "--pin", "pin.json")
	fixture.Equal(t, strings.Contains(got.Errs, "Nothing was sent"), false, got)
}

// The certificate in a copy's folder may be the one that the command trusts.
func TestACopyKeepsItsCertificateCurrent(t *testing.T) {
	t.Chdir(t.TempDir())
	_, cert := receiptWithClaims(t, "")
	fixture.Write(t, "service_cert.pem", "subject=CN = CCF Service\n"+string(cert))
	restore := []string{"backup", "restore", "missing", "."}
	fixture.Equal(t, strings.Contains(runCLI(t, restore...).Errs, "Nothing was sent"), false)
	fixture.Write(t, "service_cert.pem", string(cert)+string(fixture.Must(pki.Key(t).PEM())(t)))
	runCLI(t, restore...).Exits(exitUsage).PrintsStderr("holds a private key")
}
