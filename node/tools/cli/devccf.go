// devccf.go lets dev stand in for CCF's sandbox.sh: its flags, and a team's own constitution.

package cli

import (
	"encoding/json"
	"strings"

	"github.com/spf13/pflag"

	"concordat/governance/constitution"
	"concordat/node/tools/develop/sandbox"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/shared/outguard"
)

// sandboxAliases are the flags of sandbox.sh that are other names for flags of dev.
var sandboxAliases = []struct{ name, own string }{
	{"initial-member-count", "members"},
	{"initial-user-count", "users"},
	{"constitution-dir", "constitution"},
}

func (f *devFlags) addSandboxFlags(flags *pflag.FlagSet) {
	flags.String("js-app-bundle", "", "the same as APP_DIR")
	flags.Int("initial-member-count", 1, "the same as --members")
	flags.Int("initial-user-count", 1, "the same as --users")
	flags.StringP("constitution-dir", "c", "", "the same as --constitution")
	flags.BoolVar(&f.http2, "http2", false, "serve HTTP/2")
	flags.StringArrayVar(&f.issuers, "jwt-issuer", nil,
		"JSON with the arguments of set_jwt_issuer, for a new service; may be repeated")
	flags.BoolVar(&f.acceptAll, "accept-all", false, "accept each valid proposal at once, without votes")
}

// hasSandboxFlag reports whether the command line has one of those flags.
func hasSandboxFlag(flags *pflag.FlagSet) (found bool) {
	own := pflag.NewFlagSet("sandbox.sh", pflag.ContinueOnError)
	new(devFlags).addSandboxFlags(own)
	own.VisitAll(func(f *pflag.Flag) { found = found || flags.Changed(f.Name) })
	return found
}

// applySandboxFlags sets the flags of dev that the aliases stand for, and returns its arguments.
func applySandboxFlags(flags *pflag.FlagSet, args []string) ([]string, error) {
	for _, alias := range sandboxAliases {
		if !flags.Changed(alias.name) {
			continue
		}
		if flags.Changed(alias.own) {
			return nil, usage("--%s is another name for --%s: give one of them", alias.name, alias.own)
		}
		if err := flags.Set(alias.own, flags.Lookup(alias.name).Value.String()); err != nil {
			return nil, err
		}
	}
	switch dir := flags.Lookup("js-app-bundle").Value.String(); {
	case dir == "":
		return args, nil
	case len(args) > 0:
		return nil, usage("--js-app-bundle is another way to name APP_DIR: give one of them")
	default:
		return []string{dir}, nil
	}
}

func (f *devFlags) hasOwnConstitution() bool { return strings.Join(f.constitution, "") != "" }

// readFounding returns the options that only a new service needs: its constitution, which is the
// named one or the default, and its token issuers.
func (a *app) readFounding(f *devFlags) (o sandbox.Options, err error) {
	if f.resume {
		return o, nil
	}
	files := append(constitution.Files(), constitution.Virtual())
	if f.hasOwnConstitution() {
		if files, err = a.ReadConstitution(f.constitution...); err != nil {
			return o, err
		}
	}
	whole, err := a.CompleteConstitution(files, constitutions.Options{AcceptAll: f.acceptAll})
	if err != nil {
		return o, err
	}
	o.Constitution, o.Completed, o.AcceptsAll = textsOf(files), whole.Text, f.acceptAll
	if o.Issuers, err = a.readIssuers(f.issuers); err != nil {
		return o, err
	}
	o.Kept = sandbox.EntriesWith(f.workspace, f.issuers)
	return o, a.guardWorkspace(f.workspace, o.Kept)
}

func textsOf(files []constitution.File) (texts []string) {
	for _, file := range files {
		texts = append(texts, file.Text)
	}
	return texts
}

// guardWorkspace refuses to replace an earlier sandbox that has the app, or another input, in it.
func (a *app) guardWorkspace(workspace string, kept []string) error {
	emptied := []string{workspace}
	if len(kept) > 0 {
		emptied = sandbox.OwnFolders(workspace)
	}
	for _, path := range emptied {
		if err := a.GuardEmptied(outguard.Output{Path: path, Source: "--workspace"}); err != nil {
			return err
		}
	}
	return nil
}

// readIssuers returns the arguments of set_jwt_issuer in files. Like sandbox.sh it ignores their
// other members, in which projects keep their test tokens.
func (a *app) readIssuers(files []string) (issuers []map[string]any, err error) {
	for _, name := range files {
		text, err := a.ReadJSON(name)
		if err != nil {
			return nil, err
		}
		var given map[string]any
		if json.Unmarshal(text, &given) != nil || given["issuer"] == nil {
			return nil, usage(`--jwt-issuer %s: want a JSON object with "issuer" and "jwks"`, name)
		}
		args := map[string]any{"key_filter": "all"} // constitutions for CCF 5 and before demand it
		for _, field := range strings.Fields("issuer jwks auto_refresh ca_cert_bundle_name key_filter key_policy") {
			if given[field] != nil {
				args[field] = given[field]
			}
		}
		issuers = append(issuers, args)
	}
	return issuers, nil
}
