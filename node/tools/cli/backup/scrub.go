// scrub.go is the part of `backup verify` that repairs, and that stays in the background.

package backup

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/host/config"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/backup"
)

// backgroundPercent is the share of one core that --every takes by default.
const backgroundPercent = 2

type scrubFlags struct {
	sources []string
	every   time.Duration
	percent int
}

func (s *scrubFlags) addFlags(c *cobra.Command) {
	c.Flags().StringArrayVar(&s.sources, "repair-from", nil,
		"address of a node, or folder of a node, follower or backup, that has good files; may be repeated")
	c.Flags().DurationVar(&s.every, "every", 0,
		"stay until interrupted, and verify again after this pause, for instance 24h")
	c.Flags().IntVar(&s.percent, "cpu-percent", 0,
		"share of one core to use on average, from 1 to 100 (default: 2 with --every, else no limit)")
}

func (s *scrubFlags) validate(c *cobra.Command, target string) error {
	switch {
	case c.Flags().Changed("every") && s.every <= 0:
		return cmdutil.Usagef("--every %s: want more than 0", s.every)
	case c.Flags().Changed("cpu-percent") && (s.percent < 1 || s.percent > 100):
		return cmdutil.Usagef("--cpu-percent %d: want 1 to 100", s.percent)
	case memdir.IsFollowerDir(target) && (s.every > 0 || s.percent > 0 || len(s.sources) > 0):
		return cmdutil.Usagef("%s is a follower's folder: --repair-from, --every and --cpu-percent are for backups", target)
	}
	if s.every > 0 && s.percent == 0 {
		s.percent = backgroundPercent
	}
	return nil
}

// scrubBackup verifies a backup once, or until a signal. Only the first pass ends it by an error,
// and not by damage: then the command line is likely wrong.
func (a app) scrubBackup(ctx context.Context, f *verifyFlags, s *scrubFlags, target string) error {
	if s.percent > 0 {
		f.pacer = &backup.Pacer{Percent: s.percent}
		cores := runtime.GOMAXPROCS(1) // the pacer counts time, and an audit takes every core
		defer runtime.GOMAXPROCS(cores)
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	hadVerdict := false
	verify := func(ctx context.Context, k *backup.Check) (*verifyReport, error) {
		for _, place := range s.sources {
			from, closeSource, err := openRepairSource(place, k.ServiceCert)
			if err != nil && !hadVerdict {
				return nil, cmdutil.Usagef("--repair-from: %w", err)
			}
			if err != nil {
				a.Warn("--repair-from: " + err.Error())
				continue
			}
			defer closeSource()
			k.Sources = append(k.Sources, from)
		}
		v, err := verifyTarget(ctx, k, target)
		hadVerdict = hadVerdict || v != nil
		return newVerifyReport(target, "", v), err
	}
	for {
		err := a.runVerification(ctx, f, target, verify)
		switch {
		case s.every > 0 && ctx.Err() != nil:
			return nil
		case s.every == 0 || !hadVerdict:
			return err
		case err != nil:
			a.Warn(err.Error())
		}
		if err := f.pacer.Rest(ctx, s.every); err != nil {
			return nil // interrupted
		}
	}
}

// openRepairSource opens a node, a folder of ledger files, or the folder above one.
func openRepairSource(place string, cert []byte) (from backup.Source, closeSource func(),
	err error) {
	if strings.Contains(place, "://") {
		c, err := client.New(client.Options{URL: place, ServiceCert: cert})
		if err != nil {
			return nil, nil, err
		}
		return &backup.Remote{Client: c}, c.Close, nil
	}
	dir := filepath.Join(place, "ledger")
	if _, err := os.Stat(dir); err != nil {
		dir = filepath.Clean(place)
	}
	folders, err := backup.OpenFolders([]string{dir},
		[]string{dir, filepath.Join(filepath.Dir(dir), "snapshots")})
	if err != nil {
		return nil, nil, err
	}
	folders.ModelDirs = []string{dir, config.ModelsBeside(dir)}
	folders.KeyringDirs = []string{dir, config.KeyringBeside(dir)}
	return folders, func() {}, nil
}
