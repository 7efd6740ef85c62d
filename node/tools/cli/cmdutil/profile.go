// profile.go gives the flags of a command their values from a profile. It is the one place that
// decides which profile counts, and which of its parts.

package cmdutil

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/client/profile"
)

// Annotations of the flag --profile. Each has a list.
const (
	otherCertsAnnotation = "other-certs" // see UseProfile
	signsWithAnnotation  = "signs-with"  // see SignOnlyWith
)

// UseProfile lets a profile fill in those of the command's flags that the user leaves out:
// --service-cert and, if the command has --url, that and the member's flags. otherCerts are further
// files in which the command looks for the service's certificate by default.
func UseProfile(c *cobra.Command, otherCerts ...string) {
	if c.Flags().Lookup("profile") == nil {
		c.Flags().String("profile", "",
			"name of a profile of concordat login, or none; the default is CONCORDAT_PROFILE, this folder's profile, or the current one")
	}
	_ = c.Flags().SetAnnotation("profile", otherCertsAnnotation, otherCerts) // the flag exists
}

// SignOnlyWith is for a command that only prints unless it is told to sign. It gets the profile's
// member only with one of these flags, or with --output id. Call it after UseProfile.
func SignOnlyWith(c *cobra.Command, flags ...string) {
	_ = c.Flags().SetAnnotation("profile", signsWithAnnotation, flags) // the flag exists
}

// profileKey is the key of the active profile in a command's context.
type profileKey struct{}

// ActiveProfile returns the profile that a running command uses, or nil. Its paths are absolute.
// Only commands with UseProfile or ServiceFlags use one.
func ActiveProfile(c *cobra.Command) *profile.Profile {
	p, _ := c.Context().Value(profileKey{}).(*profile.Profile)
	return p
}

// ProfileStore returns the folder in which `concordat login` keeps this user's profiles.
func (a *App) ProfileStore() profile.Store { return profile.UserStore(a.Env) }

// ApplyProfile fills in the flags of a command that is about to run.
func (a *App) ApplyProfile(c *cobra.Command) error {
	if c.Flag("profile") == nil {
		return nil
	}
	line := commandLine{a, c}
	p, err := line.chooseProfile()
	if p == nil || err != nil {
		return err
	}
	a.fillFromProfile(c, p)
	return nil
}

// ReplaceProfile is for a command that has just written the profile with which it goes on.
func (a *App) ReplaceProfile(c *cobra.Command, p *profile.Profile) {
	for _, name := range []string{"member-key", "signer", "recovery-key", "memory"} {
		if f := c.Flag(name); f != nil && !f.Changed {
			_ = f.Value.Set(f.DefValue) // takes any text
		}
	}
	a.fillFromProfile(c, p)
}

func (a *App) fillFromProfile(c *cobra.Command, p *profile.Profile) {
	line := commandLine{a, c}
	c.SetContext(context.WithValue(c.Context(), profileKey{}, p))
	if c.HasParent() { // a group such as `gov new` owns the flags of its commands
		c.Parent().SetContext(c.Context())
	}
	line.fill("service-cert", p.ServiceCert)
	if c.Flag("url") != nil {
		line.fillURLs(p)
		a.ApplyMember(c, p)
	}
}

// ApplyMember fills in the flags of the member. If the command then has a key, it says which
// profile that is used with.
func (a *App) ApplyMember(c *cobra.Command, p *profile.Profile) {
	l := commandLine{a, c}
	if c.Flag("member-cert") == nil || !l.wantsMember() {
		return
	}
	l.fillMember(p)
	if cmp.Or(l.value("member-key"), l.value("signer"), l.value("recovery-key")) != "" {
		l.tell("using the profile %s, for %s", cmp.Or(p.Name, profile.FolderFile),
			cmp.Or(l.value("url"), strings.Join(p.URLs, ",")))
	}
}

// fillMember leaves out what the profile has in the place of a flag that the user gave, and
// everything if that is the certificate of somebody else.
func (l commandLine) fillMember(p *profile.Profile) {
	// Without a flag --key beside it, --cert is an argument of an action such as set_user.
	if l.cmd.Flag("key") != nil && l.given("cert", "key") ||
		l.given("member-cert") && !haveSameContent(l.value("member-cert"), p.MemberCert) {
		return
	}
	l.fill("member-cert", p.MemberCert)
	l.fill("memory", p.Memory)
	if !l.given("share") {
		l.fill("recovery-key", p.RecoveryKey)
	}
	if !l.given("member-cert", "member-key", "signer", "prepare", "finish") {
		l.fill("member-key", p.MemberKey)
		l.fill("signer", p.Signer)
	}
}

// commandLine is a parsed command with its environment.
type commandLine struct {
	app *App
	cmd *cobra.Command
}

// flagVariables are the variables that stand for flags.
var flagVariables = map[string]string{"url": "CONCORDAT_URL", "memory": "CONCORDAT_MEMORY"}

// given reports whether the user set one of some flags, or its variable.
func (l commandLine) given(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		variable, has := flagVariables[name]
		return l.cmd.Flags().Changed(name) || has && l.app.Env(variable) != ""
	})
}

// value returns the value of a flag that takes one text, "" if the command has no such flag.
func (l commandLine) value(name string) string {
	if f := l.cmd.Flag(name); f != nil && f.Value.Type() == "string" {
		return f.Value.String()
	}
	return ""
}

// fill sets a flag that takes one text, unless the user did.
func (l commandLine) fill(name, value string) {
	f := l.cmd.Flag(name)
	if f != nil && f.Value.Type() == "string" && value != "" && !l.given(name) {
		_ = f.Value.Set(value) // takes any text
	}
}

// tell prints a remark for a person at a terminal.
func (l commandLine) tell(format string, args ...any) {
	if _, ok := terminalFD(l.app.Err); ok {
		fmt.Fprintf(l.app.Err, "concordat: %s\n", escape.Line(fmt.Sprintf(format, args...)))
	}
}

func (l commandLine) wantsMember() bool {
	flags := l.cmd.Flag("profile").Annotations[signsWithAnnotation]
	return flags == nil || l.app.Output == "id" || slices.ContainsFunc(flags, func(name string) bool {
		return l.given(name) && l.cmd.Flag(name).Value.String() != "false"
	})
}

// chooseProfile returns the profile that counts, or nil. One that the user did not name gives way
// to signs of another service, so that its key signs nothing for that service, and a request that
// is meant for that service does not go to the profile's.
func (l commandLine) chooseProfile() (*profile.Profile, error) {
	store := l.app.ProfileStore()
	if name := cmp.Or(l.value("profile"), l.app.Env("CONCORDAT_PROFILE")); name == profile.None {
		return nil, nil
	} else if name != "" {
		return store.Load(name)
	}
	switch p, err := profile.ReadFolder("."); {
	case err != nil:
		return nil, err
	case p == nil || givesWayToLogin(store, p):
		return l.currentProfile(store)
	// A certificate alone is that of the same service after a recovery.
	case l.given("url") && l.given("service-cert") && l.otherCert(p) != "":
		return nil, nil
	default:
		err := store.CheckFolder(".", p)
		// The folder may be an operator's, with a memory that fits an older copy of the ledger.
		if l.cmd.Flag("memory") != nil &&
			l.given("member-key", "signer", "prepare", "finish", "recovery-key", "share") {
			p.Memory = ""
		}
		return p, err
	}
}

// givesWayToLogin reports whether a folder's profile has no service yet, and its member has logged
// in to one.
func givesWayToLogin(store profile.Store, p *profile.Profile) bool {
	if len(p.URLs) > 0 {
		return false
	}
	name, _ := store.CurrentName() // no profile loads without a name
	current, err := store.Load(name)
	return err == nil && len(current.URLs) > 0 && haveSameContent(current.MemberCert, p.MemberCert)
}

// HiddenBy names what commands here use in the place of the current profile, "" if they use that.
func (a *App) HiddenBy(current *profile.Profile) string {
	if name := a.Env("CONCORDAT_PROFILE"); name == current.Name {
		return ""
	} else if name != "" {
		return "CONCORDAT_PROFILE"
	}
	p, err := profile.ReadFolder(".")
	if err == nil && (p == nil || p.ActsLike(current) || givesWayToLogin(a.ProfileStore(), p)) {
		return ""
	}
	return profile.FolderFile + " of this folder"
}

func (l commandLine) currentProfile(store profile.Store) (*profile.Profile, error) {
	name, err := store.CurrentName()
	if name == "" || err != nil {
		return nil, err
	}
	p, err := store.Load(name)
	if err != nil {
		return nil, err
	}
	if other := l.otherCert(p); other != "" {
		l.tell("not using the profile %s, since %s is not its certificate; --profile %[1]s uses it",
			name, other)
		return nil, nil
	}
	return p, nil
}

// otherCert returns the file that the command would trust without a profile, unless that is the
// profile's certificate. The default file beside the profile's authority is of the same service.
func (l commandLine) otherCert(p *profile.Profile) string {
	file := l.value("service-cert")
	if !l.given("service-cert") {
		files := append([]string{file}, l.cmd.Flag("profile").Annotations[otherCertsAnnotation]...)
		i := slices.IndexFunc(files, func(name string) bool {
			_, err := os.Stat(name)
			return err == nil
		})
		if i < 0 || isSameFile(filepath.Dir(files[i]), filepath.Dir(p.ServiceCert)) &&
			filepath.Base(p.ServiceCert) == "ca_cert.pem" {
			return ""
		}
		file = files[i]
	}
	if haveSameContent(file, p.ServiceCert) {
		return ""
	}
	return file
}

func isSameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}

// haveSameContent reports whether two names are of one certificate. It reads no pipe, which the
// command could not read again.
func haveSameContent(a, b string) bool {
	read := func(name string) []byte {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return nil
		}
		text, _ := textfile.ReadBounded(name, maxInputBytes) // the command reports what it needs
		return text
	}
	text := read(a)
	return len(text) > 0 && bytes.Equal(text, read(b))
}
