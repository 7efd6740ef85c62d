// settings.go turns flags, the environment and the configuration file into a node's settings.

package run

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/host/config"
)

// Flags has the values of a node's command line.
type Flags struct {
	Config        string
	Set           []string // KEY=VALUE
	LogLevel      string
	ConfigTimeout string
	Check         bool
}

// DefaultFlags returns the values of flags that are not given.
func DefaultFlags() Flags { return Flags{LogLevel: "info", ConfigTimeout: "0s"} }

// Settings is a valid configuration.
type Settings struct {
	Config      *config.Node
	IgnoredKeys []config.IgnoredKey // the keys without effect
	file        string
	level       slog.Level
}

// logLevels has CCF's names and numbers.
var logLevels = map[string]slog.Level{
	"trace": slog.LevelDebug - 4, "debug": slog.LevelDebug, "info": slog.LevelInfo,
	"fail": slog.LevelError, "fatal": slog.LevelError + 4,
	"0": slog.LevelDebug - 4, "1": slog.LevelDebug, "2": slog.LevelInfo, "3": slog.LevelError,
	"4": slog.LevelError + 4,
}

// configPollInterval is how often a configuration file that is missing or invalid is read again.
const configPollInterval = 100 * time.Millisecond

// Load reads the configuration, and waits for it as long as the flags say.
func (p *Process) Load(f Flags) (*Settings, error) {
	if f.Config == "" {
		return nil, usageError("--config is missing: name the configuration file")
	}
	level, ok := logLevels[strings.ToLower(f.LogLevel)]
	if !ok {
		return nil, usageError("--log-level %q: want trace, debug, info, fail or fatal", f.LogLevel)
	}
	timeout, err := config.ParseDuration(f.ConfigTimeout)
	if err != nil {
		return nil, usageError("--config-timeout: %w", err)
	}
	overrides, repeated, err := parseOverrides(f.Set)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(timeout.Duration)
	for {
		c, idle, err := p.readConfig(f.Config, overrides)
		if err == nil {
			idle = append(idle, repeated...)
			return &Settings{Config: c, IgnoredKeys: idle, file: f.Config, level: level}, nil
		}
		if time.Now().After(deadline) {
			return nil, err
		}
		time.Sleep(configPollInterval)
	}
}

// parseOverrides also returns the pairs that a later one replaces.
func parseOverrides(pairs []string) (overrides config.Overrides, repeated []config.IgnoredKey,
	err error) {
	overrides = config.Overrides{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, nil, usageError("--set %q: want KEY=VALUE", pair)
		}
		if earlier, isSet := overrides[key]; isSet && earlier != value {
			repeated = append(repeated, config.IgnoredKey{
				Key: "the first --set " + key, Why: "the flag is there twice, and the last one counts",
			})
		}
		overrides[key] = value
	}
	return overrides, repeated, nil
}

func (p *Process) readConfig(name string,
	overrides config.Overrides) (*config.Node, []config.IgnoredKey, error) {
	name, _ = trimMountedFolder(name)
	text, err := textfile.ReadBounded(name, textfile.MaxTextSize)
	if _, unread := errors.AsType[*fs.PathError](err); unread { // the file may yet appear
		return nil, nil, fmt.Errorf("%w: restore the file, or name another with --config", err)
	} else if err != nil {
		return nil, nil, p.markPermanent(err)
	}
	c, idle, err := config.Read(text, config.OverridesFromEnv(os.Environ()), overrides)
	if err != nil {
		return nil, nil, p.markPermanent(fmt.Errorf("%s: %w", name, err))
	}
	// A node makes the folders of its data, but never that of this file. So this path shows where
	// all of them begin.
	if _, beginsAbove := trimMountedFolder(c.Command.ServiceCert); beginsAbove {
		c.TrimFolder(mountedFolder)
	}
	idle = slices.Concat(idle, c.IgnoredOnDetected(p.detectPlatform), findDuplicateKeys(text))
	return c, idle, nil
}

// checkWorkingFolder refuses a founded node that was not started in the folder above its own.
func (s *Settings) checkWorkingFolder() error {
	cert, above := s.Config.Operator.Cert, filepath.Join(s.file, "..", "..")
	_, errHere := os.Stat(cert)
	_, errAbove := os.Stat(filepath.Join(above, cert))
	if cert == "" || errHere == nil || errAbove != nil {
		return nil
	}
	return fmt.Errorf("the paths in %s are relative to the working folder: start the node in %s, or name that folder to `concordat up`", s.file, above)
}

// PrintValid prints the result of --check. Warnings go to standard error, so that they do not
// disturb scripts that read standard output.
func (s *Settings) PrintValid(stdout, stderr io.Writer) error {
	for _, i := range s.IgnoredKeys {
		fmt.Fprintf(stderr, "warning: %s has no effect: %s\n", escape.Line(i.Key), i.Why)
	}
	for _, warning := range s.Config.Warnings() {
		fmt.Fprintf(stderr, "warning: %s\n", escape.Message(warning))
	}
	_, err := fmt.Fprintf(stdout, "%s is valid\n", s.file)
	return err
}
