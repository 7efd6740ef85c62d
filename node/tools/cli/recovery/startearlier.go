// startearlier.go begins a recovery with a node of 0.5.0 or earlier. A backup may list no other
// program, and that one obeys no instruction: it needs command.type Recover for one start.

package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/client"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/up"
	"concordat/node/tools/govern/founding"
)

const previousCertFile = founding.NodeDir + "/previous_service_cert.pem"

// isEarlierRelease reports whether the node is another program than this one, and may be that old.
func (s *start) isEarlierRelease() bool {
	isOther := s.hasNodeLine() || s.isMachine() || s.folder.Code.Platform != platform.Virtual
	return !s.isInPod && isOther && len(s.flags.newCode) == 0 && !s.folder.NodesObeyInstructions()
}

func (s *start) instructEarlierRelease(dir string) error {
	err := cmdutil.WriteOutputFile(filepath.Join(dir, previousCertFile),
		[]byte(s.best.Service.Certificate), 0o644)
	if err != nil || !s.isMachine() {
		return err
	}
	return configureRecovery(filepath.Join(dir, founding.NodeConfigFile))
}

// configureRecovery is for a machine image, whose node takes no flags.
func configureRecovery(file string) error {
	text, err := textfile.ReadJSON(file, textfile.MaxTextSize)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := json.Unmarshal(text, &config); err != nil {
		return fmt.Errorf("%s: %w", founding.NodeConfigFile, err)
	}
	command, _ := config["command"].(map[string]any)
	section, ok := command["recover"].(map[string]any)
	if !ok {
		return fmt.Errorf("%s has no command.recover: move it away, and this command writes another", founding.NodeConfigFile)
	}
	command["type"], section["previous_service_identity_file"] = "Recover", previousCertFile
	text, _ = json.MarshalIndent(config, "", "  ") // it was JSON
	return cmdutil.WriteOutputFile(file, text, 0o644)
}

func (s *start) earlierFirstBoot(ctx context.Context) *up.FirstBoot {
	return &up.FirstBoot{
		Args: []string{
			"--set", "command.type=Recover",
			"--set", "command.recover.previous_service_identity_file=" + previousCertFile,
		},
		AwaitEnd: s.awaitOthers,
		OnExit: func(err error) error {
			if hasLaterService(ctx, s.best.Services) {
				return nil
			}
			return fmt.Errorf("%w; the service has not opened, so run this command again", err)
		},
	}
}

const (
	// minNodesToRestart is the smallest group that goes on while one node restarts.
	minNodesToRestart = 3
	// readyPolls is how many polls in a row must find such a group, readyInterval apart.
	readyPolls    = 3
	readyInterval = 500 * time.Millisecond
)

// awaitOthers returns when the service can spare the node that began it. That node takes no part
// in a later recovery until it has started again as an ordinary one.
func (s *start) awaitOthers(ctx context.Context) {
	for ready := 0; ready < readyPolls; {
		if retry.Sleep(ctx, readyInterval) != nil {
			return
		}
		ready++
		if !s.folder.IsInRule(s.folder.Card.Identity) || !canSpareNode(s.fetchReadiness(ctx)) {
			ready = 0
		}
	}
	fmt.Fprintln(s.Err, "the other nodes are back, so yours starts again as an ordinary one; from now on run `concordat up`")
}

// fetchReadiness returns an empty report until the service is open.
func (s *start) fetchReadiness(ctx context.Context) (r readiness.Report) {
	c, err := client.New(client.Options{
		URL: "https://" + s.folder.At.RPC, ServiceCert: s.folder.TrustedCert(),
	})
	if err != nil {
		return r
	}
	defer c.Close()
	_ = c.GetJSON(ctx, "/gov/recovery/readiness", &r)
	return r
}

func canSpareNode(r readiness.Report) bool {
	isSilent := func(n readiness.Node) bool { return n.Command == "" }
	return len(r.Nodes) >= minNodesToRestart && r.ReplacementsLeft > 0 &&
		!slices.ContainsFunc(r.Nodes, isSilent)
}
