package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/dcap"
	"concordat/node/host/machine"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/image"
)

// imageBuild is one run of `image build`, with its flags.
type imageBuild struct {
	*cmdutil.App
	target, inputs, out, program, revision, memory, like, against string
	note                                                          cmdutil.NoteFlags
}

func imageBuildCommand(base *cmdutil.App) *cobra.Command {
	b := &imageBuild{App: base}
	c := &cobra.Command{
		Use:   "build --for snp|tdx|azure",
		Short: "Build a machine image, and the proposal that lists it",
		Long: "Packs a node with a kernel, and prints what machines will measure. The same inputs give the same bytes.\n" +
			"`make machine-image` fetches the inputs, builds the node with a fixed compiler, and runs this command.\n" +
			"Exit code 4 means that the image differs from the one in --against.",
		Example: "  concordat image build --for snp\n" +
			"  concordat image build --for tdx --ram 16GB --against proposal.json",
		Args: exactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			if err := b.validateFlags(c); err != nil {
				return err
			}
			return b.run()
		},
	}
	f := c.Flags()
	f.StringVar(&b.target, "for", "",
		"snp (servers with QEMU), tdx (servers, and Google) or azure (its SEV-SNP machines)")
	f.StringVar(&b.inputs, "inputs", ".cache/machine/inputs",
		"folder with kernel, drivers, roots, stub and firmware")
	f.StringVar(&b.out, "out", "", "folder for the image (default dist/machine/TARGET)")
	f.StringVar(&b.program, "program", "",
		"the node, built without tools (default: concordat-node beside the folder of --inputs)")
	f.StringVar(&b.revision, "revision", "", "revision of the node's sources, for the manifest")
	f.StringVar(&b.memory, "ram", "", "tdx: memory of the machine, which its measurement covers (default 4GB)")
	f.StringVar(&b.like, "like", "",
		"tdx: quote of a machine of the same kind and size, or its answer to GET /node/quotes/self; you then trust its host's firmware")
	f.StringVar(&b.against, "against", "", "another member's proposal or manifest, to compare with")
	b.note.AddFlags(c)
	return c
}

func (b *imageBuild) validateFlags(c *cobra.Command) error {
	switch target := image.Target(b.target); {
	case !target.Valid():
		return usage("--for %q: want snp, tdx or azure", b.target)
	case b.like != "" && target != image.TDX:
		return usage("--like is only for tdx")
	case b.memory != "" && target != image.TDX:
		return usage("--ram is only for tdx: no other measurement covers it")
	case c.Flags().Changed("against") && b.against == "":
		return usage("--against is empty: name a proposal or a manifest")
	case b.program == "" && c.Root().Name() != defaultProgramName:
		return usage("--program is missing: name your application, built with -tags nodeonly")
	}
	return nil
}

// imageBuildResult is the output of `image build`.
type imageBuildResult struct {
	Folder    string                 `json:"folder"`
	Proposal  string                 `json:"proposal,omitempty"` // its file
	Manifest  *image.Manifest        `json:"manifest"`
	Like      []image.QuotedRegister `json:"like,omitempty"`
	Identical *bool                  `json:"identical,omitempty"` // with --against
	*image.Comparison
}

func (b *imageBuild) run() error {
	in, err := b.readInputs()
	if err != nil {
		return err
	}
	built, err := image.Build(in)
	if err != nil {
		return err
	}
	r := imageBuildResult{
		Folder: cmp.Or(b.out, filepath.Join("dist", "machine", b.target)), Manifest: built.Manifest,
		Like: built.Like,
	}
	if b.against != "" { // before the build replaces it
		if r.Comparison, err = b.compare(built.Manifest); err != nil {
			return fmt.Errorf("--against: %w", err)
		}
		r.Identical = new(len(r.Differences) == 0)
	}
	built.Note = b.note.WithTitle("Trust a machine image for %s", b.target)
	if err := built.Write(r.Folder); err != nil {
		return err
	}
	r.Proposal = filepath.Join(r.Folder, image.ProposalFile)
	if err := b.PrintWrapped(r, r.writeText); err != nil {
		return err
	}
	if r.Identical != nil && !*r.Identical {
		return refused(fmt.Errorf("the image in %s is not that of your build", b.against))
	}
	return nil
}

func (b *imageBuild) readInputs() (*image.Inputs, error) {
	memoryMiB, err := parseRAMFlag(b.memory)
	if err != nil {
		return nil, err
	}
	in, err := image.ReadInputs(b.inputs, image.Target(b.target), machine.Drivers(b.target))
	if err != nil {
		return nil, fmt.Errorf("--inputs: %w: `make machine-image` fetches them", err)
	}
	in.Revision, in.CommandLine = b.revision, machine.CommandLine(b.target)
	in.MemoryMiB = cmp.Or(memoryMiB, image.DefaultMemoryMiB)
	if b.like != "" {
		if in.Like, err = b.readLike(); err != nil {
			return nil, fmt.Errorf("--like: %w", err)
		}
	}
	in.Program, err = b.readProgram()
	switch {
	case b.program == "" && errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("the node's program is missing: %w: `make machine-image` builds it there, or name your own build of concordat-node with --program", err)
	case err != nil:
		return nil, fmt.Errorf("--program: %w", err)
	}
	return in, nil
}

func (b *imageBuild) readProgram() ([]byte, error) {
	name := cmp.Or(b.program, filepath.Join(b.inputs, "..", "concordat-node"))
	program, err := textfile.ReadBounded(name, image.MaxProgramBytes)
	if err != nil {
		return nil, err
	}
	return program, image.CheckNodeOnly(program)
}

// readLike reads a quote without verifying it: a genuine one would not make its firmware good.
func (b *imageBuild) readLike() (*dcap.TD, error) {
	raw, err := b.ReadInput(b.like)
	if err != nil {
		return nil, err
	}
	var response struct {
		Raw []byte `json:"raw"`
	}
	if text, err := textfile.Decode(raw); err == nil && jsondoc.Unmarshal(text, &response) == nil {
		raw = response.Raw
	}
	q, err := dcap.ParseQuote(raw)
	switch {
	case err != nil || q.TD == nil:
		return nil, fmt.Errorf("%s has no quote of a TDX machine, as bytes or as JSON in UTF-8", b.like)
	case q.TD.ServiceTD != [48]byte{}:
		return nil, errors.New("another machine may migrate this one, and so read it: take one without a service TD")
	}
	return q.TD, nil
}

func (b *imageBuild) compare(own *image.Manifest) (*image.Comparison, error) {
	text, err := b.ReadJSON(b.against)
	if err != nil {
		return nil, err
	}
	c, err := own.Compare(text)
	if err == nil && len(c.OtherActions) > 0 {
		names := slices.Compact(slices.Sorted(slices.Values(c.OtherActions)))
		b.Warn("the proposal also has " + escape.Line(strings.Join(names, ", ")) +
			", which a build says nothing about")
	}
	return c, err
}

func (r imageBuildResult) writeText(w io.Writer) {
	m := r.Manifest
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "  %-14s %s\n", name, escape.Line(value))
		}
	}
	fmt.Fprintf(w, "%s has the image for %s:\n", escape.Line(r.Folder), m.For)
	line("revision", m.Revision)
	line("compiler", m.Compiler)
	line("program", m.Inputs["program"])
	for _, name := range slices.Sorted(maps.Keys(m.Registers)) {
		if m.For == image.Azure || !strings.HasPrefix(name, "pcr") {
			line(name, m.Registers[name])
		}
	}
	line("measurement", m.Measurement)
	line("host data", m.HostData)
	line("proposal", r.Proposal)
	if m.MemoryMiB != 0 {
		fmt.Fprintf(w, "The measurement is for `concordat image run`, with one processor and %dMB of memory.\n", m.MemoryMiB)
	}
	if r.Like != nil {
		writeQuotedRegisters(w, r.Like)
	}
	if r.Comparison != nil {
		writeImageDifferences(w, r.Differences)
	}
}

// likeConsequences says what it means that a register of --like is not the predicted one.
var likeConsequences = map[string]string{
	"mrtd":  "copied, unverified. You trust the supplier of that machine's firmware",
	"rtmr0": "copied, unverified. You trust that machine's host: its memory map and ACPI tables can take a node over",
	"rtmr1": "that machine started other programs, so this measurement does not admit it",
	"rtmr2": "that machine had another initrd or command line, so this measurement does not admit it",
	"rtmr3": "that machine measured something more, so this measurement does not admit it",
}

func writeQuotedRegisters(w io.Writer, registers []image.QuotedRegister) {
	fmt.Fprintln(w, "The quote in --like, against the prediction:")
	for _, r := range registers {
		if r.Quoted == r.Predicted {
			fmt.Fprintf(w, "  %s is as predicted\n", r.Name)
			continue
		}
		fmt.Fprintf(w, "  %s differs: %s\n    quoted    %s\n    predicted %s\n", r.Name,
			likeConsequences[r.Name], r.Quoted, r.Predicted)
	}
}

func writeImageDifferences(w io.Writer, list []image.Difference) {
	if len(list) == 0 {
		fmt.Fprintln(w, "The other image is identical to your build.")
		return
	}
	fmt.Fprintln(w, "The other image differs from your build:")
	for _, d := range list {
		fmt.Fprintf(w, "  %s is %s\n", escape.Exact(d.Name), d.Change())
		for _, side := range [][2]string{{"yours ", d.Own}, {"theirs", d.Other}} {
			for value := range strings.Lines(side[1]) {
				fmt.Fprintf(w, "    %s %s\n", side[0], escape.Exact(strings.TrimSuffix(value, "\n")))
			}
		}
	}
}
