package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/nodeapi"
	"concordat/node/tools/cli/cmdutil"
)

type loginFlags struct {
	given  profile.Profile
	url    string
	remove bool
}

func (a *app) loginCmd() *cobra.Command {
	var f loginFlags
	c := &cobra.Command{
		Use:   "login [NAME]",
		Short: "Store a service and a member as a profile for all other commands",
		Long: "Checks that the service answers under its certificate and knows the member, and keeps the addresses and the paths of the\n" +
			"files, never a key. Other commands then take from this profile what their flags leave out.\n\n" +
			"Flags change the profile NAME, or make it. NAME alone switches to that profile, or adopts " + profile.FolderFile + " of\n" +
			"this folder if the name is new. Without NAME it lists the profiles.",
		Example: "  concordat login bank --url https://node0.example:8000 --service-cert ca_cert.pem --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat login bank\n  concordat login\n  concordat login bank --remove",
		Args: atMostOne("the name of a profile"),
		ValidArgsFunction: func(*cobra.Command, []string,
			string) (names []string, _ cobra.ShellCompDirective) {
			list, _ := a.ProfileStore().List() // a shell shows no error
			for _, p := range list {
				names = append(names, p.Name)
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(c *cobra.Command, args []string) error { return a.runLogin(c, &f, args) },
	}
	flags := c.Flags()
	flags.StringVar(&f.url, "url", "",
		"address of the service, or of several of its nodes, separated by commas (default: CONCORDAT_URL, or "+cmdutil.DefaultURL+")")
	flags.StringVar(&f.given.ServiceCert, "service-cert", "",
		"certificate of the service or of its authority (default: service_cert.pem)")
	flags.StringVar(&f.given.MemberCert, "member-cert", "", "certificate of the member")
	flags.StringVar(&f.given.MemberKey, "member-key", "", "private key of the member")
	flags.StringVar(&f.given.Signer, "signer", "",
		"instead of --member-key: program that signs with a key in a vault")
	flags.StringVar(&f.given.RecoveryKey, "recovery-key", "",
		"private encryption key of the member; the file may be absent until it is needed")
	flags.StringVar(&f.given.Memory, "memory", "", "folder of the member's follower")
	flags.BoolVar(&f.remove, "remove", false, "forget the profile; the files that it names stay")
	return c
}

// changesProfile reports whether a flag names a part of a profile.
func (f *loginFlags) changesProfile() bool {
	g := &f.given
	return cmp.Or(f.url, g.ServiceCert, g.MemberCert, g.MemberKey, g.Signer, g.RecoveryKey,
		g.Memory) != ""
}

func (a *app) runLogin(c *cobra.Command, f *loginFlags, args []string) error {
	switch {
	case len(args) == 0 && (f.changesProfile() || f.remove):
		return usage("want the name of a profile")
	case len(args) == 0:
		return a.listProfiles()
	case f.remove && f.changesProfile():
		return usage("--remove excludes all other flags")
	case f.given.MemberKey != "" && f.given.Signer != "":
		return usage("--member-key and --signer exclude each other: name one source of the key")
	}
	name := args[0]
	if err := profile.ValidateName(name); err != nil {
		return cmdutil.UsageError(err)
	}
	if f.remove {
		if err := a.ProfileStore().Remove(name); err != nil {
			return err
		}
		return a.listProfiles()
	}
	p, err := a.buildProfile(c, f, name)
	if err != nil {
		return err
	}
	p.Name = name
	if err := a.ProfileStore().Save(p); err != nil {
		return err
	}
	if other := a.HiddenBy(p); other != "" {
		a.Warn(fmt.Sprintf("%s comes first, so commands here use %s only with --profile %[2]s", other, name))
	}
	return a.print(p, func(w io.Writer) { writeProfile(w, p) })
}

// buildProfile returns the profile that a login makes the current one. A switch asks no service,
// which may be down.
func (a *app) buildProfile(c *cobra.Command, f *loginFlags, name string) (*profile.Profile, error) {
	p, err := a.ProfileStore().Load(name)
	isNew := errors.Is(err, profile.ErrUnknown)
	switch {
	case !isNew && (err != nil || !f.changesProfile()):
		return p, err
	case !f.changesProfile():
		return adoptFolderProfile(c, err)
	case isNew:
		p = &profile.Profile{
			URLs: splitURLs(cmp.Or(a.Env("CONCORDAT_URL"), cmdutil.DefaultURL)), ServiceCert: "service_cert.pem",
		}
	}
	f.applyTo(p)
	if err := p.Resolve("."); err != nil {
		return nil, err
	}
	return p, checkProfile(c, p)
}

// adoptFolderProfile returns the profile of the working folder, or the error unknown if it has
// none.
func adoptFolderProfile(c *cobra.Command, unknown error) (*profile.Profile, error) {
	p, err := profile.ReadFolder(".")
	switch {
	case err != nil:
		return nil, err
	case p == nil:
		return nil, fmt.Errorf("%w, and --url with --service-cert makes one", unknown)
	case p.Invitation != "" || len(p.URLs) == 0: // the service may not run yet
		return p, nil
	}
	return p, checkProfile(c, p)
}

// applyTo changes a profile. What belonged to a replaced member or key goes with it.
func (f *loginFlags) applyTo(p *profile.Profile) {
	g := &f.given
	if f.url != "" {
		p.URLs = splitURLs(f.url)
	}
	if g.MemberCert != "" {
		*p = profile.Profile{URLs: p.URLs, ServiceCert: p.ServiceCert, MemberCert: g.MemberCert}
	}
	if g.MemberKey != "" || g.Signer != "" {
		p.MemberKey, p.Signer = g.MemberKey, g.Signer
	}
	p.ServiceCert = cmp.Or(g.ServiceCert, p.ServiceCert)
	p.RecoveryKey, p.Memory = cmp.Or(g.RecoveryKey, p.RecoveryKey), cmp.Or(g.Memory, p.Memory)
}

func splitURLs(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// checkProfile checks that the key is the member's, and that the service answers and knows the
// member. It signs nothing, and runs no signer. A key that the user does not name may be offline.
func checkProfile(c *cobra.Command, p *profile.Profile) error {
	ctx, files := c.Context(), cmdutil.CredentialReader(c)
	flags := &cmdutil.ServiceFlags{URL: strings.Join(p.URLs, ","), Cert: p.ServiceCert, Credentials: files}
	var member *client.Member
	if p.MemberCert != "" {
		signer := cmdutil.SignerFlags{
			MemberCert: p.MemberCert, MemberKey: p.MemberKey, Program: p.Signer,
		}
		signer.ForgetAbsentKey(c)
		var err error
		if member, err = signer.LoadMember(flags); err != nil {
			return err
		}
	} else if cmp.Or(p.MemberKey, p.Signer, p.RecoveryKey, p.Memory) != "" {
		return usage("--member-cert is missing: name the certificate of the member")
	}
	service, err := flags.Connect()
	if err != nil {
		return err
	}
	defer service.Close()
	if member == nil {
		return service.GetJSON(ctx, nodeapi.NetworkPath, new(struct{}))
	}
	members, err := service.Members(ctx)
	if err != nil || slices.ContainsFunc(members, func(m client.MemberInfo) bool {
		return m.ID == member.ID
	}) {
		return err
	}
	return fmt.Errorf("the service has no member with the certificate %s: `concordat gov members` lists those it has", p.MemberCert)
}

func writeProfile(w io.Writer, p *profile.Profile) {
	fmt.Fprintf(w, "Commands now use the profile %s:\n", p.Name)
	for _, row := range [][2]string{
		{"url", strings.Join(p.URLs, ",")}, {"service-cert", p.ServiceCert},
		{"member-cert", p.MemberCert}, {"member-key", p.MemberKey}, {"signer", p.Signer},
		{"recovery-key", p.RecoveryKey}, {"memory", p.Memory},
	} {
		if row[1] != "" {
			fmt.Fprintf(w, "  --%-12s %s\n", row[0], escape.Line(row[1]))
		}
	}
}

func (a *app) listProfiles() error {
	list, errList := a.ProfileStore().List()
	current, errCurrent := a.ProfileStore().CurrentName()
	if err := cmp.Or(errList, errCurrent); err != nil {
		return err
	}
	return a.print(map[string]any{"current": current, "profiles": list}, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "There are no profiles.")
			return
		}
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, "CURRENT\tNAME\tURL\tMEMBER")
		for _, p := range list {
			mark := ""
			if p.Name == current {
				mark = "*"
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", mark, p.Name, escape.Line(strings.Join(p.URLs, ",")), escape.Line(p.MemberCert))
		}
		_ = t.Flush() // w keeps the error
	})
}
