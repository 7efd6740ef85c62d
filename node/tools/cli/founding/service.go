package founding

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/constitution"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/attest/virtual"
	"concordat/node/serve/endpoints/native"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/govern/founding"
)

type serviceFlags struct {
	founding.AddressRequest
	threshold      int
	platform       string
	constitution   []string
	builtin, curve string
	closed, isCCF  bool
	isPostQuantum  bool
	code           founding.Code
}

func (a app) serviceCmd(offered native.Builtins) *cobra.Command {
	var f serviceFlags
	c := &cobra.Command{
		Use:   "service CARD...",
		Short: "Found a service: write its first node's folder, and the invitation",
		Long: "Takes the cards of all members, yours too. Each of them will run one node. It writes node/, which has all that your\n" +
			"node needs and no key of your member, and service.invitation, which you send to the others. The invitation is public:\n" +
			"it has the cards, the threshold, the code and the rules, signed by you. It starts nothing.\n\n" +
			"The service is closed to strangers, post-quantum, and speaks only TLS 1.3. With --ccf it behaves as CCF does.",
		Example: "  concordat init service alice.card bob.card carol.card --threshold 2 --address 127.0.0.1:8000\n" +
			"  concordat init service *.card --address alice.example.com:8000 --platform SGX --measurement 5fee…",
		Args: cmdutil.AtLeastOne("the cards of all members"),
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("threshold") {
				f.threshold = len(args)/2 + 1
			}
			if f.isCCF && f.closed && c.Flags().Changed("closed") {
				return cmdutil.Usagef("--ccf and --closed exclude each other")
			}
			f.closed = f.closed && !f.isCCF
			f.isPostQuantum = f.isPostQuantum && (!f.isCCF || c.Flags().Changed("post-quantum"))
			if _, err := offered.Find(f.builtin); f.builtin != "" && err != nil {
				return cmdutil.Usagef("--builtin %s: %v", f.builtin, err)
			}
			return a.runService(c, &f, args)
		},
	}
	cmdutil.AddAddressFlags(c, &f.AddressRequest)
	flags := c.Flags()
	flags.IntVar(&f.threshold, "threshold", 0,
		"how many members' shares open the private ledger (default: more than half)")
	flags.StringArrayVar(&f.constitution, "constitution", nil,
		"your own, which is completed: "+cmdutil.ConstitutionForms+" (default: this program's)")
	flags.StringVar(&f.platform, "platform", "",
		"of all nodes: SNP, AzureSNP, SGX, TDX, or virtual, which protects nothing and is the default only on loopback")
	flags.BoolVar(&f.closed, "closed", true,
		"give ledger, metrics and governance only to members, followers, operators and voted readers, and speak only TLS 1.3")
	flags.BoolVar(&f.isPostQuantum, "post-quantum", true, "refuse cards whose recovery key is not hybrid")
	flags.BoolVar(&f.isCCF, "ccf", false,
		"behave as CCF does: open to strangers, with TLS 1.2, RSA cards, and a built-in application that is not confidential")
	flags.StringVar(&f.curve, "curve", defaultCurve, "of the keys that sign the ledger: secp384r1, or secp256r1, which is faster and has a smaller margin of security")
	flags.StringVar(&f.builtin, "builtin", "", "open the service with this built-in application: transparency or ledger")
	flags.StringVar(&f.code.Measurement, "measurement", "", "of the nodes' code, on SEV-SNP, SGX or TDX")
	flags.StringVar(&f.code.HostData, "host-data", "",
		"on SEV-SNP (default: zeros); on AzureSNP that of the image; on the virtual platform the SHA-256 of the nodes' program (default: this one), or what make enclave prints")
	flags.StringSliceVar(&f.code.Flaws, "allow", nil,
		"also accept these, separated by commas: vlek, firmware-only, AMD's firmware below the floor as CPUID:VERSION, or statuses of Intel's platforms such as SWHardeningNeeded")
	return c
}

const defaultCurve = "secp384r1"

// parseCurve returns the curve as a charter names it.
func (f *serviceFlags) parseCurve() (string, error) {
	switch strings.ToLower(f.curve) {
	case defaultCurve, "p-384":
		return "", nil
	case founding.CurveP256, "p-256":
		return founding.CurveP256, nil
	}
	return "", cmdutil.Usagef("--curve %.30q: name secp384r1 or secp256r1", f.curve)
}

// parseCode fills in the defaults of the platform. The charter validates the result.
func (f *serviceFlags) parseCode() (code founding.Code, err error) {
	code = f.code
	code.Platform = platform.Kind(strings.ToUpper(f.platform))
	code.Measurement = strings.ToLower(code.Measurement)
	code.HostData = strings.ToLower(code.HostData)
	switch isVirtual := strings.EqualFold(f.platform, string(platform.Virtual)); {
	case strings.EqualFold(f.platform, string(platform.AzureSNP)):
		code.Platform = platform.AzureSNP
		if code.Measurement != "" || code.HostData == "" {
			return code, cmdutil.Usagef("name --platform AzureSNP with --host-data, as `concordat image build` prints it, and without --measurement")
		}
	case isVirtual != (code.Measurement == ""):
		return code, cmdutil.Usagef("name --platform SNP, SGX or TDX with --measurement, or neither")
	case isVirtual:
		code.Platform, code.Measurement = platform.Virtual, virtual.Measurement
		if code.HostData == "" {
			code.HostData, err = founding.ProgramDigest()
		}
	case code.Platform == platform.SNP:
		code.HostData = cmp.Or(code.HostData, strings.Repeat("0", 64))
	}
	return code, err
}

// readConstitution returns the text with which the service begins.
func (a app) readConstitution(words []string, on platform.Kind) (string, error) {
	switch {
	case strings.Join(words, "") != "":
		files, err := a.ReadConstitution(words...)
		if err != nil {
			return "", err
		}
		whole, err := a.CompleteConstitution(files, constitutions.Options{Founding: true})
		if err != nil {
			return "", err
		}
		return whole.Text, nil
	case on == platform.Virtual:
		return constitution.Development(), nil
	}
	return constitution.Default(), nil
}

func readCards(files []string) (cards []founding.Card, err error) {
	for _, name := range files {
		text, err := textfile.ReadJSON(name, founding.MaxCardBytes)
		if err != nil {
			return nil, fmt.Errorf("%w: name the files that `concordat init member` wrote",
				cmdutil.UsageIfMalformed(err))
		}
		card, err := founding.ParseCard(text)
		if err != nil {
			return nil, refusedUnlessMalformed(fmt.Errorf("%s: %w", name, err))
		}
		cards = append(cards, *card)
	}
	return cards, nil
}

// checkRecoveryKeys refuses a card that would put the ledger's secret under RSA for all members.
func (f *serviceFlags) checkRecoveryKeys(cards []founding.Card) error {
	for _, card := range cards {
		if f.isPostQuantum && !card.IsHybrid() {
			return cmdutil.Refused(fmt.Errorf("the card of %s has an RSA recovery key, so a quantum computer could decrypt a copy of the ledger: ask for a new card of `concordat init member`, or give --post-quantum=false", card.Name))
		}
	}
	return nil
}

func (a app) runService(c *cobra.Command, f *serviceFlags, cardFiles []string) error {
	at, err := f.Parse()
	if err != nil {
		return cmdutil.UsageError(err)
	}
	if f.platform == "" && f.code.Measurement == "" && !at.IsLoopback() {
		return cmdutil.Usagef("other machines can reach this service, so name its platform: --platform SGX, SNP, AzureSNP or TDX; or --platform virtual, where each operator can read and change everything")
	}
	f.platform = cmp.Or(f.platform, string(platform.Virtual))
	charter := founding.Charter{
		Threshold: f.threshold, Rules: founding.DefaultRules(), Builtin: f.builtin,
		IsBuiltinConfidential: f.builtin != "" && !f.isCCF, IsLikeCCF: f.isCCF,
	}
	if charter.Code, err = f.parseCode(); err != nil {
		return err
	}
	if charter.Curve, err = f.parseCurve(); err != nil {
		return err
	}
	folder, err := founding.OpenFolder(".", a.ProfileStore())
	if err != nil {
		return err
	}
	if charter.Cards, err = readCards(cardFiles); err != nil {
		return err
	}
	if err := f.checkRecoveryKeys(charter.Cards); err != nil {
		return err
	}
	text, err := a.readConstitution(f.constitution, charter.Code.Platform)
	if err != nil {
		return err
	}
	charter.Rules.Closed = f.closed
	charter.Rules.FollowerKeys = constitutions.Load(text).Has("set_follower_keys")
	folder.KeyReader = cmdutil.CredentialReader(c)
	member, err := cmdutil.LoadProfileMember(folder.Profile, folder.KeyReader)
	if err != nil {
		return err
	}
	inv, err := folder.Found(c.Context(), charter, text, *at, member)
	if err != nil {
		return err
	}
	a.Warn(warnings(&inv.Charter)...)
	return a.Print(newResult(inv), func(w io.Writer) {
		writeCharter(w, &inv.Charter, folder.Card.Name)
		fmt.Fprintf(w, "\nwrote %s/ and %s\n", founding.NodeDir, founding.InvitationFile)
		writeNextCommands(w, &inv.Code, at)
		fmt.Fprintf(w, "then send %s to the others, and tell them its fingerprint in another way. Each runs:\n"+
			"  concordat join %[1]s --address HOST:PORT\n", founding.InvitationFile)
	})
}
