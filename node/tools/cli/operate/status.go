package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/health"
)

// statusRunner is one call of `concordat status`.
type statusRunner struct {
	*cmdutil.App
	service            cmdutil.ServiceFlags
	wait               cmdutil.WaitFlags
	memberCert, memory string
	probe              bool
	profile            *profile.Profile // nil if none is used
}

// StatusCommand returns `concordat status`.
func StatusCommand(base *cmdutil.App) *cobra.Command {
	r := statusRunner{App: base}
	c := &cobra.Command{
		Use:   "status",
		Short: "Show a service's health and quorum, and what waits for you",
		Long: "Prints whether all is well, how many nodes may still fail, whether a power cut needs people, which certificates expire\n" +
			"soon, and what waits for the member. What a node says without a trusted certificate is marked as unverified.\n\n" +
			"With --probe, each node also writes to its disks, sends a large message to the others, and confirms a read with\n" +
			"the quorum. That finds faults while the service is idle, needs no key, and adds nothing to the ledger.\n\n" +
			"Exit code 3: the service is not open, writes commit late, a node is silent or stuck, a seat is vacant, a file is\n" +
			"damaged, a certificate needs renewal, a clock strays, or a job fails or is late.\n" +
			"Exit code 4: your follower found a fork or a loss. Exit code 5: your follower lags, or does not run.",
		Example: "  concordat status\n  concordat status --wait --timeout 1m --output json\n" +
			"  concordat status --probe --url https://a.example.com:8000,https://b.example.com:8000 --service-cert ca_cert.pem",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			r.profile = cmdutil.ActiveProfile(c)
			return r.run(c.Context())
		},
	}
	r.service.AddFlags(c, base.Env)
	r.service.DefersSave = true
	c.Flags().StringVar(&r.memberCert, "member-cert", "", "certificate of the member who asks")
	c.Flags().StringVar(&r.memory, "memory", base.Env("CONCORDAT_MEMORY"),
		"your follower's folder, or none; CONCORDAT_MEMORY is the default if set")
	c.Flags().BoolVar(&r.probe, "probe", false, "give each node real work, at its published address")
	r.wait.AddFlags(c, "all is well")
	cmdutil.AddReaderFlag(c)
	return c
}

func (r *statusRunner) run(ctx context.Context) error {
	var last *health.Summary
	err := r.wait.Poll(ctx, func(ctx context.Context) error {
		target, err := r.loadTarget(ctx)
		if err != nil {
			return err
		}
		facts, err := health.Observe(ctx, target)
		if err != nil {
			return err
		}
		s := health.Summarize(facts, time.Now())
		if last == nil || s.Well || ctx.Err() == nil { // an attempt that was cut short knows less
			last = s
		}
		if r.wait.Wait && facts.HasLateNode() {
			return cmp.Or(problemOf(s),
				cmdutil.NotReady(errors.New("a node has its seat, but does not serve yet: wait longer")))
		}
		return problemOf(s)
	})
	if last == nil {
		return err
	}
	if c := last.Counts; c != nil && c.Alive == c.Trusted && len(last.Stuck) == 0 {
		defer r.service.SaveURLs() // a sick node may share its disk with the profile
	}
	return errors.Join(r.Print(last, func(w io.Writer) { writeSummary(w, last) }), err)
}

// loadTarget reads the files for each attempt, since a node that starts writes the certificate.
func (r *statusRunner) loadTarget(ctx context.Context) (t health.Target, err error) {
	t.Probe = r.probe
	isInPod := r.profile != nil && r.memory == r.profile.Memory &&
		founding.IsExported(filepath.Dir(r.memory)) && !memdir.IsRemote(r.memory)
	if r.memory != "none" && !isInPod {
		t.Memory = r.memory
	}
	if p := r.profile; p != nil && p.ServiceCert == r.service.Cert {
		cmdutil.UpdateAuthorityOfExported(ctx, r.Err, p)
		t.Export = r.ReadExportState(p)
	}
	t.ServiceCert, err = cmdutil.ReadServiceCert(r.service.Cert)
	t.URLs = strings.Fields(strings.ReplaceAll(r.service.CurrentURL(ctx, t.ServiceCert), ",", " "))
	switch p := r.profile; {
	case !errors.Is(err, fs.ErrNotExist):
	case p != nil && p.Invitation != "" && p.ServiceCert == r.service.Cert:
		return t, cmdutil.NotReady(errors.New("you have not verified the new service yet: start its first node, then `concordat follow`"))
	case r.wait.Wait:
		return t, cmdutil.NotReady(err)
	}
	if err != nil || r.memberCert == "" {
		return t, err
	}
	cert, err := r.service.Credentials.ReadCert(r.memberCert)
	if err != nil {
		return t, fmt.Errorf("member certificate: %w", err)
	}
	t.MemberID, err = client.MemberIDOf(cert)
	return t, err
}

// problemOf returns the worst problem with its exit code, nil if none has one.
func problemOf(s *health.Summary) error {
	switch err := errors.New(s.Problem); s.Severity {
	case health.Behind:
		return cmdutil.Behind(err)
	case health.NotReady:
		return cmdutil.NotReady(err)
	case health.Critical:
		return cmdutil.Refused(err)
	}
	return nil
}

func writeSummary(w io.Writer, s *health.Summary) {
	rows := [][2]string{{"Service:", s.Service}, {"Remedy:", s.Remedy}}
	for _, reason := range s.Waiting {
		rows = append(rows, [2]string{"Waiting:", reason})
	}
	for _, condition := range s.Conditions {
		rows = append(rows, [2]string{"Condition:", condition})
	}
	for _, row := range slices.Concat(rows, [][2]string{
		{"Nodes:", s.Nodes}, {"Power cut:", s.PowerCut},
		{"Shares:", s.Shares}, {"Former:", s.Former},
		{"Members:", s.Members}, {"Set aside:", s.SetAside}, {"Upgrade:", s.Upgrade},
		{"Certificates:", s.Certificates}, {"You:", s.You}, {"Fingerprint:", s.Fingerprint},
		{"Time:", s.Time}, {"Jobs:", s.Jobs}, {"Firmware:", s.Firmware}, {"Keyring:", s.Keyring},
		{"Storage:", s.Storage}, {"Recovered:", s.Recovered}, {"Engine:", s.Engine},
		{"Post-quantum:", s.PostQuantum},
	}) {
		if row[1] != "" {
			fmt.Fprintf(w, "%-13s %s\n", row[0], row[1])
		}
	}
	for _, repair := range s.Repairs {
		fmt.Fprintf(w, "  - %s\n", repair)
	}
	for _, task := range s.Tasks {
		fmt.Fprintf(w, "%-13s %s\n", "To do:", task)
	}
}
